// A ledger whose state is an SQLite database. ledger_replica.ts runs it, and ledger_simulation.ts tests it.
import { DatabaseSync } from "node:sqlite";
import { type ApplyContext, RejectedError } from "proa/raft";

/** A transfer without `from` is a deposit. */
export interface Transfer {
  readonly from?: string;
  readonly to: string;
  readonly cents: number;
}

export interface Account {
  readonly name: string;
  readonly cents: number;
  readonly updatedAt: number;
}

/** A snapshot is a stream of accounts, followed by the totals. */
type Part = Account | { readonly deposited: number };

export class Ledger {
  // An empty name opens a temporary database on disk. The Raft log provides the durability.
  private readonly db = openDatabase("");
  private readonly select = this.db.prepare("SELECT * FROM accounts WHERE name = ?");
  private readonly selectAll = this.db.prepare("SELECT * FROM accounts ORDER BY name");
  private readonly add = this.db.prepare(`INSERT INTO accounts VALUES (?, ?, ?)
    ON CONFLICT DO UPDATE SET cents = cents + excluded.cents, updatedAt = excluded.updatedAt`);
  deposited = 0;

  validate({ from = "bank", to, cents }: Transfer): void {
    if (![from, to].every((name) => typeof name === "string" && /^\w{1,64}$/.test(name)))
      throw new Error("An account name has 1 to 64 letters, digits or underscores");
    if (!Number.isSafeInteger(cents) || cents <= 0) throw new Error("The amount must be a positive integer");
  }

  /** Returns the new balance of the receiving account. */
  apply({ from, to, cents }: Transfer, { time }: ApplyContext): number {
    if (from === undefined) {
      if (!Number.isSafeInteger(this.deposited + cents)) throw new RejectedError("The ledger is full");
      this.deposited += cents;
    } else {
      if (this.query(from) < cents) throw new RejectedError(`${from} has insufficient funds`);
      this.add.run(from, -cents, time);
    }
    this.add.run(to, cents, time);
    return this.query(to);
  }

  /** Returns the balance of an account. */
  query(name: string): number {
    return Number(this.select.get(name)?.["cents"] ?? 0);
  }

  accounts(): Iterable<Account> {
    return this.selectAll.iterate() as Iterable<unknown> as Iterable<Account>;
  }

  *snapshot(): IterableIterator<Part> {
    yield* this.accounts();
    yield { deposited: this.deposited };
  }

  restore(parts: IterableIterator<Part>): void {
    this.db.exec("BEGIN; DELETE FROM accounts");
    for (const part of parts) {
      if ("name" in part) this.add.run(part.name, part.cents, part.updatedAt);
      else this.deposited = part.deposited;
    }
    this.db.exec("COMMIT");
  }

  close(): void {
    this.db.close();
  }
}

function openDatabase(path: string): DatabaseSync {
  const db = new DatabaseSync(path);
  db.exec("CREATE TABLE accounts (name TEXT PRIMARY KEY, cents INTEGER NOT NULL, updatedAt INTEGER NOT NULL)");
  return db;
}
