/**
 * Finds the keys above and below a key by their order. A key can have thousands of slashes, so a set of all folders, or a
 * lookup for each folder, would take quadratic time.
 */

/** A set of keys. A key is above another key if that key starts with it and a slash. */
export class SortedKeys {
  private readonly keys: string[];

  constructor(keys: Iterable<string>) {
    this.keys = [...keys].sort();
  }

  add(key: string): void {
    this.keys.splice(this.positionOf(key), 0, key);
  }

  has(key: string): boolean {
    return this.firstFrom(key) === key;
  }

  /** The first key that does not precede `start`. */
  firstFrom(start: string): string | undefined {
    return this.keys[this.positionOf(start)];
  }

  /** The shortest first. */
  above(key: string): readonly string[] {
    return keysAboveIn(key, (start) => this.firstFrom(start));
  }

  hasBelow(key: string): boolean {
    return this.firstFrom(`${key}/`)?.startsWith(`${key}/`) === true;
  }

  *below(key: string): Generator<string, void, void> {
    const end = this.positionOf(`${key}0`); // 0 follows /
    for (let at = this.positionOf(`${key}/`); at < end; at++) yield this.keys[at] ?? "";
  }

  /** The innermost folder of `key` that has a key of the set: empty, or with a final slash. Null if the set is empty. */
  sharedFolder(key: string): string | null {
    if (this.keys.length === 0) return null;
    const at = this.positionOf(key);
    const length = Math.max(commonLength(key, this.keys[at - 1] ?? ""), commonLength(key, this.keys[at] ?? ""));
    return key.slice(0, key.slice(0, length).lastIndexOf("/") + 1);
  }

  private positionOf(start: string): number {
    return leadingCount(this.keys, (key) => key < start);
  }
}

/** {@link SortedKeys.above} for any ordered set. It makes at most one lookup for each slash, and two for each key of the set. */
export function keysAboveIn(key: string, firstFrom: (start: string) => string | undefined): readonly string[] {
  const above: string[] = [];
  for (let end = key.indexOf("/"); end !== -1;) {
    const folder = key.slice(0, end);
    const first = firstFrom(folder);
    if (first?.startsWith(folder) !== true) break;
    if (first.length === end) above.push(first);
    // A key within the common start would have preceded `first`.
    end = key.indexOf("/", Math.max(end + 1, commonLength(key, first, end)));
  }
  return above;
}

/** The length of the common start, which is known to be at least `from`. */
export function commonLength(a: string, b: string, from = 0): number {
  const max = Math.min(a.length, b.length);
  let length = from;
  while (length < max && a.charCodeAt(length) === b.charCodeAt(length)) length++;
  return length;
}

/** A binary search for the number of items that pass `test`. They must precede all other items. */
export function leadingCount(items: readonly string[], test: (item: string) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (test(items[middle] ?? "")) low = middle + 1;
    else high = middle;
  }
  return low;
}
