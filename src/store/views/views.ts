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

/** Estimates for a version with its key and a small value, and for its entries in the maps of a view. */
const versionBytes = 250;
const referenceBytes = 80;

export class Views {
  readonly retained: RetainedChanges;
  private keyViews: readonly KeyView[] = [];
  private historyViews: readonly HistoryView[] = [];
  private pins: readonly PinnedRows[] = [];
  /** Versions that only views need. */
  private readonly forgotten = new Set<Row>();
  /** Keys that only views need. */
  private readonly deferredKeys = new Set<KeyNumber>();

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

  /** `viewed` is in bytes. Each view has its own references to the versions that it keeps. */
  get usage(): { readonly viewCount: number; readonly viewed: number } {
    const viewCount = this.keyViews.length;
    return { viewCount, viewed: this.forgotten.size * (versionBytes + viewCount * referenceBytes) };
  }

  private get areOpen(): boolean {
    return this.keyViews.length + this.historyViews.length > 0;
  }

  /** Opens a view of the keys in `order` at the current `revision`. `order` must not change afterwards. */
  openKeys(order: OrderedKeys<KeyNumber>, revision: number): KeyView {
    const view = new KeyView({ order, revision }, this.ports);
    this.keyViews = [...this.keyViews, view];
    return view;
  }

  /** Opens a view of `changes`, oldest first, and takes ownership of the array. */
  openHistory(changes: Int32Array): HistoryView {
    const view = new HistoryView(changes, this.ports);
    this.historyViews = [...this.historyViews, view];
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

  /** Removes `key`, which has no versions left, as soon as no view is open. */
  discardKey(key: KeyNumber): void {
    if (!this.retained.takeKey(key)) this.discardUnretainedKey(key);
  }

  private discardUnretainedKey(key: KeyNumber): void {
    if (this.areOpen) this.deferredKeys.add(key);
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
    if (this.areOpen) return;
    for (const key of this.deferredKeys) this.deleteKey(key);
    this.deferredKeys.clear();
  }
}
