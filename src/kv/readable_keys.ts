/** What queries read of a key space, be it as it is or as it was before the entry that is being applied. */
import type { KeyRange } from "../wire/mod.ts";
import type { KeyNumber, KeyTable, Row, Versions } from "./memory/mod.ts";

/** Returns whether the next key is wanted, too. `row` is none for a key that does not exist at the revision that is read. */
export type VisitKey = (key: KeyNumber, row: Row) => boolean;

/** The changes that can be read, the oldest first. */
export interface ReadableChanges {
  /** The oldest revision that can be read. */
  readonly compactedRevision: number;
  readonly length: number;
  at(offset: number): Row;
  /** Where the changes begin whose revision is not below `revision`; the length, if there is none. */
  firstFrom(revision: number): number;
}

export interface ReadableKeys {
  /** The newest that can be read. */
  readonly revision: number;
  readonly history: ReadableChanges;
  readonly table: KeyTable;
  readonly versions: Versions;
  /** The keys that the compacted revision changed; empty if they were not retained. */
  readonly compactedKeys: { readonly keys: readonly string[] };
  /** The 64-bit etcd ID of a lease, or 0. */
  aliasOf(lease: number): bigint;
  /** The state of a version, good only until the next call; null for none. */
  show(row: Row): ReturnType<Versions["show"]> | null;
  /** The key as it is at {@link revision}; none, if it does not exist. */
  find(bytes: Uint8Array): Row;
  /** The same at another revision, which must not be below the compacted one. */
  findAt(bytes: Uint8Array, revision: number): Row;
  /** The newest version of the key, or its tombstone. */
  newest(bytes: Uint8Array): Row;
  /** Visits the keys of `range` in the order of their bytes until `visit` returns false. It must not change anything. */
  scan(range: KeyRange, visit: VisitKey): void;
  scanAt(revision: number, range: KeyRange, visit: VisitKey): void;
  /** Counts without a scan, from at most `changesMax` changes since `revision`. Null if the range must be scanned. */
  countAt(revision: number, range: KeyRange, changesMax: number): number | null;
}
