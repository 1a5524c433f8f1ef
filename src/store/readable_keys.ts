/** The read interface of a key space, either current or as of before the entry that is being applied. */
import type { KeyRange } from "../wire/mod.ts";
import type { CreationOrders } from "./creation_order.ts";
import type { KeyNumber, KeyTable, Row, Versions } from "./memory/mod.ts";
import type { Past } from "./past/mod.ts";
import type { WorkBudget } from "./work.ts";
import type { RetainedChanges } from "./views/mod.ts";

/** Returns whether to continue. `row` is `noRow` for a key that does not exist at the revision being read. */
export type KeyVisitor = (key: KeyNumber, row: Row) => boolean;

/** The changes that can be read, the oldest first. */
export interface ReadableChanges {
  /** The oldest revision that can be read. */
  readonly compactedRevision: number;
  readonly length: number;
  at(offset: number): Row;
  /** The offset of the first change at or after `revision`, or the length if there is none. */
  firstFrom(revision: number): number;
}

export interface ReadableKeys {
  /** The newest readable revision. */
  readonly revision: number;
  readonly history: ReadableChanges;
  readonly table: KeyTable;
  readonly versions: Versions;
  /** The keys that the compacted revision changed; empty if they were not retained. */
  readonly compactedKeys: { readonly keys: readonly string[] };
  readonly retained: Pick<RetainedChanges, "find">;
  readonly past: Past;
  readonly creationOrders: CreationOrders;
  /** The 64-bit etcd ID of a lease, or 0. */
  aliasOf(lease: number): bigint;
  /** The state of a version, valid until the next call; null for `noRow`. */
  show(row: Row): ReturnType<Versions["show"]> | null;
  /** The key's version at {@link revision}, or `noRow` if the key does not exist. */
  find(bytes: Uint8Array): Row;
  /** Like {@link find} at another revision, which must not be compacted. */
  findAt(bytes: Uint8Array, revision: number): Row;
  /** The newest version of the key, or its tombstone. */
  newest(bytes: Uint8Array): Row;
  /** Visits the keys of `range` in byte order until `visit` returns false. `visit` must not modify the store. */
  scan(range: KeyRange, visit: KeyVisitor): void;
  scanAt(revision: number, range: KeyRange, visit: KeyVisitor): void;
  /** The changes of `range` from `revision` on, in any order. Null if finding them by key takes over `stepsMax` steps. */
  changesIn(range: KeyRange, revision: number, stepsMax: number, budget: WorkBudget): Row[] | null;
  /**
   * The newest version or tombstone of each key of `range` that changed from `revision` on, in any order. It may be
   * newer than {@link revision}. Null if the range has more than `keysMax` keys.
   */
  newestIn(range: KeyRange, revision: number, keysMax: number, budget: WorkBudget): Row[] | null;
  /** Counts without a scan, from at most `changesMax` changes since `revision`. Null if the range must be scanned. */
  countAt(revision: number, range: KeyRange, changesMax: number, budget: WorkBudget): number | null;
}
