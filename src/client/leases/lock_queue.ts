/**
 * The queue of a lock: keys under the lock's prefix, ordered by creation, each on a lease that its owner renews. The
 * first keys hold the lock. Every other owner watches for the deletion of an earlier key.
 */
import { defaultRevisionBump } from "../../wire/mod.ts";
import { transientCodes } from "../call_errors.ts";
import type { OperationRunner, RangeOptions, WatchOptions, WatchSelection } from "../calls.ts";
import { bytesOf, type Bytes, type KeyValue } from "../keys/key_value.ts";
import { putOperation, type RangePage } from "../keys/operations.ts";
import type { Selection } from "../keys/selection.ts";
import { NotAppliedError } from "../outcomes.ts";
import type { ClientClock } from "../rpc/router.ts";
import type { WatchedRevision } from "../watch/watch.ts";
import { hasLeaseEnded, KeepAlive, lossError } from "./keep_alive.ts";
import { describeHolders, lockOf, type LockState } from "./lock_entries.ts";
import { lockKeyOf, readLockKeys } from "./lock_listing.ts";
import { grantOperation, renewOperation, revokeOperation } from "./operations.ts";
import { LeaseValidity } from "./validity.ts";
import type { WaitLimit } from "./wait_limit.ts";
import { HistoryPin, isOtherHistory } from "../history_pin.ts";
import { mark } from "../../lib/simulation.ts";

/** The client methods that a lock uses. */
export interface LockClient extends OperationRunner {
  range(selection: Selection, options: RangeOptions): Promise<RangePage>;
  scan(selection: Selection, options: RangeOptions): AsyncGenerator<KeyValue, void, void>;
  watch(selection: WatchSelection, options: WatchOptions): AsyncGenerator<WatchedRevision, void, void>;
}

export interface LockDependencies {
  readonly client: LockClient;
  readonly clock: ClientClock;
  /** Aborted when the client is closed. */
  readonly closing: AbortSignal;
  /** The default timeout of the client. */
  readonly timeoutMs: number;
}

interface Turn {
  readonly name: string;
  readonly prefix: string;
  readonly holders: number;
  readonly onWaiting: ((lock: LockState) => void) | undefined;
}

/** How long a waiter that has timed out tries to find out the holder. Milliseconds. */
const holderLookupMs = 1000;

/** A release gets the client's timeout, up to a third of the TTL, but at least this. Then the lock ends with its lease. */
const releaseMsMin = 2000;

/** An entry in the queue of a lock: a key on a lease that is renewed automatically. */
export class LockWaiter {
  readonly key: string;
  readonly validity: LeaseValidity;
  onRenewed: () => void = () => undefined;
  /** Bound to the history in which the entry was created. */
  private readonly client: LockClient;
  private readonly unpinned: LockClient;
  private readonly clock: ClientClock;
  private readonly lease: number;
  private readonly loss = new AbortController();
  private readonly keepAlive: KeepAlive;
  private readonly closing: AbortSignal;
  private readonly timeoutMs: number;
  private created = 0;
  private leaving: Promise<void> | null = null;

  private constructor(
    {
      client,
      key,
      lease,
      validity,
      name,
    }: { client: LockClient; key: string; lease: number; validity: LeaseValidity; name: string },
    { client: unpinned, clock, closing, timeoutMs }: LockDependencies,
  ) {
    this.key = key;
    this.timeoutMs = timeoutMs;
    this.lease = lease;
    this.validity = validity;
    this.client = client;
    this.unpinned = unpinned;
    this.clock = clock;
    this.keepAlive = new KeepAlive({
      validity,
      timers: clock,
      renew: (timeoutMs) => client.run(renewOperation(lease), { timeoutMs }),
      onRenewed: () => this.onRenewed(),
      onLost: (reason, cause) =>
        this.loss.abort(lossError("LOCK_LOST", `hold the lock ${name} any longer`, reason, cause)),
    });
    closing.addEventListener("abort", this.onClosing);
    this.closing = closing;
  }

  /** Joins the end of the queue. Returns null if that took so long that the lease has already expired. */
  static async take(
    request: { readonly prefix: string; readonly ttlMs: number; readonly value: Bytes; readonly name: string },
    dependencies: LockDependencies & { readonly limit: WaitLimit },
  ): Promise<LockWaiter | null> {
    const { clock, limit } = dependencies;
    const client = inOneHistory(dependencies.client);
    const { prefix, ttlMs, value, name } = request;
    let waiter: LockWaiter | null = null;
    try {
      const sentAt = clock.now();
      const { id: lease } = await client.run(grantOperation(ttlMs), limit.call);
      const validity = new LeaseValidity({ ttlMs, sentAt });
      waiter = new LockWaiter({ client, key: `${prefix}${lease}`, lease, validity, name }, dependencies);
      const command = { key: bytesOf(waiter.key), value: bytesOf(value, "value"), ifRevision: 0, lease };
      const { status, modRevision } = await client.run(putOperation(command), limit.call);
      waiter.created = modRevision;
      if (status === "ok") return waiter;
      await waiter.abandon();
      return null;
    } catch (error) {
      await waiter?.abandon();
      if (isOtherHistory(error)) return null;
      throw limit.reasonFor(error);
    }
  }

  get lost(): AbortSignal {
    return this.loss.signal;
  }

  get token(): number {
    return this.created;
  }

  check(): void {
    this.keepAlive.check();
    if (this.lost.aborted) throw this.lost.reason;
  }

  /** Resolves to true when the lock is held, and to false if the queue entry was lost. Rejects at the limit. */
  async waitForTurn(turn: Turn, limit: WaitLimit): Promise<boolean> {
    const { name, prefix, holders } = turn;
    const signal = AbortSignal.any([this.lost, limit.signal]);
    try {
      for (let { onWaiting } = turn; ; onWaiting = undefined) {
        const { queue, revision } = await this.queue(prefix, { signal, keysOnly: onWaiting === undefined });
        if (!queue.some(({ keyText }) => keyText === this.key)) break; // its lease has ended
        const predecessors = queue.filter(({ createRevision }) => createRevision < this.token);
        if (predecessors.length < holders) return !this.lost.aborted;
        onWaiting?.(lockOf(name, queue.map(lockKeyOf), holders));
        // With several holders, any of them may release first. With one, it is enough to watch the predecessor.
        const watched = holders === 1 ? { key: lastOf(predecessors).key } : { prefix };
        const changes = this.client.watch(watched, { from: revision + 1, only: "delete", signal });
        for await (const { events } of changes) if (events.length > 0) break;
      }
    } catch (error) {
      if (limit.hasTimedOut) {
        const [timeout] = await Promise.all([this.withHolders(limit.signal.reason, turn), this.abandon()]);
        throw timeout;
      }
      if (limit.signal.aborted || !(this.lost.aborted || isTransient(error))) {
        await this.abandon();
        throw limit.signal.aborted ? limit.signal.reason : error;
      }
    }
    mark("client: lock queue joined again");
    void this.abandon();
    return false;
  }

  /** Names the holders in a timeout error. Reads the queue again, because a waiter watches only its predecessor. */
  private async withHolders(timeout: unknown, { name, prefix, holders }: Turn): Promise<unknown> {
    const keys = await readLockKeys(this.client, prefix, { timeoutMs: holderLookupMs }).catch(() => []);
    const earlier = keys.filter(({ createRevision }) => createRevision < this.token);
    if (earlier.length === 0 || !(timeout instanceof NotAppliedError)) return timeout;
    return new NotAppliedError(
      timeout.code,
      `${timeout.message} by ${describeHolders(lockOf(name, earlier, holders))}`,
    );
  }

  /** All queue entries at one revision. */
  private async queue(
    prefix: string,
    { signal, keysOnly }: { readonly signal: AbortSignal; readonly keysOnly: boolean },
  ): Promise<{ queue: readonly KeyValue[]; revision: number }> {
    const timeoutMs = Math.max(1, this.validity.lostAt - this.clock.now());
    const first = await this.client.range({ prefix }, { keysOnly, signal, timeoutMs });
    if (first.next === null) return { queue: first.items, revision: first.revision };
    const queue: KeyValue[] = [];
    for await (const item of this.client.scan({ prefix }, { keysOnly, signal, revision: first.revision })) {
      queue.push(item);
    }
    return { queue, revision: first.revision };
  }

  private readonly onClosing = (): void => this.keepAlive.lose("the client was closed");

  leave(): Promise<void> {
    this.keepAlive.stop();
    this.closing.removeEventListener("abort", this.onClosing);
    const timeoutMs = this.lost.aborted
      ? releaseMsMin
      : Math.max(releaseMsMin, Math.min(this.validity.ttlMs / 3, this.timeoutMs));
    this.leaving ??= this.revoke(timeoutMs).catch((error: unknown) => {
      if (!hasLeaseEnded(error)) throw error;
    });
    return this.leaving;
  }

  private async revoke(timeoutMs: number): Promise<void> {
    try {
      await this.client.run(revokeOperation(this.lease), { timeoutMs });
    } catch (error) {
      if (!isOtherHistory(error)) throw error;
      // A restored copy of the entry would block the queue. Unless revisions were skipped, it may be another client's.
      const client = inOneHistory(this.unpinned);
      const { items, revision } = await client.range({ prefix: this.key }, { limit: 1, keysOnly: true, timeoutMs });
      const isCopy = items.some(({ lease, createRevision }) => lease === this.lease && createRevision === this.token);
      if (isCopy && revision >= this.token + defaultRevisionBump)
        await client.run(revokeOperation(this.lease), { timeoutMs });
    }
  }

  /** Like {@link leave}, but ignores failure: the entry then expires with its lease. */
  private abandon(): Promise<void> {
    return this.leave().catch(() => undefined);
  }
}

/** After a restore, the lease id and the key of an entry may belong to another client. */
function inOneHistory(client: LockClient): LockClient {
  const pin = new HistoryPin();
  return {
    run: (operation, options = {}) => client.run(operation, pin.add(options)),
    range: (selection, options) => client.range(selection, pin.add(options)),
    scan: (selection, options) => client.scan(selection, pin.add(options)),
    watch: (selection, options) => client.watch(selection, pin.add(options)),
  };
}

/** Whether to rejoin the queue and retry. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof NotAppliedError)) return false;
  return transientCodes.has(error.code) || error.code === "UNREACHABLE" || error.code === "COMPACTED";
}

function lastOf(predecessors: readonly KeyValue[]): KeyValue {
  return predecessors.reduce((last, item) => (item.createRevision > last.createRevision ? item : last));
}
