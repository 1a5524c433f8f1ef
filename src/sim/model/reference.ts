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
  decodeAsUser,
  decodeAuthor,
  decodeCompact,
  decodeEvict,
  decodeLease,
  decodeLevel,
  decodeOnce,
  decodeRules,
  decodeSpaceChange,
  decodeWithRights,
  defaultSettings,
  defaultSpace,
  expiryAuthor,
  featureLevels,
  noAuthor,
  payloadCursor,
  payloadStamp,
  requestIdText,
  type Space,
  type SpaceChange,
} from "../../wire/mod.ts";
import type { CommandResponse } from "../workload/responses.ts";
import { type Command, commandAt, valuesOf } from "../workload/commands.ts";
import { spanOf } from "../workload/operations.ts";
import { type Permission, covers, permissionOf } from "./reference_policy.ts";
import { ReferenceRequests } from "./reference_requests.ts";
import { type Plan, driftMax } from "../run/plan.ts";
import { type Lease, ReferenceStore } from "./reference_store.ts";
import type { ValueId } from "../workload/versions.ts";
import { check } from "../run/violation.ts";
import { show } from "../checks/matches.ts";
import type { ReadQuery, ReadResponse } from "../workload/queries.ts";
import { isDeepStrictEqual } from "node:util";
import { expectedResponse, expectedRevisions, expectedTypes } from "./reference_history.ts";

interface ExecutedCommand {
  readonly command: Command;
  readonly response: CommandResponse;
}

export class Reference {
  /** The store after each command that changed it. An index of this list is a position. */
  readonly states: ReferenceStore[] = [new ReferenceStore()];
  readonly spaces = new ReferenceSpaces();
  /** The ranges of revisions to which clients may have asked to compact. */
  readonly requestedCompactions: { readonly from: number; readonly to: number }[] = [];
  /** The kinds of the commands in the log. */
  readonly commandKinds = new Set<string>();
  /** The last entry that has a command with an annotation. */
  annotatedIndex: Index = 0;
  /** Whether the first state is from another log. */
  isRestored = false;
  onExpired: (lease: Lease) => void = () => undefined;
  /** Invariant: `positions[i]` is the position after entry i. */
  private readonly positions = [0];
  /** Invariant: `executed[i]` is what entry i did. */
  private readonly executed: ExecutedCommand[][] = [[]];
  private requests = new ReferenceRequests();
  private readonly indexOfValue = new Map<ValueId, Index>();
  private readonly authorOfValue = new Map<ValueId, string>();
  /** The author that the current leader has named last. */
  private author = noAuthor;
  /** Whether the current leader has named an author, and therefore knows the feature level. */
  isSealed = false;
  private hasNamedAuthor = false;
  private level = 0;
  private readonly written = new Set<ValueId>();
  private readonly rejected = new Set<ValueId>();
  /** When the first node began to apply the next entry. */
  private nextStartedAt: Millis | null = null;
  /** The entry that is applied, and when the first node began and finished it. */
  private entry = { index: 0, startedAt: 0, endedAt: 0 };

  constructor(private readonly plan: Pick<Plan, "faults" | "isWhole">) {}

  /** Begins with the state that `saved` had after entry `index`. */
  restore(saved: Reference, index: Index): void {
    this.isRestored = true;
    this.level = featureLevels.epochs;
    this.states[0] = saved.stateAt(saved.positionOf(index));
    while (this.appliedIndex < index) this.positions.push(0);
    this.requests = saved.requests.at(index);
    for (const one of saved.spaces.directories) if (one.index <= index) this.spaces.change(one.change, one.index);
  }

  /** The position of the current state. */
  get position(): number {
    return this.states.length - 1;
  }

  get store(): ReferenceStore {
    return this.stateAt(this.position);
  }

  stateAt(position: number): ReferenceStore {
    const state = this.states[position];
    assert(state !== undefined, "the reference has not reached this position");
    return state;
  }

  /** The position after entry `index`. */
  positionOf(index: Index): number {
    const position = this.positions[index];
    check(position !== undefined, "I5", () => `a response reflects entry ${index}, which no node has applied`);
    return position;
  }

  /** The keys that were deleted with their leases, and their values at that time. */
  get deletedWithLease(): readonly { readonly key: string; readonly value: ValueId }[] {
    const deleted = this.store.changesAfter(0).filter(({ cause }) => cause !== "command");
    return deleted.map(({ key, previous }) => ({ key, value: previous?.value ?? 0 }));
  }

  /** The last entry that was applied anywhere. */
  get appliedIndex(): Index {
    return this.positions.length - 1;
  }

  /** The revision of the store after entry `index`. */
  revisionAt(index: Index): number {
    return this.stateAt(this.positionOf(index)).revision;
  }

  /** Whether the commands were applied on any node, judged by their values. Commands without values may have been. */
  mayHaveApplied(commands: readonly Command[]): boolean {
    const values = commands.flatMap(valuesOf);
    return values.length === 0 || values.some((value) => this.indexOfValue.has(value));
  }

  /** Whether a key ever had this value. */
  hasWritten(value: ValueId): boolean {
    return this.written.has(value);
  }

  /** Called when any node begins to apply an entry. A node counts a lease from the slice that grants or renews it. */
  onApplying({ index }: Entry, now: Millis): void {
    if (index > this.appliedIndex) this.nextStartedAt ??= now;
  }

  /** Applies the next entry. Called when the first node has applied it. */
  apply({ index, term, kind, payload }: Entry, now: Millis): void {
    assert(index === this.appliedIndex + 1, "the reference sees every entry once, in order");
    this.entry = { index, startedAt: this.nextStartedAt ?? now, endedAt: now };
    this.nextStartedAt = null;
    this.executed[index] = [];
    if (term >= 1e15) this.step((store) => store.enterEpoch(Math.floor(term / 1000) * 1000));
    if (kind === "noop") {
      this.author = noAuthor;
      this.hasNamedAuthor = false;
    }
    if (kind === "commands") {
      for (const cursor = payloadCursor(payload); cursor.next();)
        if ((!this.isSealed && !this.store.policy.isOutdated(payloadStamp(payload))) || isLeaderCommand(cursor))
          this.applyCommand(cursor, null);
    }
    this.positions.push(this.position);
  }

  /** With `permissions`, the command was sent by a user who has only those. */
  private applyCommand(cursor: CommandCursor, permissions: readonly Permission[] | null): void {
    const { index } = this.entry;
    const { policy, settings } = this.store;
    this.commandKinds.add(cursor.kind);
    if (cursor.annotation !== null) this.annotatedIndex = index;
    switch (cursor.kind) {
      case "once": {
        const { commands, born, session, seq } = decodeOnce(cursor.body());
        if (!this.requests.admit({ born, session, seq }, index, settings.request_answers)) return;
        for (const nested = new CommandCursor(commands); nested.next();) this.applyCommand(nested, permissions);
        return;
      }
      case "as": {
        const { user, command } = decodeAsUser(cursor.body());
        return this.applyCommand(command, policy.enabled ? policy.permissionsOf(user, defaultSpace) : null);
      }
      case "within": {
        const { rights, command } = decodeWithRights(cursor.body());
        return this.applyCommand(command, rights.map(permissionOf));
      }
      case "rules":
        return this.step((store) => store.changePolicy(decodeRules(cursor.body())));
      case "space":
        return this.changeSpaces(decodeSpaceChange(cursor.body()));
      case "level":
        this.level = Math.max(this.level, decodeLevel(cursor.body()));
        return;
      case "seal":
        this.isSealed = true;
        return;
      case "author":
        this.author = decodeAuthor(cursor.body());
        this.hasNamedAuthor = true;
        return;
      case "evict":
        return this.requests.evictUpTo(decodeEvict(cursor.body()), index);
      case "compact":
        return this.compact(decodeCompact(cursor.body()).revision);
      case "lease":
        return this.applyLease(decodeLease(cursor.body()), permissions);
      default:
        return this.execute(commandAt(cursor));
    }
  }

  /** A space begins and ends without permissions. */
  private changeSpaces(change: SpaceChange): void {
    const name = this.spaces.change(change, this.entry.index);
    if (name !== null && this.level >= featureLevels.renewal)
      this.step((store) => (store.policy = store.policy.withoutSpace(name)));
  }

  private applyLease(request: LeaseCommand, permissions: readonly Permission[] | null): void {
    if (request.kind === "checkpoint") return this.step((store) => request.leases.map((one) => store.checkpoint(one)));
    if (request.kind === "expire") return this.expire(request);
    if (permissions !== null && request.kind !== "grant") {
      const keys = this.store.keysOn(request.id);
      const writable = keys.filter((key) => covers(permissions, "write", spanOf({ key })));
      if (writable.length < (request.kind === "renew" ? Math.min(1, keys.length) : keys.length)) return;
    }
    this.execute({ kind: "lease", request });
  }

  /** A leader's expiry ends the lease, unless the lease was renewed since. Fails if it is early. */
  private expire({ id, renewal }: { readonly id: number; readonly renewal: number }): void {
    const lease = this.store.leases.get(id);
    if (lease?.renewal !== renewal) return;
    const { faults } = this.plan;
    const elapsedMs = this.entry.endedAt - lease.startedAt;
    // If clocks jump, their error is unbounded, so the time at which a lease may end is unknown.
    const rateMax = faults.has("leaps") ? Infinity : faults.has("drift") ? 1 + driftMax : 1;
    const isDue = elapsedMs >= lease.ttlMs / rateMax - 0.001;
    check(isDue, "lease", () => `lease ${id} of ${lease.ttlMs} ms ended after ${elapsedMs} ms`);
    const isNamed = this.author === expiryAuthor || !this.hasNamedAuthor;
    check(isNamed, "I15", () => `the expiry of lease ${id} has the author "${this.author}"`);
    this.onExpired(lease);
    this.step((store) => store.endLease(id, "expiry"));
  }

  /** A compaction that no client asked for must retain at least what some setting required. */
  private compact(revision: number): void {
    const { history_bytes: bytesMax } = defaultSettings;
    const isAllowed = ({ settings }: ReferenceStore): boolean =>
      revision <= this.store.revisionBefore(settings.history_bytes === bytesMax ? settings.history_revisions : 0);
    check(
      this.requestedCompactions.some(({ from, to }) => from <= revision && revision <= to) ||
        this.states.findLast(isAllowed) !== undefined,
      "compaction",
      () => `compacted to ${revision} of ${this.store.revision}, which retains less than the settings require`,
    );
    const gap = this.store.gaps.find(({ before, after }) => before < revision && revision < after);
    const target = gap?.after ?? Math.min(revision, this.store.revision);
    this.step((store) => (store.compactedRevision = Math.max(store.compactedRevision, target)));
  }

  private execute(command: Command | null): void {
    if (command === null) return;
    const { index } = this.entry;
    const { revision } = this.store;
    // The service layer may propose a value again after a failed condition. The checks of calls cover that mode.
    if (!this.plan.isWhole) this.onApplied(command, index);
    this.step((store) => this.executed[index]?.push({ command, response: store.execute(command) }));
    for (const { version } of this.store.changesAfter(revision)) if (version !== null) this.written.add(version.value);
  }

  private step(change: (store: ReferenceStore) => unknown): void {
    const next = this.store.copy();
    next.entry = this.entry;
    next.author = this.author;
    change(next);
    if (next.hasChangedSince(this.store)) this.states.push(next);
  }

  /** The entry in which the request with this id took effect. */
  indexOfRequest(id: RequestId): Index {
    const index = this.requests.indexOf(id);
    check(index !== undefined, "I10", () => `${requestIdText(id)} was answered and is not in the log`);
    return index;
  }

  /** A node rejected these commands, so they must never take effect, earlier or later (C2). */
  onRejected(commands: readonly Command[]): void {
    for (const command of commands) {
      for (const value of valuesOf(command)) {
        const isApplied = this.indexOfValue.has(value);
        check(!isApplied, "C2", () => `${show(command)} was refused and is applied`);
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
    const reported = commands.map((command, position) => ({ command, response: actual.responses[position] }));
    const found = done.some((_, start) => isDeepStrictEqual(done.slice(start, start + commands.length), reported));
    check(found, "C3", () => `a client got ${show(reported)} from entry ${actual.index}, which did ${show(done)}`);
  }

  /** Checks that the log attributes the applied `commands` to `author` (I15). */
  checkAuthor(commands: readonly Command[], author: string): void {
    if (this.plan.isWhole) return; // the checks of calls cover that mode
    for (const value of commands.flatMap(valuesOf)) {
      const actual = this.authorOfValue.get(value);
      check(actual === author, "I15", () => `${show(commands)} of "${author}" has the author "${actual}"`);
    }
  }

  /** Checks a read's response: exactly what `query` selects at `index`. */
  checkRead(query: ReadQuery, index: Index, actual: ReadResponse): void {
    const state = this.stateAt(this.positionOf(index));
    // Which changes of a merged edit remain is up to the store.
    const listsChanges = ["history", "rangeHistory", "lastWrite"].includes(query.kind);
    if (listsChanges && state.pasts.some(({ merged }) => merged.length > 0)) return;
    // A node may still have compacted changes, for the watchers of a large revision.
    const isRetained = query.kind === "changes" && !("error" in actual);
    const expected =
      query.kind === "rangeHistory"
        ? expectedRevisions(state, query, actual.next ?? { revision: 0, skip: 0 })
        : query.kind === "types"
          ? expectedTypes(state, query, actual.types)
          : expectedResponse(query, state, isRetained);
    check(
      isDeepStrictEqual(actual, expected),
      "C5",
      () => `at ${index} a node answers ${show(query)} with ${show(actual)} instead of ${show(expected)}`,
    );
  }

  private onApplied(command: Command, index: Index): void {
    for (const value of valuesOf(command)) {
      const before = this.indexOfValue.get(value);
      check(before === undefined, "C3", () => `${show(command)} appears in entries ${before} and ${index}`);
      check(!this.rejected.has(value), "C2", () => `${show(command)} was refused and is applied at ${index}`);
      this.indexOfValue.set(value, index);
      this.authorOfValue.set(value, this.author);
    }
  }
}

/** Commands that a leader generates itself apply regardless of the access rules. */
function isLeaderCommand(cursor: CommandCursor): boolean {
  if (cursor.kind !== "lease") return ["author", "compact", "evict", "level", "time"].includes(cursor.kind);
  return ["expire", "checkpoint"].includes(decodeLease(cursor.body()).kind);
}

/** The space directory according to the log: an independent model of src/store/spaces.ts. */
class ReferenceSpaces {
  private readonly names = new Map<number, string>();
  private createdCount = 0;
  /** The directory from each index on, newest last. */
  readonly directories: { readonly index: Index; readonly change: SpaceChange; readonly text: string }[] = [];

  /** Returns the name of the space that was created or removed, if any. */
  change(change: SpaceChange, index: Index): string | null {
    const { names } = this;
    let name: string | null = null;
    if (change.kind === "remove") {
      name = names.get(change.id) ?? null;
      names.delete(change.id);
    } else if (change.kind === "create" && ![defaultSpace, ...names.values()].includes(change.name)) {
      ({ name } = change);
      names.set(++this.createdCount, name);
    }
    this.directories.push({ index, change, text: textOf(names) });
    return name;
  }

  /** The group of the space with this name, if it exists. */
  idOf(name: string): number | undefined {
    return [...this.names].find(([, other]) => other === name)?.[0];
  }

  /** C5: checks the list of a node that has applied up to `index`. */
  checkList(index: Index, list: readonly Space[]): void {
    if (list.length === 0 && this.createdCount === 0) return;
    const expected = this.directories.findLast((directory) => directory.index <= index)?.text ?? "";
    const actual = textOf(list.map(({ id, name }) => [id, name] as const));
    check(actual === expected, "C5", () => `the spaces at ${index} are "${actual}", not "${expected}"`);
  }
}

function textOf(spaces: Iterable<readonly [number, string]>): string {
  return Array.from(spaces, ([id, name]) => `${id}:${name}`).join(" ");
}
