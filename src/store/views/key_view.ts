/**
 * A point-in-time view of the live keys, visited once in order while commands keep changing them. Opening it is free,
 * because it shares its versions with the key space. A version that a command replaces or removes meanwhile is retained
 * here until it has been visited.
 */
import { assert } from "../../lib/assert.ts";
import {
  batchKeysMax,
  type KeyNumber,
  PrefetchBatch,
  lowerBound,
  noKey,
  type OrderedKeys,
  type Row,
} from "../memory/mod.ts";
import type { ViewPorts } from "./view_ports.ts";

export class KeyView {
  readonly keyCount: number;
  /** The last key visited; none before the first. */
  private last: KeyNumber = noKey;
  /** The retained versions of unvisited keys that have since been overwritten or deleted. */
  private readonly kept = new Map<KeyNumber, Row>();
  /** The prefetched keys, and how many of them were visited. */
  private readonly ahead = new PrefetchBatch();
  private visited = 0;
  /** The keys after them; null before the first visit. */
  private rest: IterableIterator<KeyNumber> | null = null;
  private closed = false;

  /** `order` holds exactly the keys of the view, and is never changed. */
  constructor(
    private readonly of: { readonly order: OrderedKeys<KeyNumber>; readonly revision: number },
    private readonly ports: ViewPorts,
  ) {
    this.keyCount = of.order.size;
  }

  /** Call before the newest version of a key is replaced or removed. Ignores versions newer than the view. */
  keep(row: Row): void {
    const { table, versions } = this.ports;
    const { rows } = versions;
    if (rows.modRevision(row) > this.of.revision) return;
    const key = rows.key(row);
    const isToCome = this.last === noKey || table.compare(key, this.last) > 0;
    if (isToCome) this.kept.set(key, row);
  }

  /** Whether `row`, which is no key's newest version, has still to be visited. */
  holds(row: Row): boolean {
    const { rows } = this.ports.versions;
    return rows.modRevision(row) <= this.of.revision && this.kept.get(rows.key(row)) === row;
  }

  /** Visits the remaining keys until `visit` returns false. Returns whether all keys have been visited. */
  visit(visit: (row: Row) => boolean): boolean {
    const { ahead } = this;
    while (this.visited < ahead.count || this.prefetch()) {
      const key = ahead.numbers[this.visited++] ?? noKey;
      const goesOn = this.visitKey(key, visit);
      this.last = key;
      if (!goesOn) return this.visited === ahead.count && !this.prefetch();
    }
    return true;
  }

  /** Closes the view and releases what it retains. Idempotent. */
  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.kept.clear();
    this.ports.onClose(this);
  }

  /** Finds the next keys, and prefetches what visits of them read. Returns whether there are any. */
  private prefetch(): boolean {
    const { ahead } = this;
    const { table, versions } = this.ports;
    this.rest ??= this.keysInOrder();
    this.visited = ahead.count = 0;
    while (ahead.count < batchKeysMax) {
      const next: IteratorResult<KeyNumber, unknown> = this.rest.next();
      if (next.done === true) break;
      ahead.numbers[ahead.count++] = next.value;
    }
    table.prefetchKeys(ahead);
    versions.prefetch(ahead);
    return ahead.count > 0;
  }

  private keysInOrder(): IterableIterator<KeyNumber> {
    this.ports.table.setBounds({ start: new Uint8Array(0), end: null });
    return this.of.order.from(lowerBound);
  }

  private visitKey(key: KeyNumber, visit: (row: Row) => boolean): boolean {
    const kept = this.kept.get(key);
    if (kept === undefined) return visit(this.newest(key));
    const goesOn = visit(kept);
    this.kept.delete(key);
    this.ports.onVisited(kept);
    return goesOn;
  }

  private newest(key: KeyNumber): Row {
    const { table, versions } = this.ports;
    const { rows } = versions;
    const row = table.newest(key);
    assert(rows.version(row) > 0, "deleted key was not kept for a view");
    assert(rows.modRevision(row) <= this.of.revision, "overwritten version was not kept for a view");
    return row;
  }
}
