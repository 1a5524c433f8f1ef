/**
 * The replicated key-value store: the state machine that `commands` entries are applied to, with the revisions of an
 * MVCC store. Keeps every version since the compacted revision: in memory, except for large values.
 */
import { Rules } from "../auth/rules.ts";
import { assert, unreachable } from "../lib/assert.ts";
import type { PendingQuery } from "../driver/mod.ts";
import type { Waiting } from "../lib/async/waiting.ts";
import type { ByteWriter } from "../lib/bytes/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { release } from "../lib/bytes/release.ts";
import type { Steps } from "../lib/async/steps.ts";
import { epochOf } from "../lib/cluster/epoch.ts";
import type { Entry, Index } from "../raft/mod.ts";
import {
  type CommandCursor,
  areSingleKeyCommands,
  featureLevels,
  payloadCursor,
  payloadStamp,
  type RecordChange,
  type RulesChange,
} from "../wire/mod.ts";
import { type CorruptValue, deleteCorruptKeys, findCorruptValues } from "./corrupt_values.ts";
import { EntryApplier, applyToKeys, newResult, rejectAllAsOutdated } from "./entry_applier.ts";
import { HashedVersions, ImageRestorer, ImageStream, RestoredVersions, StoreImage } from "./images/mod.ts";
import type { LeaseIndex, LeaseListener, LeaseTime } from "./leases.ts";
import { addsData, type Growth, growthBy } from "./growth.ts";
import { type ImportedState, importState } from "./imported_state.ts";
import type { LargeValues, ValueLoad, ValueStorage } from "./memory/mod.ts";
import { StoreFiles } from "./store_files.ts";
import { bytesReadBy, prefetchValues } from "./value_prefetch.ts";
import { LongRead } from "./long_read.ts";
import type { ImageSink, ImageSource, ReadStatus, ReadOptions, KeyValueStore, StoreMemory } from "./state_machine.ts";
import { PriorStore, summarizeStore, type StoreSummary } from "./prior_store.ts";
import { type CursorRange, RangeCursor } from "./range_cursor.ts";
import { QueryExecutor, type ReadSource } from "./query_executor.ts";
import type { Records } from "./records.ts";
import { compactionDue, type HistoryLimits } from "./compaction_due.ts";
import { scanCost } from "./scan_cost.ts";
import { sealIn } from "./seal.ts";
import { revisionBefore } from "./skipped_revisions.ts";
import type { Spaces } from "./spaces.ts";
import { StoreState } from "./store_state.ts";
import { TypeIndex } from "./type_index.ts";
import { commandCost, WorkBudget } from "./work.ts";
import { mark } from "../lib/simulation.ts";
import { responseBytesOf } from "./result_size.ts";

/** The memory of the record of a type, besides its key. Bytes. */
const typeOverheadBytes = 100;

export class Store implements KeyValueStore {
  files: StoreFiles | null = null;
  private state: StoreState;
  /** The state that {@link restore} is filling. */
  private restoring: StoreState | null = null;
  private readonly result = newResult();
  private readonly budget = new WorkBudget();
  private lastApplied: Index = 0;
  private prefetchedIndex: Index = 0;
  private leaseListener: LeaseListener | null = null;
  /** The partly applied entry and the state that is visible until it finishes; null between entries. */
  private inFlight: { readonly applier: EntryApplier; readonly before: PriorStore } | null = null;
  /** What remains of the state after {@link release}. */
  private released: StoreSummary | null = null;

  /** `hashSeed` affects only the placement of keys in the hash table. A secret seed prevents hash flooding. Without `storage`, all values stay in memory. */
  constructor(
    private readonly hashSeed = 0,
    private readonly storage: ValueStorage | null = null,
  ) {
    this.state = new StoreState(hashSeed, storage);
    this.adopt(this.state);
  }

  private adopt(state: StoreState): void {
    if (state !== this.state) {
      this.large?.retire();
      this.state.keys.creationOrders.close();
    }
    this.state = state;
    this.files = this.large === null ? null : new StoreFiles(state, this.large);
  }

  private get large(): LargeValues | null {
    return this.state.keys.versions.large;
  }

  get awaited(): Waiting | null {
    return this.large?.awaited ?? null;
  }

  get corruption(): CorruptError | null {
    return this.large?.corruption ?? null;
  }

  /** A store with the contents of another system, at log index 1. Throws {@link CorruptError}. */
  static imported(source: ImportedState, storage: ValueStorage | null = null): Store {
    const store = new Store(0, storage);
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

  /** 1 for the empty store; increases by one with each command that changes a key, and skips to each new epoch. */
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

  get retained(): KeyValueStore["retained"] {
    return this.state.keys.retained;
  }

  get isApplying(): boolean {
    return this.summary !== null;
  }

  get hasErasableRecords(): boolean {
    const { past, types } = this.state.keys;
    return types.size > 0 || past.hasRevisionsBefore(this.compactedRevision + 1);
  }

  get applyCost(): number {
    return this.budget.total;
  }

  get changeCounts(): KeyValueStore["changeCounts"] {
    return this.state.keys.changeCounts;
  }

  get responses(): KeyValueStore["responses"] {
    return this.state.sessions;
  }

  get dataBytes(): number {
    return (this.restoring ?? this.state).keys.dataBytes;
  }

  get keptBytes(): number {
    return this.state.keys.past.kept.replacedBytes;
  }

  get typeBytes(): number {
    return this.state.keys.types.bytes;
  }

  get historyBytes(): number {
    return (this.restoring ?? this.state).keys.history.bytes;
  }

  get memory(): StoreMemory {
    const { keys } = this.restoring ?? this.state;
    const { versions, history, table, outlasting, past, types } = keys;
    const dataBytes = keys.dataBytes + outlasting.bytes + types.bytes;
    const largeDataBytes = keys.largeDataBytes + outlasting.largeBytes;
    const indexBytes = versions.attributions.messagesHeldBytes + past.indexBytes + typeOverheadBytes * types.size;
    const large = this.storage?.segments.isEnabled === true ? versions.large : null;
    const segments = this.storage?.segments.bytes ?? 0;
    const { viewCount, viewed } = this.state.keys.viewUsage;
    return {
      data: dataBytes,
      quota: keys.dataBytes,
      history: history.bytes,
      pinnedData: dataBytes - (large === null ? 0 : largeDataBytes) + indexBytes,
      pinnedHistory: history.bytes - (large === null ? 0 : history.largeBytes),
      retained: this.retained.bytes,
      responses: this.state.sessions.bytes,
      viewCount,
      viewed: viewed + this.state.sessions.viewedBytes,
      values: versions.heldBytes,
      names: table.keyBytesHeld,
      deletedNames: table.keyBytesHeld * Math.max(0, 1 - this.keyCount / Math.max(1, table.size)),
      keyCount: this.restoring === null ? this.keyCount : table.size,
      largeCount: large?.count ?? 0,
      evictable: large === null ? 0 : largeDataBytes + history.largeBytes,
      cached: large?.cachedBytes ?? 0,
      dirty: large === null ? 0 : large.bytes - large.storedBytes,
      segments,
      garbage: Math.max(0, segments - (large?.storedBytes ?? 0)), // a missing file has no size
    };
  }

  /** If the entry is corrupt, throws {@link CorruptError} with its index before applying any of it. A corrupt value is thrown too, and leaves the entry partly applied. The disk must respond at once. */
  apply(entry: Entry, results: ByteWriter | null): void {
    while (!this.applySlice(entry, results, Infinity)) {
      assert(this.awaited?.isWaiting !== true, "an entry was applied at once on a disk that responds later");
      if (this.awaited !== null && this.corruption !== null) throw this.corruption;
    }
  }

  applySlice(entry: Entry, results: ByteWriter | null, keysMax: number): boolean {
    assert(entry.index === this.lastApplied + 1, "entry applied out of order");
    assert(this.released === null, "entry applied to a released state");
    this.state.keys.enterEpoch(epochOf(entry.term));
    switch (entry.kind) {
      case "commands": {
        const { large } = this;
        large?.setSource(entry);
        const isComplete = this.applyCommands(entry, results, keysMax);
        large?.setSource(null);
        large?.trim();
        if (!isComplete) return false;
        break;
      }
      case "noop":
        this.state.keys.onNewLeader();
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
      const isOpen = sealIn(state.records) === null;
      if (isOpen && areSingleKeyCommands(commands.commands, Math.ceil(keysMax / commandCost))) {
        if (state.rules.isOutdated(stamp)) rejectAllAsOutdated(state, commands, { result, results });
        else applyToKeys(state, commands, { result, results }, budget);
        return true;
      }
      if (this.awaitsValues(entry, commands.commands, results !== null)) return false;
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

  /** An entry waits for its values before it begins, so that a snapshot can start although entries keep waiting. */
  private awaitsValues({ index }: Entry, commands: Uint8Array, needsResults: boolean): boolean {
    const { large } = this;
    if (large === null) return false;
    if (this.prefetchedIndex !== index) large.awaited = prefetchValues(this.state.keys, commands, needsResults);
    this.prefetchedIndex = index;
    if (large.awaited?.isWaiting !== true) large.awaited = null;
    return large.awaited !== null;
  }

  read(queries: Uint8Array, responses: ByteWriter, options: ReadOptions): ReadStatus | PendingQuery | Waiting {
    if (this.released !== null) return "unsettled";
    const { large, lastApplied: servedAt } = this;
    const start = responses.length;
    const status = new QueryExecutor(queries, responses).run(this.readSource(), options);
    if (large === null || !responses.hasHoles) return status;
    const { cache } = large.storage;
    // The caller reuses its writer for other reads while this one waits.
    const filled = status === "answered" && !cache.isWaiting ? responses.clone() : null;
    responses.truncate(start);
    if (filled === null) return status === "answered" ? cache : status;
    const load = large.fill(filled);
    assert(load !== null, "the holes of a response were lost");
    const next = (into: ByteWriter): "corrupt" | { readonly servedAt: Index } => {
      if (load.error !== null) return "corrupt";
      into.bytes(filled.peek().subarray(start));
      release(filled.peek());
      return { servedAt };
    };
    if (load.isWaiting) return { waitsFor: load, next };
    return next(responses) === "corrupt" ? "corrupt" : "answered";
  }

  prefetch(commands: Uint8Array, needsResults = true): ValueLoad | null {
    const load = prefetchValues(this.state.keys, commands, needsResults);
    return load?.isWaiting === true ? load : null;
  }

  bytesReadBy(commands: Uint8Array): number {
    return bytesReadBy(this.state.keys, commands);
  }

  responseBytesOf(queries: Uint8Array): number {
    return responseBytesOf(this.state.keys, queries);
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

  growthBy(commands: Uint8Array): Steps<Growth> {
    return growthBy(this.state, commands);
  }

  scanCost(commands: Uint8Array, backlogBytes: number): Steps<number> {
    return scanCost(this.state, commands, backlogBytes);
  }

  get compactedRevision(): number {
    return this.state.keys.history.compactedRevision;
  }

  compactionDue(limits: HistoryLimits = {}): number | null {
    const countsLarge = this.storage?.segments.isEnabled !== true;
    return this.isApplying ? null : compactionDue(this.state, countsLarge, limits);
  }

  revisionBefore(revision: number, count: number): number {
    return revisionBefore(this.state.keys, count, revision);
  }

  get typeIndex(): TypeIndex {
    return new TypeIndex(this.state);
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
  amend(changes: { readonly records: readonly RecordChange[]; readonly rules?: readonly RulesChange[] }): void {
    const records = this.state.records.after(changes.records);
    const rules = changes.rules === undefined ? this.state.rules : this.state.rules.after(changes.rules);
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
    this.state.keys.skipTo(this.revision + by);
  }

  /** Only for a store that is being restored and has no log yet. */
  skipLeaseIds(count: number): void {
    const { leases } = this.state.keys;
    leases.restoreCount(leases.count + count);
  }

  /** Drops the history before `revision`. Only for a store that is being restored and has no log yet. */
  compactAll(revision = this.revision): void {
    Array.from(this.state.keys.compact(revision, new WorkBudget(Infinity)));
  }

  /** Only for a store that is being restored and has no log yet. */
  raiseLevel(level: number): void {
    this.state.level = Math.max(this.state.level, level);
  }

  /** Reads all values on disk, and drops those that are corrupt. Only for a store that has no log yet. */
  dropCorruptValues(): readonly CorruptValue[] {
    const corrupt = findCorruptValues(this.state.keys);
    this.compactAll(deleteCorruptKeys(this.state.keys, corrupt));
    return corrupt;
  }

  image(): ImageSource {
    assert(!this.isApplying, "image opened while an entry is applied in part");
    return new ImageStream(new StoreImage(this.state, this.lastApplied), this.large);
  }

  snapshot(): ImageSource {
    assert(!this.isApplying, "snapshot taken while an entry is applied in part");
    return this.files?.checkpoint(this.lastApplied) ?? this.image();
  }

  verify(appliedIndex: Index): ImageSink {
    const state = new StoreState(this.hashSeed);
    const restorer = new ImageRestorer(appliedIndex, state, new HashedVersions(state.keys));
    return {
      push: (slice) => restorer.push(slice),
      // The level follows the keys in an image. A new node must know it before it loads them.
      finish: () => this.onLevel(restorer.finish().level),
    };
  }

  /** Format (0.3.0): a directory has no segments until its log reaches level 7 (rule V5). */
  onLevel(level: number): void {
    if (level >= featureLevels.segments) this.storage?.segments.enable();
  }

  release(): void {
    this.released = this.summary ?? summarizeStore(this.state);
    this.inFlight = null;
    this.adopt(new StoreState(this.hashSeed, this.storage));
    this.leaseListener?.onReplaced();
  }

  restore(appliedIndex: Index, { isLocal } = { isLocal: false }): ImageSink {
    this.restoring?.keys.versions.large?.retire();
    const state = new StoreState(this.hashSeed, this.storage);
    if (this.storage !== null) this.restoring = state;
    const { large } = state.keys.versions;
    const versions = new RestoredVersions(state.keys);
    const restorer = new ImageRestorer(appliedIndex, state, versions, isLocal && large !== null);
    return {
      push: (slice) => {
        restorer.push(slice);
        large?.trim();
      },
      finish: () => {
        restorer.finish();
        assert(appliedIndex >= this.lastApplied, "image older than the store");
        this.adopt(state); // atomically with its index (rule P14)
        if (this.files !== null) this.files.hasPlainSnapshot = versions.hasInlineValues;
        this.inFlight = null; // the image includes the partly applied entry
        this.released = this.restoring = null;
        state.keys.leases.listener = this.leaseListener;
        this.lastApplied = appliedIndex;
        this.leaseListener?.onReplaced();
      },
      get externalBytes() {
        return versions.externalBytes;
      },
    };
  }

  close(): void {
    for (const state of [this.state, this.restoring]) state?.keys.versions.large?.retire();
    this.state.keys.creationOrders.close();
  }
}

function checkedCursor(entry: Entry): CommandCursor {
  try {
    return payloadCursor(entry.payload);
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    throw new CorruptError(`entry ${entry.index} holds no valid commands: ${error.message}`, { cause: error });
  }
}
