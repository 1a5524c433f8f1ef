/**
 * The open views of a key space. Each is notified of a change before it is made. A version that only views need is
 * freed as soon as they have visited it, because a large view stays open for seconds, during which most keys may be
 * overwritten.
 */
import { HistoryView } from "./history_view.ts";
import { type KeyNumber, type KeyTable, noRow, type OrderedKeys, type Row, type Versions } from "../memory/mod.ts";
import { KeyView } from "./key_view.ts";
import { PinnedRows } from "./pinned_rows.ts";
import type { ViewPorts } from "./view_ports.ts";
import { RetainedChanges } from "./retained_changes.ts";

/** Estimates for a version with its key and a small value, and for one entry in the maps of a view. */
const versionBytes = 250;
const referenceBytes = 64;
/** The same for a key without versions. */
const keyBytes = 100;

export class Views {
  readonly retained: RetainedChanges;
  private keyViews: readonly KeyView[] = [];
  private historyViews: readonly HistoryView[] = [];
  private pins: readonly PinnedRows[] = [];
  /** Versions that only views need. */
  private readonly forgotten = new Set<Row>();
  /** Keys that only views need, each with the number of the newest view that may have it. */
  private readonly deferredKeys = new Map<KeyNumber, number>();
  /** Views are numbered as they are opened. The oldest comes first. */
  private readonly numbers = new Map<object, number>();
  private newestNumber = 0;

  private readonly ports: ViewPorts;

  constructor(
    private readonly table: KeyTable,
    private readonly versions: Versions,
  ) {
    this.retained = new RetainedChanges(table, versions, {
      row: (row) => this.discardUnretained(row),
      key: (key) => this.discardUnretainedKey(key),
    });
    this.ports = {
      table,
      versions,
      onVisited: (row) => this.releaseIfUnused(row),
      onClose: (view) => this.onClose(view),
    };
  }

  /** `viewed` is in bytes. Each view has its own references to replaced versions, even to those that the history has. */
  get usage(): { readonly viewCount: number; readonly viewed: number } {
    const references = [...this.keyViews, ...this.historyViews].reduce((sum, view) => sum + view.referenceCount, 0);
    const keysAlone = Math.max(0, this.deferredKeys.size - this.forgotten.size);
    return {
      viewCount: this.keyViews.length,
      viewed: this.forgotten.size * versionBytes + references * referenceBytes + keysAlone * keyBytes,
    };
  }

  /** Opens a view of the keys in `order` at the current `revision`. `order` must not change afterwards. */
  openKeys(order: OrderedKeys<KeyNumber>, revision: number): KeyView {
    const view = new KeyView({ order, revision }, this.ports);
    this.keyViews = [...this.keyViews, view];
    this.numbers.set(view, ++this.newestNumber);
    return view;
  }

  /** Opens a view of `changes`, oldest first, and takes ownership of the array. */
  openHistory(changes: Int32Array): HistoryView {
    const view = new HistoryView(changes, this.ports);
    this.historyViews = [...this.historyViews, view];
    this.numbers.set(view, ++this.newestNumber);
    return view;
  }

  pinRows(): PinnedRows {
    const pin = new PinnedRows(this.ports, () => {
      this.pins = this.pins.filter((other) => other !== pin);
      for (const row of pin.deferredRows.splice(0)) this.drop(row);
      for (const key of pin.deferredKeys.splice(0)) this.discardUnretainedKey(key);
    });
    this.pins = [...this.pins, pin];
    return pin;
  }

  /** To be called before the newest version of a key is replaced or removed. */
  keep(row: Row): void {
    for (const view of this.keyViews) view.keep(row);
  }

  /** To be called before `previous` is unlinked from `change`, which replaced it. */
  keepReplaced(change: Row, previous: Row): void {
    for (const view of this.historyViews) view.keep(change, previous);
  }

  /** Frees `row` as soon as no view needs it. */
  discard(row: Row): void {
    if (!this.retained.takeRow(row)) this.discardUnretained(row);
  }

  private discardUnretained(row: Row): void {
    if (this.isNeeded(row)) this.forgotten.add(row);
    else this.drop(row);
  }

  /** Removes `key`, which has no versions left, as soon as the views that are open now have closed. */
  discardKey(key: KeyNumber): void {
    if (!this.retained.takeKey(key)) this.discardUnretainedKey(key);
  }

  private discardUnretainedKey(key: KeyNumber): void {
    if (this.numbers.size > 0) this.deferredKeys.set(key, this.newestNumber);
    else this.deleteKey(key);
  }

  private drop(row: Row): void {
    for (const pin of this.pins)
      if (pin.find(this.versions.rows.key(row)) === row) return void pin.deferredRows.push(row);
    this.versions.drop(row);
  }

  /** While its deletion was deferred, a key may have been written again, and even deleted again. */
  private deleteKey(key: KeyNumber): void {
    if (!this.table.has(key) || this.table.newest(key) !== noRow || this.retained.holdsKey(key)) return;
    for (const pin of this.pins) if (pin.find(key) !== noRow) return void pin.deferredKeys.push(key);
    this.table.delete(key);
  }

  private isNeeded(row: Row): boolean {
    for (const view of this.keyViews) if (view.holds(row)) return true;
    for (const view of this.historyViews) if (view.holds(row)) return true;
    return false;
  }

  /** Called when a view no longer needs `row`. */
  private releaseIfUnused(row: Row): void {
    if (!this.forgotten.has(row) || this.isNeeded(row)) return;
    this.forgotten.delete(row);
    this.drop(row);
  }

  /** A view may be closed before it has visited everything. */
  private onClose(closed: object): void {
    this.keyViews = this.keyViews.filter((view) => view !== closed);
    this.historyViews = this.historyViews.filter((view) => view !== closed);
    for (const row of this.forgotten) this.releaseIfUnused(row);
    this.numbers.delete(closed);
    const [oldestNumber = Infinity] = this.numbers.values();
    for (const [key, number] of this.deferredKeys) {
      if (number >= oldestNumber) continue;
      this.deferredKeys.delete(key);
      this.deleteKey(key);
    }
  }
}
