/** Records all client requests and responses in call and return order. Runs only the checks that need no search. */
import type { Index } from "../../raft/mod.ts";
import type { CommandResponse } from "../workload/responses.ts";
import type { Command } from "../workload/commands.ts";
import { type Query, spanOf, isIn } from "../workload/operations.ts";
import type { Reference } from "../model/reference.ts";
import type { FoundKey, ValueId } from "../workload/versions.ts";
import { check } from "../run/violation.ts";

/** A point in the order of all calls and returns of a run. */
export type LogicalTime = number;

export interface WriteRecord {
  readonly commands: readonly Command[];
  readonly call: LogicalTime;
  /** The highest index that any response before the call reflected. */
  readonly floor: Index;
  /** Infinity while its outcome is unknown. */
  returned: LogicalTime;
  /** One for each command; null while the outcome is unknown, and for a write that never took effect. */
  responses: readonly CommandResponse[] | null;
  refused: boolean;
}

export interface ReadRecord {
  readonly query: Query;
  readonly call: LogicalTime;
  readonly floor: Index;
  returned: LogicalTime;
  /** Null until the response arrives. */
  found: readonly FoundKey[] | null;
}

export class ClientHistory {
  readonly writes: WriteRecord[] = [];
  /** Linearizable reads only. */
  readonly reads: ReadRecord[] = [];
  private time: LogicalTime = 0;
  private lastValueId: ValueId = 0;
  /** The highest index that any response so far reflected. The response to any later request must reflect it too. */
  floor: Index = 0;

  /** `keys` are all keys that clients use, in order. */
  constructor(
    private readonly reference: Reference,
    private readonly keys: readonly string[],
  ) {}

  /** Any node that has applied an entry may have responded to the writes in it (rules C6 and R10). */
  onApplied(index: Index): void {
    this.floor = Math.max(this.floor, index);
  }

  /** Value ids are never reused, so a value identifies its write. */
  newValueId(): ValueId {
    return ++this.lastValueId;
  }

  beginWrite(commands: readonly Command[]): WriteRecord {
    const record = {
      commands,
      call: ++this.time,
      floor: this.floor,
      returned: Infinity,
      responses: null,
      refused: false,
    };
    this.writes.push(record);
    return record;
  }

  /** The write took effect. It must follow, in the log, everything that was acknowledged before the call. */
  endWrite(
    record: WriteRecord,
    response: { readonly index: Index; readonly responses: readonly CommandResponse[] },
  ): void {
    check(
      response.index > record.floor,
      "I9",
      () => `a write got entry ${response.index}, and an earlier response reflected ${record.floor}`,
    );
    this.reference.checkWrite(record.commands, response);
    record.returned = ++this.time;
    record.responses = response.responses;
    this.floor = Math.max(this.floor, response.index);
  }

  /** The write never took effect and never will. */
  rejectWrite(record: WriteRecord): void {
    this.reference.onRejected(record.commands);
    record.refused = true;
  }

  beginRead(query: Query): ReadRecord {
    const record = { query, call: ++this.time, floor: this.floor, returned: Infinity, found: null };
    this.reads.push(record);
    return record;
  }

  /** The read returned. It must reflect everything that was acknowledged before the call. */
  endRead(record: ReadRecord, index: Index, found: readonly FoundKey[]): void {
    this.checkFloor(record.floor, index);
    record.returned = ++this.time;
    record.found = found;
  }

  /** Checks a response that reflects `index` against the `floor` at the time of its request. */
  checkFloor(floor: Index, index: Index): void {
    check(index >= floor, "I9", () => `a read was answered at ${index}, and an earlier response reflected ${floor}`);
    this.floor = Math.max(this.floor, index);
  }

  /** The keys that a query asks for, whether they exist or not. */
  keysOf(query: Query): readonly string[] {
    return this.keys.filter((key) => isIn(key, spanOf(query)));
  }
}
