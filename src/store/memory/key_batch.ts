/** Keys in one buffer that are looked up together, so that their cache misses overlap. */

/** Small enough that the data prefetched for the first key is still cached after the last lookup. */
export const batchKeysMax = 32;

export class KeyBatch {
  count = 0;
  /** The range of each key in the buffer; the end is exclusive. */
  readonly starts = new Int32Array(batchKeysMax);
  readonly ends = new Int32Array(batchKeysMax);
  /** The hash of each key, filled in by the lookup. */
  readonly hashes = new Int32Array(batchKeysMax);
  /** The lookup result for each key. */
  readonly found = new Int32Array(batchKeysMax);
  /** Keeps the reads of a prefetch from being optimised away. */
  readonly seen = new Int32Array(batchKeysMax);

  /** Adds the key of the command or query at a cursor. */
  add({ keyStart, keyEnd }: { readonly keyStart: number; readonly keyEnd: number }): void {
    this.starts[this.count] = keyStart;
    this.ends[this.count++] = keyEnd;
  }
}
