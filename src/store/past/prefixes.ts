/** The journals in the order of their prefixes. Every write searches them, so the search allocates nothing. */
import { compareBytes } from "../../lib/key_order.ts";
import type { KeyRange } from "../../wire/mod.ts";
import type { Journal } from "./journal.ts";

export class Prefixes {
  private sorted: Journal[] = [];
  /** By the first byte of a key: whether a prefix may cover it. */
  private readonly initials = new Uint8Array(256);

  get all(): readonly Journal[] {
    return this.sorted;
  }

  /** The journal of the longest prefix of the key `bytes[start, end)`. Its parents cover the key too. */
  innermost(bytes: Uint8Array, start = 0, end = bytes.length): Journal | null {
    if (start < end && this.initials[bytes[start] ?? 0] === 0) return null;
    const count = this.countUpTo(bytes, start, end);
    // Whatever sorts between a prefix and its key starts with that prefix.
    let journal = count === 0 ? null : (this.sorted[count - 1] ?? null);
    while (journal !== null && !journal.covers(bytes, start, end)) journal = journal.parent;
    return journal;
  }

  /** The journals whose prefixes start `key`, from the longest prefix to the shortest. */
  covering(key: Uint8Array): readonly Journal[] {
    const found: Journal[] = [];
    for (let journal = this.innermost(key); journal !== null; journal = journal.parent) found.push(journal);
    return found;
  }

  /** In the order of their prefixes. */
  overlapping({ start, end }: KeyRange): readonly Journal[] {
    const found = this.covering(start).toReversed();
    for (let at = this.countUpTo(start, 0, start.length); at < this.sorted.length; at++) {
      const journal = this.sorted[at];
      if (journal === undefined || (end !== null && compareBytes(journal.prefix, end) >= 0)) break;
      found.push(journal);
    }
    return found;
  }

  /** Its prefix must be new. */
  add(journal: Journal): void {
    const { prefix } = journal;
    journal.parent = this.innermost(prefix);
    for (const other of this.overlapping(journal.range))
      if (other.parent === journal.parent && other.prefix.length > prefix.length) other.parent = journal;
    this.sorted.splice(this.countUpTo(prefix, 0, prefix.length), 0, journal);
    if (prefix.length === 0) this.initials.fill(1);
    else this.initials[prefix[0] ?? 0] = 1;
  }

  remove(removed: ReadonlySet<Journal>): void {
    this.sorted = this.sorted.filter((journal) => !removed.has(journal));
    for (const journal of this.sorted)
      while (journal.parent !== null && removed.has(journal.parent)) journal.parent = journal.parent.parent;
    if (this.sorted.length === 0) this.initials.fill(0);
  }

  /** How many prefixes sort before the key, or equal it. */
  private countUpTo(bytes: Uint8Array, start: number, end: number): number {
    const { sorted } = this;
    let low = 0;
    let high = sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const journal = sorted[middle];
      if (journal !== undefined && compareBytes(journal.prefix, bytes, start, end) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
