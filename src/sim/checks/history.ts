/** Records all client requests and responses in call and return order. Runs only the checks that need no search. */
import type { Index } from "../../raft/mod.ts";
import type { CommandAnswer, ReadAnswer } from "../workload/answers.ts";
import type { Command } from "../workload/commands.ts";
import type { Query } from "../workload/operations.ts";
import type { Reference } from "../model/reference.ts";
import type { FoundKey } from "../workload/versions.ts";
import { check } from "../run/violation.ts";

/** A point in the order of all calls and returns of a run. */
export type Moment = number;

export interface WriteRecord {
  readonly commands: readonly Command[];
  readonly call: Moment;
  /** The highest index that any response before the call reflected. */
  readonly floor: Index;
  /** Infinity while its outcome is unknown. */
  returned: Moment;
  /** One for each command; null while the outcome is unknown, and for a write that never took effect. */
  answers: readonly CommandAnswer[] | null;
  refused: boolean;
}

export interface ReadRecord {
  readonly query: Query;
  readonly call: Moment;
  readonly floor: Index;
  returned: Moment;
  /** Null until the response arrives. */
  found: readonly FoundKey[] | null;
}

export class History {
  readonly writes: WriteRecord[] = [];
  /** Linearizable reads only. */
  readonly reads: ReadRecord[] = [];
  private moment: Moment = 0;
  /** The highest index that any response so far reflected. */
  private greatest: Index = 0;

  /** `keys` are all keys that clients use, in order. */
  constructor(
    private readonly reference: Reference,
    private readonly keys: readonly string[],
  ) {}

  /** The response to any later request must reflect at least this index. */
  get floor(): Index {
    return this.greatest;
  }

  beginWrite(commands: readonly Command[]): WriteRecord {
    const record = {
      commands,
      call: ++this.moment,
      floor: this.floor,
      returned: Infinity,
      answers: null,
      refused: false,
    };
    this.writes.push(record);
    return record;
  }

  /** The write took effect. It must follow, in the log, everything that was acknowledged before the call. */
  endWrite(record: WriteRecord, told: { readonly index: Index; readonly answers: readonly CommandAnswer[] }): void {
    check(
      told.index > record.floor,
      "I9",
      () => `a write got entry ${told.index}, and an earlier response reflected ${record.floor} (I9)`,
    );
    this.reference.checkWrite(record.commands, told);
    record.returned = ++this.moment;
    record.answers = told.answers;
    this.greatest = Math.max(this.greatest, told.index);
  }

  /** The write never took effect and never will. */
  refuseWrite(record: WriteRecord): void {
    this.reference.onRefused(record.commands);
    record.refused = true;
  }

  beginRead(query: Query): ReadRecord {
    const record = { query, call: ++this.moment, floor: this.floor, returned: Infinity, found: null };
    this.reads.push(record);
    return record;
  }

  /** The read returned. It must reflect everything that was acknowledged before the call. */
  endRead(record: ReadRecord, answer: ReadAnswer): void {
    this.checkFloor(record.floor, answer.index);
    this.checkStale(record.query, answer);
    record.returned = ++this.moment;
    record.found = answer.found;
  }

  /** Checks a response that reflects `index` against the `floor` at the time of its request. */
  checkFloor(floor: Index, index: Index): void {
    check(
      index >= floor,
      "I9",
      () => `a read was answered at ${index}, and an earlier response reflected ${floor} (I9)`,
    );
    this.greatest = Math.max(this.greatest, index);
  }

  /** A stale read only guarantees a result that was correct at some time. */
  checkStale(query: Query, answer: ReadAnswer): void {
    this.reference.checkAnswer(query, answer);
  }

  /** The keys that a query asks for, whether they exist or not. */
  keysOf(query: Query): readonly string[] {
    return query.kind === "get" ? [query.key] : this.keys.filter((key) => key >= query.start && key < query.end);
  }
}
