/** The keys and their history as of before one or more entries. Newer changes are hidden. */
import type { KeyRange } from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import type { ReadableChanges, ReadableKeys, KeyVisitor } from "./readable_keys.ts";
import type { Row } from "./memory/mod.ts";
import type { WorkBudget } from "./work.ts";

export class PriorKeys implements ReadableKeys {
  readonly revision: number;
  readonly history: ReadableChanges;

  /** `revision` and `compactedRevision` are the values from before the entry. */
  constructor(
    private readonly keys: KeySpace,
    { revision, compactedRevision }: { readonly revision: number; readonly compactedRevision: number },
  ) {
    const { history } = keys;
    this.revision = revision;
    this.history = {
      compactedRevision,
      get length() {
        return history.firstFrom(revision + 1);
      },
      at: (offset) => history.at(offset),
      firstFrom: (from) => history.firstFrom(Math.min(from, revision + 1)),
    };
  }

  get table(): KeySpace["table"] {
    return this.keys.table;
  }

  get creationOrders(): KeySpace["creationOrders"] {
    return this.keys.creationOrders;
  }

  get past(): KeySpace["past"] {
    return this.keys.past;
  }

  get retained(): KeySpace["retained"] {
    return this.keys.retained;
  }

  get versions(): KeySpace["versions"] {
    return this.keys.versions;
  }

  /**
   * Whether a query at `revision` can be served. It cannot while the entry is compacting that revision, which is then
   * partly dropped. A revision that was compacted earlier gets the usual "compacted" response.
   */
  hasRevision(revision: number): boolean {
    const { compactedRevision } = this.keys.history;
    return revision >= compactedRevision || revision < this.history.compactedRevision;
  }

  /** Whether the entry has compacted nothing so far. */
  get isUncompacted(): boolean {
    return this.keys.history.compactedRevision === this.history.compactedRevision;
  }

  get compactedKeys(): ReadableKeys["compactedKeys"] {
    return this.isUncompacted ? this.keys.compactedKeys : { keys: [] };
  }

  aliasOf(lease: number): bigint {
    return this.keys.aliasOf(lease);
  }

  show(row: Row): ReturnType<KeySpace["show"]> {
    return this.keys.show(row);
  }

  find(bytes: Uint8Array): Row {
    return this.keys.findAt(bytes, this.revision);
  }

  findAt(bytes: Uint8Array, revision: number): Row {
    return this.keys.findAt(bytes, revision);
  }

  newest(bytes: Uint8Array): Row {
    return this.versions.at(this.keys.newest(bytes), this.revision);
  }

  scan(range: KeyRange, visit: KeyVisitor): void {
    this.keys.scanAt(this.revision, range, visit);
  }

  changesIn(range: KeyRange, revision: number, stepsMax: number, budget: WorkBudget): Row[] | null {
    const rows = this.keys.changesIn(range, revision, stepsMax, budget);
    return rows?.filter((row) => this.versions.rows.modRevision(row) <= this.revision) ?? null;
  }

  newestIn(range: KeyRange, revision: number, keysMax: number, budget: WorkBudget): Row[] | null {
    return this.keys.newestIn(range, revision, keysMax, budget);
  }

  countAt(revision: number, range: KeyRange, changesMax: number, budget: WorkBudget): number | null {
    return this.keys.countAt(revision, range, changesMax, budget);
  }

  scanAt(revision: number, range: KeyRange, visit: KeyVisitor): void {
    this.keys.scanAt(revision, range, visit);
  }
}
