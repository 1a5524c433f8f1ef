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
  private readonly retained = new Map<KeyNumber, Row>();
  /** The prefetched keys, and how many of them were visited. */
  private readonly prefetched = new PrefetchBatch();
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

  get referenceCount(): number {
    return this.retained.size;
  }

  /** Call before the newest version of a key is replaced or removed. Ignores versions newer than the view. */
  keep(row: Row): void {
    const { table, versions } = this.ports;
    const { rows } = versions;
    if (rows.modRevision(row) > this.of.revision) return;
    const key = rows.key(row);
    const isUnvisited = this.last === noKey || table.compare(key, this.last) > 0;
    if (isUnvisited) this.retained.set(key, row);
  }

  /** Whether `row`, which is no key's newest version, has still to be visited. */
  holds(row: Row): boolean {
    const { rows } = this.ports.versions;
    return rows.modRevision(row) <= this.of.revision && this.retained.get(rows.key(row)) === row;
  }

  /** Visits the remaining keys until `visit` returns false. Returns whether all keys have been visited. */
  visit(visit: (row: Row) => boolean): boolean {
    const { prefetched } = this;
    while (this.visited < prefetched.count || this.prefetch()) {
      const key = prefetched.numbers[this.visited++] ?? noKey;
      const shouldContinue = this.visitKey(key, visit);
      this.last = key;
      if (!shouldContinue) return this.visited === prefetched.count && !this.prefetch();
    }
    return true;
  }

  /** Closes the view and releases what it retains. Idempotent. */
  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.retained.clear();
    this.ports.onClose(this);
  }

  /** Finds the next keys, and prefetches what visits of them read. Returns whether there are any. */
  private prefetch(): boolean {
    const { prefetched } = this;
    const { table, versions } = this.ports;
    this.rest ??= this.keysInOrder();
    this.visited = prefetched.count = 0;
    while (prefetched.count < batchKeysMax) {
      const next: IteratorResult<KeyNumber, unknown> = this.rest.next();
      if (next.done === true) break;
      prefetched.numbers[prefetched.count++] = next.value;
    }
    table.prefetchKeys(prefetched);
    versions.prefetch(prefetched);
    return prefetched.count > 0;
  }

  private keysInOrder(): IterableIterator<KeyNumber> {
    this.ports.table.setBounds({ start: new Uint8Array(0), end: null });
    return this.of.order.from(lowerBound);
  }

  private visitKey(key: KeyNumber, visit: (row: Row) => boolean): boolean {
    const kept = this.retained.get(key);
    if (kept === undefined) return visit(this.newest(key));
    const shouldContinue = visit(kept);
    this.retained.delete(key);
    this.ports.onVisited(kept);
    return shouldContinue;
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
