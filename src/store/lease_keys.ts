/** The keys attached to one lease, in byte order. Most leases have a single key, which needs no tree. */
import { compareTexts, newOrderedKeys, type OrderedKeys } from "./memory/mod.ts";

export class LeaseKeys {
  /** The only key; null if there is none or {@link many} is in use. */
  private one: string | null = null;
  private many: OrderedKeys<string> | null = null;

  get size(): number {
    return this.many === null ? (this.one === null ? 0 : 1) : this.many.size;
  }

  add(key: string): void {
    if (this.size === 0) {
      this.one = key;
      return;
    }
    this.many ??= newOrderedKeys(compareTexts);
    if (this.one !== null) this.many.add(this.one);
    this.one = null;
    this.many.add(key);
  }

  delete(key: string): void {
    this.many?.delete(key);
    if (this.one === key) this.one = null;
    if (this.many?.size === 0) this.many = null;
  }

  /** Deletes sorted keys, all of which must be present. */
  deleteAll(sorted: readonly string[]): void {
    if (this.many === null) this.one = null;
    else this.many.deleteAll(sorted);
    if (this.many?.size === 0) this.many = null;
  }

  /** Visits the keys from `start` on until `visit` returns false. The set must not change meanwhile. */
  visit(start: string, visit: (key: string) => boolean): void {
    if (this.many !== null) this.many.scan({ start, end: null }, visit);
    else if (this.one !== null && this.one >= start) visit(this.one);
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
