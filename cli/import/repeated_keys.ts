/** Handles keys that occur more than once in a file: preserves their order, and reports them. */
import type { Pair } from "./pair.ts";
import { keyText } from "../../src/wire/mod.ts";

/** How many keys are remembered for the note; the order is kept for all. */
const keysMax = 250_000;

/** Splits `pairs` into parts without a repeated key, because requests sent together may be reordered by a retry. */
export function splitAtDuplicates(pairs: readonly Pair[]): readonly (readonly Pair[])[] {
  const parts: Pair[][] = [[]];
  const keys = new Set<string>();
  for (const pair of pairs) {
    const key = keyText(pair.command.key);
    if (keys.has(key)) {
      parts.push([]);
      keys.clear();
    }
    keys.add(key);
    parts.at(-1)?.push(pair);
  }
  return parts;
}

/** Counts the repeats of a whole file. */
export class RepeatedKeys {
  private readonly lines = new Map<string, number>();
  private count = 0;
  private first = "";

  add(pairs: readonly Pair[]): void {
    for (const pair of pairs) {
      const key = keyText(pair.command.key);
      const line = this.lines.get(key);
      if (line !== undefined && this.count++ === 0)
        this.first = line * pair.line === 0 ? "a key is repeated" : `line ${pair.line} has the key of line ${line}`;
      else if (line === undefined && this.lines.size < keysMax) this.lines.set(key, pair.line);
    }
  }

  /** The note for the user; null if no key was repeated. */
  get note(): string | null {
    if (this.count === 0) return null;
    const more = this.count === 1 ? "" : `, and ${this.count - 1} more keys are repeated`;
    return `${this.first}${more}: a later value replaces an earlier one`;
  }
}
