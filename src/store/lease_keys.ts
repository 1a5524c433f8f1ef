/** The keys attached to one lease, in byte order. Most leases have a single key, which needs no tree. */
import { compareStrings, newOrderedKeys, type OrderedKeys } from "./memory/mod.ts";

export class LeaseKeys {
  /** The only key; null if there is none or {@link tree} is in use. */
  private single: string | null = null;
  private tree: OrderedKeys<string> | null = null;

  get size(): number {
    return this.tree === null ? (this.single === null ? 0 : 1) : this.tree.size;
  }

  add(key: string): void {
    if (this.size === 0) {
      this.single = key;
      return;
    }
    this.tree ??= newOrderedKeys(compareStrings);
    if (this.single !== null) this.tree.add(this.single);
    this.single = null;
    this.tree.add(key);
  }

  delete(key: string): void {
    this.tree?.delete(key);
    if (this.single === key) this.single = null;
    if (this.tree?.size === 0) this.tree = null;
  }

  /** Deletes sorted keys, all of which must be present. */
  deleteAll(sorted: readonly string[]): void {
    if (this.tree === null) this.single = null;
    else this.tree.deleteAll(sorted);
    if (this.tree?.size === 0) this.tree = null;
  }

  /** Visits the keys from `start` on until `visit` returns false. The set must not change meanwhile. */
  visit(start: string, visit: (key: string) => boolean): void {
    if (this.tree !== null) this.tree.scan({ start, end: null }, visit);
    else if (this.single !== null && this.single >= start) visit(this.single);
  }

  /** The first `limit` keys, or all if there are fewer. */
  first(limit: number): readonly string[] {
    const keys: string[] = [];
    this.visit("", (key) => {
      keys.push(key);
      return keys.length < limit;
    });
    return keys;
  }
}
