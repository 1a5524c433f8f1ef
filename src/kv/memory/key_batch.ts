/** Keys that lie in the same bytes and are looked up together, so that their waits for memory overlap. */

/** Few enough that what was prefetched for the first is still in the cache when the last was looked up. */
export const batchKeysMax = 32;

export class KeyBatch {
  count = 0;
  /** Where each lies: from the first up to the second, without it. */
  readonly starts = new Int32Array(batchKeysMax);
  readonly ends = new Int32Array(batchKeysMax);
  /** Of their bytes; filled in by the lookup. */
  readonly hashes = new Int32Array(batchKeysMax);
  /** What was found for each. */
  readonly found = new Int32Array(batchKeysMax);
  /** Keeps the reads of a prefetch from being optimised away. */
  readonly seen = new Int32Array(batchKeysMax);

  /** Takes in the key of the command or query that `cursor` shows. */
  add({ keyStart, keyEnd }: { readonly keyStart: number; readonly keyEnd: number }): void {
    this.starts[this.count] = keyStart;
    this.ends[this.count++] = keyEnd;
  }
}
