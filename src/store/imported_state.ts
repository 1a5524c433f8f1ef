/** Fills an empty store with the history of another MVCC store, keeping its revisions and lease IDs. */
import type { Rules } from "../auth/rules.ts";
import { CorruptError } from "../lib/errors.ts";
import { type KeyState, keyText, leaseTtlMsMin, featureLevels, storedLeaseId, type RecordChange } from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import { type KeyNumber, noRow } from "./memory/mod.ts";
import type { StoreState } from "./store_state.ts";
import { assert } from "../lib/assert.ts";

export interface ImportedVersion extends Omit<KeyState, "lease"> {
  readonly key: Uint8Array;
  /** 0: none. */
  readonly lease: bigint;
  readonly isDelete: boolean;
}

export interface ImportedLease {
  readonly id: bigint;
  readonly ttlMs: number;
  readonly remainingMs: number;
}

export interface ImportedState {
  readonly compactedRevision: number;
  /** All versions in revision order. Read several times, so that no list of values is held. */
  readonly versions: () => Iterable<ImportedVersion>;
  readonly leases: readonly ImportedLease[];
  readonly rules: Rules;
  readonly records?: readonly RecordChange[];
}

interface SourceAnalysis {
  readonly compactedRevision: number;
  /** Leases that versions refer to, but that have ended. */
  readonly endedLeases: ReadonlySet<bigint>;
  /** The revisions of current keys whose lease has ended. Such keys never expire in the source either. */
  readonly orphans: ReadonlyMap<string, number>;
}

type LeaseResolver = (version: ImportedVersion) => number;

/** Throws {@link CorruptError} if the source is inconsistent. */
export function importState(state: StoreState, source: ImportedState): void {
  const { keys } = state;
  const { compactedRevision, endedLeases, orphans } = analyzeSource(source);
  const leaseOf: LeaseResolver = ({ key, modRevision, lease }) =>
    lease === 0n || orphans.get(keyText(key)) === modRevision ? 0 : storedLeaseId(lease).id;
  keys.revision = compactedRevision;
  keys.history.restore({ compactedRevision, changes: [], tombstones: [] });
  importCompacted(keys, source, leaseOf);
  // Ended leases exist during the replay, because a key can only be attached to an existing lease.
  const ended = Array.from(endedLeases, (id) => ({ id, ttlMs: leaseTtlMsMin, remainingMs: 0 }));
  importLeases(keys, [...source.leases, ...ended]);
  for (const version of source.versions()) if (version.modRevision > compactedRevision) replay(keys, version, leaseOf);
  for (const { id } of Array.from(endedLeases, storedLeaseId)) {
    keys.leases.end(id);
    keys.leases.aliases.onEnded(id, keys.revision);
  }
  state.rules = source.rules;
  const records = source.records?.length ? state.records.after(source.records) : state.records;
  assert(typeof records !== "string", "the records of an import do not fit");
  state.records = records;
  state.level = featureLevels.etcd;
}

function analyzeSource(source: ImportedState): SourceAnalysis {
  const leases = new Set([0n, ...source.leases.map(({ id }) => id)]);
  const endedLeases = new Set<bigint>();
  const orphans = new Map<string, number>();
  const changed = new Set<string>();
  let { compactedRevision } = source;
  let revision = 0;
  for (const { key, modRevision, lease, isDelete } of source.versions()) {
    if (modRevision < revision) throw new CorruptError("the revisions are not in order");
    if (modRevision > revision) changed.clear();
    revision = modRevision;
    const name = keyText(key);
    // The history cannot hold two changes of one key in one revision, so it starts after that revision.
    if (changed.has(name)) compactedRevision = Math.max(compactedRevision, revision);
    changed.add(name);
    orphans.delete(name);
    if (isDelete || leases.has(lease)) continue;
    endedLeases.add(lease);
    orphans.set(name, revision);
  }
  return { compactedRevision, endedLeases, orphans };
}

/** Imports the keys as of the compacted revision. An unfinished compaction leaves several versions of a key. */
function importCompacted(keys: KeySpace, source: ImportedState, leaseOf: LeaseResolver): void {
  const forEachCompacted = (visit: (version: ImportedVersion, position: number) => void): void => {
    let position = 0;
    for (const version of source.versions()) if (version.modRevision <= keys.revision) visit(version, position++);
  };
  const newest = new Map<string, number>();
  forEachCompacted(({ key }, position) => newest.set(keyText(key), position));
  const restored: KeyNumber[] = [];
  forEachCompacted((version, position) => {
    const { key, value, modRevision, isDelete } = version;
    if (newest.get(keyText(key)) !== position) return;
    if (modRevision === keys.revision) keys.compactedKeys.add(key);
    if (!isDelete) restored.push(keys.restoreKey(key, { ...version, lease: leaseOf(version) }, value));
    keys.versions.large?.trim();
  });
  keys.restoreOrder(restored.sort((a, b) => keys.table.compare(a, b)));
}

function importLeases({ leases }: KeySpace, imported: readonly ImportedLease[]): void {
  for (const [position, lease] of imported.entries()) {
    const { id, alias } = storedLeaseId(lease.id);
    if (!leases.restore({ ...lease, id, renewal: position + 1, granted: position + 1, bound: false, restarts: true }))
      throw new CorruptError(`lease ${lease.id.toString(16)} is invalid or conflicts with another lease`);
    if (alias !== 0n) leases.aliases.set({ id, alias, isUsed: true, endRevision: 0 });
  }
  leases.restoreCount(imported.length);
}

function replay(keys: KeySpace, version: ImportedVersion, leaseOf: LeaseResolver): void {
  const { key, value, modRevision: revision, isDelete } = version;
  const previous = keys.find(key);
  const previousVersion = keys.show(previous)?.version ?? 0;
  if (isDelete ? previous === noRow : version.version !== previousVersion + 1)
    throw new CorruptError(`the history of a key has a gap before revision ${revision}`);
  keys.revision = revision;
  if (isDelete) keys.delete(previous, revision);
  else if (previous === noRow) keys.create(key, { value, revision, lease: leaseOf(version) });
  else keys.overwrite(previous, { value, revision, lease: leaseOf(version) });
  keys.versions.large?.trim();
}
