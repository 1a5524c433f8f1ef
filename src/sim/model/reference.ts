/**
 * Independently computes the store from the log, so that each response can be compared with the true state at the index
 * that it reports (rules C1 to C5).
 */
import { assert } from "../../lib/assert.ts";
import type { Entry, Index, Millis } from "../../raft/mod.ts";
import {
  CommandCursor,
  type LeaseCommand,
  type RequestId,
  decodeCompact,
  decodeLease,
  decodeOnce,
  decodeRules,
  decodeSpaceChange,
  payloadCursor,
  payloadStamp,
  requestIdText,
  type RulesChange,
  type Space,
  type SpaceChange,
} from "../../wire/mod.ts";
import { type CommandResponse, describeResponse } from "../workload/responses.ts";
import { type Command, commandAt, describeCommand, sameCommand, valuesOf } from "../workload/commands.ts";
import type { Query } from "../workload/operations.ts";
import { describeHistorical, type HistoricalQuery } from "../workload/historical_queries.ts";
import { ReferenceLeases } from "./reference_leases.ts";
import { historicalText } from "./reference_history.ts";
import { ReferenceStore } from "./reference_store.ts";
import { describeFound, type FoundKey, type ValueId } from "../workload/versions.ts";
import { check } from "../run/violation.ts";

interface StoreCounters {
  readonly revision: number;
  readonly compactedRevision: number;
  /** The number of changes so far. */
  readonly changes: number;
}

interface ExecutedCommand {
  readonly command: Command;
  readonly response: CommandResponse;
}

export class Reference {
  private readonly leases: ReferenceLeases;
  private readonly store: ReferenceStore;
  /** The store's counters after each entry. Invariant: `countersByIndex[i]` is after entry i. */
  private readonly countersByIndex: StoreCounters[] = [{ revision: 1, compactedRevision: 1, changes: 0 }];
  /** Invariant: `executed[i]` is what entry i did. */
  private readonly executed: (readonly ExecutedCommand[])[] = [[]];
  private readonly rules = new ReferenceRules();
  readonly spaces = new ReferenceSpaces();
  private readonly indexOfId = new Map<string, Index>();
  private readonly indexOfValue = new Map<ValueId, Index>();
  private readonly rejected = new Set<ValueId>();

  /** With `clocksJump`, the time at which a lease may end is unknown. */
  constructor({ clocksJump }: { readonly clocksJump: boolean }) {
    this.leases = new ReferenceLeases(clocksJump);
    this.store = new ReferenceStore(this.leases);
  }

  /** How many leases have not ended. */
  get leaseCount(): number {
    return this.leases.size;
  }

  /** The keys that were deleted with their leases, and their values at that time. */
  get deletedWithLease(): readonly { readonly key: string; readonly value: ValueId }[] {
    return this.store.deletedWithLease;
  }

  /** The last entry that was applied anywhere. */
  get appliedIndex(): Index {
    return this.countersByIndex.length - 1;
  }

  /** The revision of the store after entry `index`. */
  revisionAt(index: Index): number {
    return this.countersByIndex[index]?.revision ?? 0;
  }

  /** Whether the commands were applied on any node, judged by their values. Commands without values may have been. */
  mayHaveApplied(commands: readonly Command[]): boolean {
    const values = commands.flatMap(valuesOf);
    return values.length === 0 || values.some((value) => this.indexOfValue.has(value));
  }

  /** Whether a key ever had this value. */
  hasWritten(value: ValueId): boolean {
    return this.store.written.has(value);
  }

  /** Called when any node begins to apply an entry. */
  onApplying({ index }: Entry, now: Millis): void {
    if (index > this.appliedIndex) this.leases.onApplying(now);
  }

  /** Applies the next entry. Called when the first node applies it. */
  apply(entry: Entry, now: Millis): void {
    this.leases.onApplied(now);
    assert(entry.index === this.countersByIndex.length, "the reference sees every entry once, in order");
    const done: ExecutedCommand[] = [];
    if (entry.kind === "commands") {
      for (const command of this.commandsOf(entry)) {
        this.onApplied(command, entry.index);
        done.push({ command, response: this.store.execute(command, entry.index) });
      }
    }
    const { revision, compactedRevision, log } = this.store;
    this.countersByIndex.push({ revision, compactedRevision, changes: log.length });
    this.executed.push(done);
  }

  /** The commands of `entry` that take effect. A request with an id counts only the first time it appears (I10). */
  private *commandsOf(entry: Entry): Generator<Command> {
    const stamp = payloadStamp(entry.payload);
    for (const cursor = payloadCursor(entry.payload); cursor.next();) {
      if (this.rules.isOutdated(stamp) && !isLeaderCommand(cursor)) continue;
      if (cursor.kind === "rules") this.rules.change(decodeRules(cursor.body()));
      if (cursor.kind === "space") this.spaces.change(decodeSpaceChange(cursor.body()), entry.index);
      if (cursor.kind === "lease") this.onLease(decodeLease(cursor.body()), entry.index);
      if (cursor.kind === "compact") this.store.compact(decodeCompact(cursor.body()));
      if (cursor.kind !== "once") {
        const command = commandAt(cursor);
        if (command !== null) yield command;
        continue;
      }
      const { commands, ...id } = decodeOnce(cursor.body());
      const name = requestIdText(id);
      if (this.indexOfId.has(name)) continue;
      this.indexOfId.set(name, entry.index);
      for (const nested = new CommandCursor(commands); nested.next();) {
        const command = commandAt(nested);
        if (command !== null) yield command;
      }
    }
  }

  /** Handles the lease commands that leaders generate. */
  private onLease(command: LeaseCommand, index: Index): void {
    if (command.kind === "expire") this.store.expire(command, index);
  }

  /** The entry in which the request with this id took effect. */
  indexOfRequest(id: RequestId): Index {
    const index = this.indexOfId.get(requestIdText(id));
    check(index !== undefined, "I10", () => `${requestIdText(id)} was answered and is not in the log (I10)`);
    return index;
  }

  /** A node rejected these commands, so they must never take effect, earlier or later (C2). */
  onRejected(commands: readonly Command[]): void {
    for (const command of commands) {
      for (const value of valuesOf(command)) {
        const isApplied = this.indexOfValue.has(value);
        check(!isApplied, "C2", () => `${describeCommand(command)} was refused and is applied (C2)`);
        this.rejected.add(value);
      }
    }
  }

  /** Checks a write's response: its commands are adjacent in entry `index`, with the results the client got (C3). */
  checkWrite(
    commands: readonly Command[],
    actual: { readonly index: Index; readonly responses: readonly CommandResponse[] },
  ): void {
    const done = this.executed[actual.index] ?? [];
    const matchesAt = (start: number): boolean =>
      commands.every((command, position) => {
        const executed = done[start + position];
        const response = actual.responses[position];
        return (
          executed !== undefined &&
          response !== undefined &&
          sameCommand(executed.command, command) &&
          describeResponse(executed.response) === describeResponse(response)
        );
      });
    const found = done.some((_, start) => matchesAt(start));
    check(found, "C3", () => {
      const description = commands.map(describeCommand).join(", ");
      const responses = actual.responses.map(describeResponse).join(", ");
      const expectedResponses = done.map(({ response }) => describeResponse(response)).join(", ");
      return `${description} was answered by entry ${actual.index} with ${responses}, which did ${expectedResponses} (C3)`;
    });
  }

  /** Checks a read's response: exactly what `query` selects at `index`. */
  checkResponse(
    query: Query,
    response: { readonly index: Index; readonly revision: number; readonly found: readonly FoundKey[] },
  ): void {
    const { index, revision, found } = response;
    check(index <= this.appliedIndex, "I5", () => `a read was answered at ${index}, which no node has applied (I5)`);
    const expectedRevision = this.revisionAt(index);
    check(
      revision === expectedRevision,
      "C5",
      () => `revision ${revision} at ${index} should be ${expectedRevision} (C5)`,
    );
    const [actual, expected] = [describeFound(found), describeFound(this.store.foundAt(query, index))];
    check(actual === expected, "C5", () => `at ${index} a node reads ${actual} instead of ${expected} (C5)`);
  }

  /** Checks the response to a history query at `index`. */
  checkHistorical(query: HistoricalQuery, response: { readonly index: Index; readonly text: string }): void {
    const { index, text } = response;
    const counters = this.countersByIndex[index];
    check(counters !== undefined, "I5", () => `a read was answered at ${index}, which no node has applied (I5)`);
    const expected = historicalText(query, { ...counters, changes: this.store.log.slice(0, counters.changes) });
    check(
      text === expected,
      "C5",
      () => `at ${index} a node answers ${describeHistorical(query)} with ${text} instead of ${expected} (C5)`,
    );
  }

  private onApplied(command: Command, index: Index): void {
    for (const value of valuesOf(command)) {
      const before = this.indexOfValue.get(value);
      check(
        before === undefined,
        "C3",
        () => `${describeCommand(command)} appears in entries ${before} and ${index} (C3)`,
      );
      check(
        !this.rejected.has(value),
        "C2",
        () => `${describeCommand(command)} was refused and is applied at ${index} (C2)`,
      );
      this.indexOfValue.set(value, index);
    }
  }
}

/** Commands that a leader generates itself apply regardless of the access rules. */
function isLeaderCommand(cursor: CommandCursor): boolean {
  if (cursor.kind !== "lease") return ["compact", "level", "time"].includes(cursor.kind);
  return ["expire", "checkpoint"].includes(decodeLease(cursor.body()).kind);
}

/**
 * Decides which commands the access rules let take effect. An independent model of src/auth/rules.ts, covering the
 * changes that the "rules" fault makes.
 */
class ReferenceRules {
  private revision = 0;
  private hasUser = false;
  private isEnforced = false;

  /** Whether commands authorized under the rules revision `stamp` must be authorized again. */
  isOutdated(stamp: number): boolean {
    return this.isEnforced && stamp !== this.revision;
  }

  /** Applies the changes of one command, unless they conflict with the current state. */
  change(changes: readonly RulesChange[]): void {
    const isPossible = changes.every(({ kind }) => {
      if (kind === "addUser") return !this.hasUser;
      if (kind === "enable") return !this.isEnforced;
      if (kind === "disable") return this.isEnforced;
      return this.hasUser || changes.length > 1;
    });
    if (!isPossible) return;
    this.revision++;
    for (const { kind } of changes) {
      if (kind === "addUser") this.hasUser = true;
      if (kind === "enable") this.isEnforced = true;
      if (kind === "disable") this.isEnforced = false;
    }
  }
}

/** The space directory according to the log: an independent model of src/store/spaces.ts. */
class ReferenceSpaces {
  private readonly names = new Map<number, string>();
  private createdCount = 0;
  /** The directory from each index on, newest last. */
  private readonly directories: { readonly index: Index; readonly text: string }[] = [];

  change(change: SpaceChange, index: Index): void {
    const { names } = this;
    if (change.kind === "remove") names.delete(change.id);
    else if (change.kind === "create" && ![...names.values()].includes(change.name))
      names.set(++this.createdCount, change.name);
    this.directories.push({ index, text: textOf(names) });
  }

  /** C5: checks the list of a node that has applied up to `index`. */
  checkList(index: Index, list: readonly Space[]): void {
    if (list.length === 0 && this.createdCount === 0) return;
    const expected = this.directories.findLast((directory) => directory.index <= index)?.text ?? "";
    const actual = textOf(list.map(({ id, name }) => [id, name] as const));
    check(actual === expected, "C5", () => `the spaces at ${index} are "${actual}", not "${expected}" (C5)`);
  }
}

function textOf(spaces: Iterable<readonly [number, string]>): string {
  return Array.from(spaces, ([id, name]) => `${id}:${name}`).join(" ");
}
