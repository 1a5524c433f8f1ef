/**
 * The keys and all their readable versions. Keeps these structures consistent: a hash table for point lookups, ordered
 * sets for ranges, the change history, the leases, and the state hash. The commands decide conditions and revisions.
 */
import { assert } from "../lib/assert.ts";
import { crc32 } from "../lib/bytes/checksum.ts";
import { isSingleKey } from "../lib/bytes/key_order.ts";
import { Scratch } from "../lib/bytes/scratch.ts";
import { epochOf } from "../lib/cluster/epoch.ts";
import {
  type CommandCursor,
  type KeyRange,
  type StoredState,
  keyBytes,
  keyText,
  noAuthor,
  noBytes,
} from "../wire/mod.ts";
import { CompactedKeys } from "./compacted_keys.ts";
import { CreationOrders } from "./creation_order.ts";
import { History } from "./history.ts";
import { type HistoryView, type KeyView, type PinnedRows, type RetainedChanges, Views } from "./views/mod.ts";
import {
  type KeyBatch,
  type KeyNumber,
  KeyTable,
  lowerBound,
  newOrderedKeys,
  noKey,
  noRow,
  orderedKeysOf,
  type PutState,
  type Row,
  scanUnion,
  type VersionMetadata,
  type ChecksummedKey,
  upperBound,
  type ValueReference,
  type ValueStorage,
  Versions,
  type Attribution,
} from "./memory/mod.ts";
import { KeyTypes } from "./key_types.ts";
import { Leases } from "./leases.ts";
import { Past } from "./past/mod.ts";
import { RevisionTimes } from "./revision_times.ts";
import { gapAround } from "./skipped_revisions.ts";
import { recordHash, StateHash, type RecordHash } from "./state_hash.ts";
import { inSteps, runWithinBudget, type WorkBudget, type SlicedWork } from "./work.ts";

/** The extra cost of deleting a key that must be detached from its lease, in plain key deletions. */
const leasedKeyWeight = 7;

export class KeySpace {
  /** Increases by one with each command that changes a key, and skips to each new epoch. */
  revision = 1;
  /** The total size of the live keys and their current values. */
  dataBytes = 0;
  /** The part of {@link dataBytes} that is in large values. */
  largeDataBytes = 0;
  readonly changeCounts = { puts: 0, deletes: 0, leasedDeletes: 0 };
  readonly versions: Versions;
  readonly history: History;
  readonly times = new RevisionTimes();
  readonly types = new KeyTypes();
  readonly past: Past;
  /** Invariant: a key is attached to the lease that its newest version names, which exists. */
  readonly leases = new Leases();
  readonly creationOrders = new CreationOrders(this);
  compactedKeys = new CompactedKeys();
  /** Scratch buffer for the value of the current put. */
  private readonly scratch = new Scratch();
  /** The keys that have a readable version, including a tombstone. */
  readonly table: KeyTable;
  private readonly byBytes = (a: KeyNumber, b: KeyNumber): number => this.table.compare(a, b);
  /** The live keys. Overwriting a key does not change this set. */
  private order = newOrderedKeys(this.byBytes);
  /** The keys that were deleted after the compacted revision: their newest version is a tombstone. */
  private readonly deletedKeys = newOrderedKeys(this.byBytes);
  /** An upper bound on the revisions at which the keys in `deletedKeys` were deleted. */
  private deletedRevision = 0;
  /** Covers all readable versions. */
  private readonly hash = new StateHash();
  /** The key of the next version; reused for each version. */
  private readonly scratchKey = { number: noKey, checksum: 0 };
  private readonly views: Views;

  /** `hashSeed` affects only the placement of keys in the hash table. */
  constructor(hashSeed: number, storage: ValueStorage | null = null) {
    this.table = new KeyTable(hashSeed);
    this.versions = new Versions(storage && { storage, keys: this.table });
    this.history = new History(this.versions);
    this.views = new Views(this.table, this.versions);
    this.past = new Past(this, this.views);
  }

  /** The kept versions that the history has dropped. */
  get outlasting(): Readonly<Views["outlasting"]> {
    return this.views.outlasting;
  }

  get retained(): RetainedChanges {
    return this.views.retained;
  }

  get viewUsage(): Views["usage"] {
    const { viewCount, viewed } = this.views.usage;
    // An image still views the kept versions after it has written the keys.
    return { viewCount: Math.max(viewCount, this.past.kept.viewCount), viewed };
  }

  /** A new leader may write before it knows the feature level. Such writes must not inherit an old time or author. */
  onNewLeader(): void {
    this.times.record(this.revision + 1, null);
    this.versions.setAuthor(noAuthor);
  }

  /** Skips the revisions and lease ids up to `epoch`, which a predecessor of this group may have issued. */
  enterEpoch(epoch: number): void {
    this.skipTo(epoch);
    this.leases.skipTo(epoch);
  }

  /** Raises the revision without a change, unless it is higher already. */
  skipTo(revision: number): void {
    if (revision <= this.revision) return;
    this.times.beforeSkip(this.revision + 1);
    this.past.onSkip({ before: this.revision, after: revision });
    this.revision = revision;
  }

  /** The second in which a revision was written, if the history or the past of a prefix has it. */
  secondOf(revision: number): number | null {
    const isCompacted = revision <= this.history.compactedRevision;
    return this.times.secondOf(revision) ?? (isCompacted ? this.past.kept.secondOf(revision) : null);
  }

  /** How many keys exist. */
  get size(): number {
    return this.order.size;
  }

  /** The live version of the key `bytes[start, end)`, or `noRow` if the key does not exist. */
  find(bytes: Uint8Array, start = 0, end = bytes.length): Row {
    const row = this.table.newest(this.table.find(bytes, start, end));
    return this.versions.isTombstone(row) ? noRow : row;
  }

  /** Looks up the keys of `batch`, which point into `bytes`, and stores each live version or `noRow` in the batch. */
  findAll(bytes: Uint8Array, batch: KeyBatch): void {
    const { table, versions } = this;
    table.findAll(bytes, batch);
    const { found, seen, count } = batch;
    versions.prefetch({ rows: found, seen, count });
    for (let i = 0; i < count; i++) if (versions.isTombstone(found[i] ?? noRow)) found[i] = noRow;
  }

  aliasOf(lease: number): bigint {
    return this.leases.aliases.of(lease);
  }

  /** The state of a version for a get, valid until the next call; null for `noRow`. */
  show(row: Row): StoredState | null {
    return row === noRow ? null : this.versions.show(row, "get");
  }

  /** The value of a put, valid until the next call. A large value stays a view, which tells where it is in the payload. */
  putValue(put: CommandCursor): Uint8Array {
    return put.restLength < this.versions.largeBytesMin ? put.valueIn(this.scratch) : put.valueView();
  }

  /** The key as it was at `revision`, which must not be below the compacted one. */
  findAt(bytes: Uint8Array, revision: number): Row {
    return this.at(this.table.find(bytes), revision);
  }

  /** The key's newest version or tombstone; `noRow` if no readable revision has the key. */
  newest(bytes: Uint8Array): Row {
    return this.table.newest(this.table.find(bytes));
  }

  /** Puts a key that does not exist. */
  create(bytes: Uint8Array, put: PutState): void {
    const key = this.table.findOrAdd(bytes);
    const tombstone = this.table.newest(key);
    if (tombstone !== noRow) this.deletedKeys.delete(key);
    const row = this.versions.put(this.withChecksum(key), tombstone, put);
    this.order.add(key);
    if (put.lease !== 0) this.leases.attach(put.lease, keyText(bytes));
    this.dataBytes += bytes.length + put.value.length;
    this.changeCounts.puts++;
    this.addChange(key, row, 0);
  }

  /** Puts a key that exists: `previous` is what {@link find} returned. */
  overwrite(previous: Row, put: PutState): void {
    this.views.keep(previous);
    const { versions } = this;
    const key = versions.rows.key(previous);
    const row = versions.put(this.withChecksum(key), previous, put);
    if (put.lease !== versions.rows.lease(previous)) this.moveLease(previous, row);
    this.dataBytes += put.value.length - versions.rows.length(previous);
    this.changeCounts.puts++;
    this.addChange(key, row, versions.bytes(previous));
  }

  /** Deletes a key that exists: `previous` is what {@link find} returned. */
  delete(previous: Row, revision: number): void {
    const key = this.versions.rows.key(previous);
    this.order.delete(key);
    this.deletedKeys.add(key);
    this.putTombstone(previous, { revision, detachedLease: 0 });
  }

  /**
   * Deletes live keys. `victims` holds their newest versions, in key order. The keys are already detached from the lease
   * `detachedLease`. Returns the cost, in deletions of keys without a lease.
   */
  deleteAll(victims: readonly Row[], at: { readonly revision: number; readonly detachedLease: number }): number {
    const { rows } = this.versions;
    const keys = victims.map((row) => rows.key(row));
    this.order.deleteAll(keys);
    this.deletedKeys.addAll(keys);
    let leased = 0;
    for (const row of victims) {
      if (rows.lease(row) !== at.detachedLease && rows.lease(row) !== 0) leased++;
      this.putTombstone(row, at);
    }
    return victims.length + leased * leasedKeyWeight;
  }

  /** Replaces `previous` with a tombstone. */
  private putTombstone(
    previous: Row,
    { revision, detachedLease }: { readonly revision: number; readonly detachedLease: number },
  ): void {
    this.views.keep(previous);
    const { versions } = this;
    const { rows } = versions;
    const key = rows.key(previous);
    const lease = rows.lease(previous);
    if (lease !== detachedLease && lease !== 0) this.leases.detach(lease, keyText(this.table.bytes(key)));
    const tombstone = versions.putTombstone(this.withChecksum(key), previous, revision);
    this.deletedRevision = revision;
    this.dataBytes -= this.table.length(key) + rows.length(previous);
    this.changeCounts.deletes++;
    if (lease !== 0) this.changeCounts.leasedDeletes++;
    this.addChange(key, tombstone, versions.bytes(previous) + versions.bytes(tombstone));
  }

  private moveLease(previous: Row, next: Row): void {
    const { rows } = this.versions;
    const key = keyText(this.table.bytes(rows.key(next)));
    if (rows.lease(next) !== 0) this.leases.attach(rows.lease(next), key);
    if (rows.lease(previous) !== 0) this.leases.detach(rows.lease(previous), key);
  }

  private withChecksum(key: KeyNumber): ChecksummedKey {
    const { scratchKey } = this;
    scratchKey.number = key;
    scratchKey.checksum = this.table.checksum(key);
    return scratchKey;
  }

  /** `bytes` is the size of the versions that compacting the change will free. */
  private addChange(key: KeyNumber, change: Row, bytes: number): void {
    const { versions } = this;
    this.table.setNewest(key, change);
    this.hash.add(versions.lastHash);
    this.largeDataBytes += versions.largeBytes(change) - versions.largeBytes(versions.rows.previous(change));
    this.history.add(change, bytes);
  }

  /**
   * Drops everything that is visible only below `revision`, which is capped at the current revision. The compacted
   * revision never decreases.
   */
  *compact(revision: number, budget: WorkBudget, { retain = false } = {}): SlicedWork {
    // A watcher that has seen a skipped revision must not continue from it. Format (0.7.0): its own skips have no such rule.
    const gapEnd = gapAround(this, revision)?.after ?? 0;
    const target = epochOf(gapEnd) > 0 ? gapEnd : Math.min(revision, this.revision);
    if (target <= this.history.compactedRevision) return;
    yield* runWithinBudget(this.retained.beforeCompaction(this.history, target), budget);
    this.history.compactTo(target);
    this.compactedKeys = new CompactedKeys();
    yield* inSteps((keysMax) => this.dropChanges(keysMax, retain), budget);
    this.retained.afterCompaction();
    yield* inSteps((keysMax) => this.leases.aliases.compact(target, keysMax), budget);
    yield* inSteps((keysMax) => this.times.compact(target, keysMax), budget);
    yield* this.types.compact({ oldestOf: this.past.oldestRevisionOf, compactedRevision: target }, budget);
    while (this.versions.defragment()) yield;
  }

  /**
   * Drops what has outlasted compaction, up to `revision` or the compacted revision, whichever is lower: the past of deployed
   * prefixes, and the types of deleted keys.
   */
  *erase(revision: number, budget: WorkBudget): SlicedWork {
    yield* this.past.erase(Math.min(revision, this.history.compactedRevision), budget);
    yield* this.types.dropUnused((name) => {
      const key = this.table.find(keyBytes(name));
      return this.table.newest(key) !== noRow || this.past.kept.of(key).length > 0;
    }, budget);
    while (this.versions.defragment()) yield;
  }

  /** Drops changes that are compacted, at most `limit`. Returns how many. */
  private dropChanges(limit: number, retain: boolean): number {
    const { versions, table, retained } = this;
    const { rows } = versions;
    const aliasOf = (lease: number): bigint => this.aliasOf(lease);
    const tombstones: Row[] = [];
    const dropped = this.history.drop(limit, (change) => {
      if (retain && rows.modRevision(change) === this.history.compactedRevision)
        this.compactedKeys.add(table.bytes(rows.key(change)));
      retained.onCompacted(change, aliasOf);
      const previous = rows.previous(change);
      if (previous !== noRow) {
        this.views.keepReplaced(change, previous);
        this.discard(previous);
        rows.setPrevious(change, noRow);
      }
      if (versions.isTombstone(change) && table.newest(rows.key(change)) === change) tombstones.push(change);
    });
    this.discardKeys(tombstones);
    return dropped;
  }

  private discard(row: Row): void {
    this.hash.subtract(this.versions.read(row));
    this.history.release(row);
    this.views.discard(row);
  }

  /** Removes keys that have no readable version left. `tombstones` holds their compacted newest versions. */
  private discardKeys(tombstones: readonly Row[]): void {
    const { rows } = this.versions;
    const keys = tombstones.map((row) => rows.key(row));
    this.deletedKeys.deleteAll(keys);
    for (const tombstone of tombstones) {
      const key = rows.key(tombstone);
      this.discard(tombstone);
      this.table.setNewest(key, noRow);
      this.views.discardKey(key);
    }
  }

  /** Visits the keys of `range` in byte order until `visit` returns false. `visit` must not modify the store. */
  scan(range: KeyRange, visit: (key: KeyNumber, row: Row) => boolean): void {
    this.order.scan(this.bounds(range), (key) => visit(key, this.table.newest(key)));
  }

  /** How many keys `range` has, in logarithmic time. */
  count(range: KeyRange): number {
    return this.order.count(this.bounds(range));
  }

  /** The newest versions of the first keys of `range`, in order. */
  firstRows(range: KeyRange, limit: number): readonly Row[] {
    // etcd's transactions read single keys as ranges, and a search of the tree costs many comparisons of keys.
    if (isSingleKey(range)) return [this.find(range.start)].filter((row) => row !== noRow);
    const found: Row[] = [];
    this.scan(range, (_, row) => {
      found.push(row);
      return found.length < limit;
    });
    return found;
  }

  /**
   * Like {@link scan}, but at `revision`, which must not be compacted. Keys that did not exist at that revision may be
   * visited too, with `noRow`.
   */
  scanAt(revision: number, range: KeyRange, visit: (key: KeyNumber, row: Row) => boolean): void {
    const bounds = this.bounds(range);
    const visitKey = (key: KeyNumber): boolean => visit(key, this.at(key, revision));
    // Without a delete since then, no deleted key existed at `revision`; and there may be millions of them.
    if (this.deletedKeys.size === 0 || revision >= this.deletedRevision) this.order.scan(bounds, visitKey);
    else scanUnion(this.byBytes, [this.order, this.deletedKeys], bounds, visitKey);
  }

  /**
   * Counts the keys of `range` at a readable revision: the current count, corrected by the changes since then. Returns
   * null if there are more than `changesMax` such changes, or if a scan of the range is cheaper.
   */
  countAt(revision: number, range: KeyRange, changesMax: number, budget: WorkBudget): number | null {
    const { history, table, versions } = this;
    const bounds = this.bounds(range);
    let count = this.order.count(bounds);
    const first = history.firstFrom(revision + 1);
    if (history.length - first > Math.min(changesMax, count + this.deletedKeys.count(bounds))) return null;
    budget.spend(history.length - first);
    for (let offset = first; offset < history.length; offset++) {
      const change = history.at(offset);
      const isDelete = versions.isTombstone(change);
      if (isDelete === versions.isTombstone(versions.rows.previous(change))) continue; // an overwrite
      const key = versions.rows.key(change);
      if (table.compare(key, bounds.start) >= 0 && (bounds.end === null || table.compare(key, bounds.end) < 0))
        count += isDelete ? 1 : -1;
    }
    return count;
  }

  /** See `ReadableKeys.changesIn`. `revision` must be above the compacted one. */
  changesIn(range: KeyRange, revision: number, stepsMax: number, budget: WorkBudget): Row[] | null {
    const { rows } = this.versions;
    const found = this.newestIn(range, revision, stepsMax, budget);
    if (found === null) return null;
    for (let at = 0; at < found.length && found.length <= stepsMax; at++) {
      const previous = rows.previous(found[at] ?? noRow);
      if (rows.modRevision(previous) >= revision) found.push(previous);
    }
    budget.spend(found.length);
    return found.length > stepsMax ? null : found;
  }

  /** See `ReadableKeys.newestIn`. `revision` must be above the compacted one. */
  newestIn(range: KeyRange, revision: number, keysMax: number, budget: WorkBudget): Row[] | null {
    const found: Row[] = [];
    const visit = (key: KeyNumber): boolean => {
      const row = this.table.newest(key);
      if (this.versions.rows.modRevision(row) >= revision) found.push(row);
      return true;
    };
    if (isSingleKey(range)) visit(this.table.find(range.start));
    else {
      const bounds = this.bounds(range);
      const sets = revision > this.deletedRevision ? [this.order] : [this.order, this.deletedKeys];
      const count = sets.reduce((sum, keys) => sum + keys.count(bounds), 0);
      if (count > keysMax) return null;
      budget.spend(count);
      for (const keys of sets) keys.scan(bounds, visit);
    }
    return found;
  }

  private at(key: KeyNumber, revision: number): Row {
    const row = this.versions.at(this.table.newest(key), revision);
    return this.versions.isTombstone(row) ? noRow : row;
  }

  private bounds(range: KeyRange): { readonly start: KeyNumber; readonly end: KeyNumber | null } {
    this.table.setBounds(range);
    return { start: lowerBound, end: range.end === null ? null : upperBound };
  }

  /** A point-in-time view of all keys. It retains replaced versions until they are visited or it is closed. */
  view(): KeyView {
    return this.views.openKeys(this.order.clone(), this.revision);
  }

  /** An empty queue whose versions survive compaction. The caller closes it. */
  pinRows(): PinnedRows {
    return this.views.pinRows();
  }

  /** A point-in-time view of the history; see {@link view}. */
  historyView(): HistoryView {
    return this.views.openHistory(this.history.copy());
  }

  /** Adds a live key from an image; it must not be present yet. Call {@link restoreOrder} after the last key. */
  restoreKey(bytes: Uint8Array, metadata: VersionMetadata, value: Uint8Array | ValueReference): KeyNumber {
    const key = this.table.add(bytes);
    const row = this.versions.restored(this.withChecksum(key), metadata, value);
    this.table.setNewest(key, row);
    if (metadata.lease !== 0) this.leases.restoreKey(metadata.lease, keyText(bytes));
    this.dataBytes += bytes.length + value.length;
    this.largeDataBytes += this.versions.largeBytes(row);
    this.hash.add(this.versions.lastHash);
    return key;
  }

  /** Whether `bytes` come after `key` in the order of bytes. */
  isAfter(bytes: Uint8Array, key: KeyNumber): boolean {
    this.table.setBounds({ start: bytes, end: null });
    return this.table.compare(lowerBound, key) > 0;
  }

  /** Builds the ordered set from the restored keys, which must be sorted. */
  restoreOrder(sorted: KeyNumber[]): void {
    assert(
      this.order.size === 0 && sorted.length === this.table.size,
      "order of keys restored twice, or without some keys",
    );
    this.order = orderedKeysOf(this.byBytes, sorted);
  }

  /** Adds a tombstone as the newest version of a key that is not live in the image. */
  restoreTombstone(bytes: Uint8Array, revision: number, attribution: Attribution): Row {
    const key = this.table.add(bytes);
    const metadata = { createRevision: 0, modRevision: revision, version: 0, lease: 0, attribution };
    const tombstone = this.versions.restored(this.withChecksum(key), metadata, noBytes);
    this.deletedRevision = Math.max(this.deletedRevision, revision);
    this.table.setNewest(key, tombstone);
    this.deletedKeys.add(key);
    this.hash.add(this.versions.lastHash);
    return tombstone;
  }

  /** Adds the version that `change` replaced, from an image. */
  restoreReplaced(change: Row, metadata: VersionMetadata, value: Uint8Array | ValueReference): Row {
    const { rows } = this.versions;
    const replaced = this.versions.restored(this.withChecksum(rows.key(change)), metadata, value);
    rows.setPrevious(change, replaced);
    this.hash.add(this.versions.lastHash);
    return replaced;
  }

  /** Hands over a version of an image that is kept, but not in the history. */
  discardRestored(row: Row): void {
    this.views.discard(row);
  }

  /** Counts a version of an image that is only verified. */
  restoreHash(version: RecordHash): void {
    this.hash.add(version);
  }

  /** Covers all readable versions, the current revision and the compacted revision. */
  stateHash(): StateHash {
    return this.hash.with([this.revision, this.history.compactedRevision]);
  }

  /** Recomputes {@link stateHash} from the keys and the values in memory. Slow; for verification. */
  recomputeStateHash(): StateHash {
    const { versions, table } = this;
    const { rows } = versions;
    const hash = new StateHash();
    for (const key of table.all()) {
      const checksum = crc32(table.bytes(key));
      for (let row = table.newest(key); row !== noRow; row = rows.previous(row)) {
        const valueChecksum = versions.absentChecksum(row) ?? crc32(versions.value(row));
        hash.add(recordHash(checksum ^ crc32(versions.attributionOf(row).bytes), versions.show(row), valueChecksum));
      }
    }
    return hash.with([this.revision, this.history.compactedRevision]);
  }
}
