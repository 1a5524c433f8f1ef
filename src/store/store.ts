/**
 * The replicated key-value store: the state machine that `commands` entries are applied to, with the revisions of an
 * MVCC store. Keeps every version since the compacted revision, in memory.
 */
import { Rules } from "../auth/rules.ts";
import { assert, unreachable } from "../lib/assert.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import type { Steps } from "../lib/steps.ts";
import type { Entry, Index } from "../raft/mod.ts";
import {
  type CommandCursor,
  areSingleKeyCommands,
  payloadCursor,
  payloadStamp,
  type RecordChange,
  type RulesChange,
} from "../wire/mod.ts";
import { EntryApplier, applyToKeys, newResult, rejectAllAsOutdated } from "./entry_applier.ts";
import { ImageRestorer, StoreImage, HashedVersions } from "./images/mod.ts";
import type { LeaseIndex, LeaseListener, LeaseTime } from "./leases.ts";
import { addsData, growthBy } from "./growth.ts";
import { type ImportedState, importState } from "./imported_state.ts";
import { LongRead } from "./long_read.ts";
import type { ImageSink, ImageSource, ReadStatus, ReadOptions, KeyValueStore, StoreMemory } from "./state_machine.ts";
import { PriorStore, summarizeStore, type StoreSummary } from "./prior_store.ts";
import { type CursorRange, RangeCursor } from "./range_cursor.ts";
import { QueryExecutor, type ReadSource } from "./query_executor.ts";
import type { Records } from "./records.ts";
import { scanCost } from "./scan_cost.ts";
import { revisionBefore } from "./skipped_revisions.ts";
import type { Spaces } from "./spaces.ts";
import { StoreState } from "./store_state.ts";
import { commandCost, WorkBudget } from "./work.ts";
import { mark } from "../lib/simulation.ts";

/** The factor by which the history may exceed its memory limit while clients are paginating. */
const heldBytesFactor = 4;

/**
 * The history may exceed a limit by this share, capped at the maximums below. Requests wait for a compaction, so a
 * compaction must stay small.
 */
const slackFraction = 1 / 10;
const slackRevisionsMax = 1000;
const slackBytesMax = 4 * 1024 * 1024;

export class Store implements KeyValueStore {
  private state: StoreState;
  private readonly result = newResult();
  private readonly budget = new WorkBudget();
  private lastApplied: Index = 0;
  private leaseListener: LeaseListener | null = null;
  /** The partly applied entry and the state that is visible until it finishes; null between entries. */
  private inFlight: { readonly applier: EntryApplier; readonly before: PriorStore } | null = null;
  /** What remains of the state after {@link release}. */
  private released: StoreSummary | null = null;

  /** `hashSeed` affects only the placement of keys in the hash table. A secret seed prevents hash flooding. */
  constructor(private readonly hashSeed = 0) {
    this.state = new StoreState(hashSeed);
  }

  /** A store with the contents of another system, at log index 1. Throws {@link CorruptError}. */
  static imported(source: ImportedState): Store {
    const store = new Store();
    importState(store.state, source);
    store.lastApplied = 1;
    return store;
  }

  get appliedIndex(): Index {
    return this.lastApplied;
  }

  /** The visible state, while it differs from {@link state}. */
  private get summary(): StoreSummary | null {
    return this.inFlight?.before.summary ?? this.released;
  }

  /** 1 for the empty store; increases by one with each command that changes a key. */
  get revision(): number {
    return (this.summary ?? this.state.keys).revision;
  }

  get keyCount(): number {
    return this.summary?.keyCount ?? this.state.keys.size;
  }

  get level(): number {
    return (this.summary ?? this.state).level;
  }

  get settings(): StoreState["settings"] {
    return (this.summary ?? this.state).settings;
  }

  get rules(): Rules {
    return (this.summary ?? this.state).rules;
  }

  get spaces(): Spaces {
    return (this.summary ?? this.state).spaces;
  }

  get records(): Records {
    return (this.summary ?? this.state).records;
  }

  get times(): KeyValueStore["times"] {
    return this.state.keys.times;
  }

  get isApplying(): boolean {
    return this.summary !== null;
  }

  get applyCost(): number {
    return this.budget.total;
  }

  get changeCounts(): KeyValueStore["changeCounts"] {
    return this.state.keys.changeCounts;
  }

  get memory(): StoreMemory {
    const { dataBytes, versions, history, table } = this.state.keys;
    return { data: dataBytes, values: versions.heldBytes, history: history.bytes, names: table.keyBytesHeld };
  }

  /** If the entry is corrupt, throws {@link CorruptError} with its index before applying any of it. */
  apply(entry: Entry, results: ByteWriter | null): void {
    while (!this.applySlice(entry, results, Infinity));
  }

  applySlice(entry: Entry, results: ByteWriter | null, keysMax: number): boolean {
    assert(entry.index === this.lastApplied + 1, "entry applied out of order");
    assert(this.released === null, "entry applied to a released state");
    switch (entry.kind) {
      case "commands":
        if (!this.applyCommands(entry, results, keysMax)) return false;
        break;
      case "noop":
        // A new leader may write before it knows the feature level. Such writes must not inherit an old time.
        this.state.keys.times.record(this.state.keys.revision + 1, null);
        break;
      case "membership":
        break; // only advances the applied index
      default:
        unreachable(entry.kind);
    }
    this.lastApplied = entry.index;
    return true;
  }

  private applyCommands(entry: Entry, results: ByteWriter | null, keysMax: number): boolean {
    const { state, result, budget } = this;
    budget.begin(keysMax);
    if (this.inFlight === null) {
      const commands = checkedCursor(entry);
      const stamp = payloadStamp(entry.payload);
      if (areSingleKeyCommands(commands.commands, Math.ceil(keysMax / commandCost))) {
        if (state.rules.isOutdated(stamp)) rejectAllAsOutdated(state, commands, { result, results });
        else applyToKeys(state, commands, { result, results }, budget);
        return true;
      }
      const applier = new EntryApplier(state, { index: entry.index, stamp, commands }, results, budget);
      const summary = summarizeStore(state);
      if (applier.run()) return true;
      mark("store: entry applied in slices");
      this.inFlight = { applier, before: new PriorStore(summary, state) };
      return false;
    }
    if (!this.inFlight.applier.run()) return false;
    this.inFlight = null;
    return true;
  }

  read(queries: Uint8Array, responses: ByteWriter, options: ReadOptions): ReadStatus {
    if (this.released !== null) return "unsettled";
    return new QueryExecutor(queries, responses).run(this.readSource(), options);
  }

  longRead(queries: Uint8Array): LongRead {
    return new LongRead(queries, () => (this.released === null ? this.readSource() : null));
  }

  /** If an entry is partly applied, reads see the state before that entry. */
  private readSource(): ReadSource & { readonly appliedIndex: Index } {
    const before = this.inFlight?.before ?? null;
    return { state: this.state, before, isApplying: this.isApplying, appliedIndex: this.lastApplied };
  }

  openRange(range: CursorRange, onPage: (revision: number) => void): RangeCursor | null {
    if (this.released !== null || range.revision > this.revision) return null;
    return new RangeCursor(this.state.keys, range, onPage);
  }

  addsData(commands: Uint8Array): boolean {
    return addsData(this.state, commands);
  }

  growthBy(commands: Uint8Array): Steps<number> {
    return growthBy(this.state, commands);
  }

  scanCost(commands: Uint8Array, backlogBytes: number): Steps<number> {
    return scanCost(this.state, commands, backlogBytes);
  }

  get compactedRevision(): number {
    return this.state.keys.history.compactedRevision;
  }

  /** The history must exceed a limit by a margin, so compactions are rare. */
  compactionDue({ bytesMax = Infinity, heldRevision = Infinity, expiredRevision = Infinity } = {}): number | null {
    if (this.isApplying) return null;
    const { keys, settings } = this.state;
    const { compactedRevision, bytes } = keys.history;
    if (bytes > bytesMax) return keys.history.revisionToFit(2 * bytesMax - withSlack(bytesMax, slackBytesMax));
    const { history_revisions: retained, history_bytes: retainedBytes } = settings;
    const upTo = bytes <= heldBytesFactor * retainedBytes ? heldRevision : Infinity;
    if (upTo <= compactedRevision) return null; // skips the costly computation of the due revision
    const isLong = revisionBefore(keys, Math.floor(withSlack(retained, slackRevisionsMax))) > compactedRevision;
    const byCount = isLong ? revisionBefore(keys, retained) : 0;
    const byBytes = bytes > withSlack(retainedBytes, slackBytesMax) ? keys.history.revisionToFit(retainedBytes) : 0;
    const due = Math.max(Math.min(byCount, expiredRevision), byBytes);
    return due > compactedRevision ? Math.min(due, upTo) : null;
  }

  get leaseIndex(): LeaseIndex {
    return this.state.keys.leases;
  }

  leases(): Iterable<LeaseTime> {
    return this.state.keys.leases.all();
  }

  listenToLeases(listener: LeaseListener): void {
    this.leaseListener = listener;
    this.state.keys.leases.listener = listener;
  }

  stateHash(): string {
    return this.summary?.stateHash() ?? this.state.hash();
  }

  /** Recomputes {@link stateHash} from all keys and values. Slow; for verification. */
  recomputeStateHash(): string {
    return this.state.recomputeHash();
  }

  /** Disables authentication, to recover from lost passwords. Only for a store that has no log yet. */
  disableAuth(): void {
    const disabled = this.state.rules.after([{ kind: "disable" }]);
    if (disabled instanceof Rules) this.state.rules = disabled; // otherwise auth is already off
  }

  /** Changes the cluster records and the access policy. Only for a store that has no log yet. */
  amend(changes: { readonly records: readonly RecordChange[]; readonly rules: readonly RulesChange[] }): void {
    const records = this.state.records.after(changes.records);
    const rules = this.state.rules.after(changes.rules);
    assert(typeof records !== "string", "the records of a restored store rejected a change");
    assert(rules instanceof Rules, "the policy of a restored store rejected a change");
    this.state.records = records;
    this.state.rules = rules;
  }

  /** Replaces the space directory. Only for a store that has no log yet. */
  replaceSpaces(spaces: Spaces): void {
    this.state.spaces = spaces;
  }

  /** Skips revisions. Only for a store that is being restored and has no log yet. */
  bumpRevision(by: number): void {
    const { keys } = this.state;
    if (by > 0) keys.times.beforeSkip(keys.revision + 1);
    keys.revision += by;
  }

  /** Only for a store that is being restored and has no log yet. */
  skipLeaseIds(count: number): void {
    const { leases } = this.state.keys;
    leases.restoreCount(leases.count + count);
  }

  /** Drops the whole history. Only for a store that is being restored and has no log yet. */
  compactAll(): void {
    Array.from(this.state.keys.compact(this.revision, new WorkBudget(Infinity)));
  }

  image(): ImageSource {
    assert(!this.isApplying, "image opened while an entry is applied in part");
    return new StoreImage(this.state, this.lastApplied);
  }

  verify(appliedIndex: Index): ImageSink {
    const state = new StoreState(this.hashSeed);
    return new ImageRestorer(appliedIndex, state, new HashedVersions(state.keys));
  }

  release(): void {
    this.released = this.summary ?? summarizeStore(this.state);
    this.inFlight = null;
    this.state = new StoreState(this.hashSeed);
    this.leaseListener?.onReplaced();
  }

  restore(appliedIndex: Index): ImageSink {
    const restorer = new ImageRestorer(appliedIndex, new StoreState(this.hashSeed));
    return {
      push: (slice) => restorer.push(slice),
      finish: () => {
        const state = restorer.finish();
        assert(appliedIndex >= this.lastApplied, "image older than the store");
        this.state = state; // atomically with its index (rule P14)
        this.inFlight = null; // the image includes the partly applied entry
        this.released = null;
        state.keys.leases.listener = this.leaseListener;
        this.lastApplied = appliedIndex;
        this.leaseListener?.onReplaced();
      },
    };
  }
}

/** `limit` plus its margin, which is at most `slackMax`. */
function withSlack(limit: number, slackMax: number): number {
  return limit + Math.min(limit * slackFraction, slackMax);
}

function checkedCursor(entry: Entry): CommandCursor {
  try {
    return payloadCursor(entry.payload);
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    throw new CorruptError(`entry ${entry.index} holds no valid commands: ${error.message}`, { cause: error });
  }
}
