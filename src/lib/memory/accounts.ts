/** Counts the memory of work in flight: in total, for each owner, and for each connection. Makes no decision. */
import { assert } from "../assert.ts";

/** Bytes. */
export class Account {
  /** Everything that is charged, including the two parts below. */
  bytes = 0;
  /** Held by work that neither waits for the budget nor for its client. */
  runningBytes = 0;
  /** Held until a client has read its response. */
  outputBytes = 0;

  /** Held by work that waits for more. */
  get waitingBytes(): number {
    return this.bytes - this.runningBytes - this.outputBytes;
  }

  add(use: Use, bytes: number): void {
    this.bytes += bytes;
    if (use === "running") this.runningBytes += bytes;
    else if (use === "output") this.outputBytes += bytes;
    assert(this.bytes >= 0, "more memory was returned than taken");
  }
}

export type Use = "running" | "waiting" | "output";

export class ConnectionAccount extends Account {
  /** The part of the output that the socket and the protocol hold, outside any reservation. */
  unsentBytes = 0;

  /** `owner` made the latest large call, and is charged for the unsent output. */
  constructor(public owner: string) {
    super();
  }
}

/** The use in the last 5 to 10 minutes. */
export interface RecentUse {
  /** How often work had to wait. */
  readonly waits: number;
  /** The owner that has held the most memory for the longest time, and its part of the use, from 0 to 1. */
  readonly largest: { readonly owner: string; readonly share: number } | null;
}

class Period {
  waits = 0;
  /** Bytes times milliseconds, by owner. */
  readonly used = new Map<string, number>();
}

/** The use of the current and the previous period is remembered. Milliseconds. */
const periodMs = 300_000;
const rememberedOwnersMax = 10_000;
const unused: Readonly<Account> = new Account();

export class Accounts {
  readonly total = new Account();
  private readonly connections = new WeakMap<object, ConnectionAccount>();
  /** Only owners that hold memory. */
  private readonly owners = new Map<string, { readonly account: Account; changedAt: number }>();
  private usage = { current: new Period(), previous: new Period(), since: 0 };

  constructor(private readonly now: () => number) {}

  ofOwner(owner: string): Readonly<Account> {
    return this.owners.get(owner)?.account ?? unused;
  }

  find(connection: object): ConnectionAccount | undefined {
    return this.connections.get(connection);
  }

  /** Makes `owner` the owner of the connection's unsent output. */
  ofConnection(connection: object, owner: string): ConnectionAccount {
    let account = this.connections.get(connection);
    if (account === undefined) this.connections.set(connection, (account = new ConnectionAccount(owner)));
    if (account.owner === owner) return account;
    this.addToOwner(account.owner, "output", -account.unsentBytes);
    this.addToOwner(owner, "output", account.unsentBytes);
    account.owner = owner;
    return account;
  }

  add(connection: ConnectionAccount, owner: string, use: Use, bytes: number): void {
    if (bytes === 0) return;
    this.total.add(use, bytes);
    connection.add(use, bytes);
    this.addToOwner(owner, use, bytes);
  }

  onWait(): void {
    this.usageAt(this.now()).current.waits++;
  }

  recentUse(): RecentUse {
    for (const owner of this.owners.keys()) this.addToOwner(owner, "output", 0);
    const { current, previous } = this.usageAt(this.now());
    const sums = new Map(previous.used);
    for (const [owner, used] of current.used) sums.set(owner, (sums.get(owner) ?? 0) + used);
    const [first] = [...sums].sort(([, a], [, b]) => b - a);
    const all = [...sums.values()].reduce((sum, used) => sum + used, 0);
    const largest = first === undefined ? null : { owner: first[0], share: first[1] / all };
    return { waits: current.waits + previous.waits, largest };
  }

  private addToOwner(owner: string, use: Use, bytes: number): void {
    const now = this.now();
    let entry = this.owners.get(owner);
    if (entry === undefined) this.owners.set(owner, (entry = { account: new Account(), changedAt: now }));
    const used = entry.account.bytes * (now - entry.changedAt);
    const current = this.usageAt(now).current.used;
    if (used > 0 && (current.size < rememberedOwnersMax || current.has(owner)))
      current.set(owner, (current.get(owner) ?? 0) + used);
    entry.changedAt = now;
    entry.account.add(use, bytes);
    if (entry.account.bytes === 0) this.owners.delete(owner);
  }

  private usageAt(now: number): Accounts["usage"] {
    const { current, since } = this.usage;
    if (now - since < periodMs) return this.usage;
    const previous = now - since < 2 * periodMs ? current : new Period();
    return (this.usage = { current: new Period(), previous, since: now });
  }
}
