/**
 * The open views of a key space. Each is notified of a change before it is made. A version that only views need is
 * freed as soon as they have visited it, because a large view stays open for seconds, during which most keys may be
 * overwritten.
 */
import { assert } from "../../lib/assert.ts";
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
  /** The size of the versions that only a {@link hold} keeps, and the part of it that is in large values. */
  readonly outlasting = { bytes: 0, largeBytes: 0 };
  /** How often each version and each key is held. */
  private readonly heldRows = new Map<Row, number>();
  private readonly heldKeys = new Map<KeyNumber, number>();
  private readonly outlastingRows = new Set<Row>();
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

  /** Keeps a key, and a version of it unless that is `noRow`, until {@link release}, even if they are discarded. */
  hold(key: KeyNumber, row: Row): void {
    this.heldKeys.set(key, (this.heldKeys.get(key) ?? 0) + 1);
    if (row !== noRow) this.heldRows.set(row, (this.heldRows.get(row) ?? 0) + 1);
  }

  release(key: KeyNumber, row: Row): void {
    if (row !== noRow && countDown(this.heldRows, row) === 0 && this.outlastingRows.delete(row)) {
      this.countOutlasting(row, -1);
      this.versions.drop(row);
    }
    if (countDown(this.heldKeys, key) === 0 && this.table.newest(key) === noRow) this.discardKey(key);
  }

  private countOutlasting(row: Row, sign: 1 | -1): void {
    const { versions, outlasting } = this;
    outlasting.bytes += sign * (versions.bytes(row) + this.table.length(versions.rows.key(row)));
    outlasting.largeBytes += sign * versions.largeBytes(row);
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
    if (this.heldRows.size === 0 || !this.heldRows.has(row)) return this.versions.drop(row);
    this.outlastingRows.add(row);
    this.countOutlasting(row, 1);
  }

  /** While its deletion was deferred, a key may have been written again, and even deleted again. */
  private deleteKey(key: KeyNumber): void {
    if (!this.table.has(key) || this.table.newest(key) !== noRow || this.retained.holdsKey(key)) return;
    if (this.heldKeys.has(key)) return;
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

/** Returns the new count. */
function countDown(counts: Map<number, number>, item: number): number {
  const count = (counts.get(item) ?? 0) - 1;
  assert(count >= 0, "a hold was released twice");
  if (count === 0) counts.delete(item);
  else counts.set(item, count);
  return count;
}
