/** The keys to be visited next. Their data is prefetched together, so that the cache misses overlap. */
import { batchKeysMax } from "./key_batch.ts";

/** Stores the values that prefetches read, because the compiler removes unused reads. */
export class PrefetchBatch {
  count = 0;
  readonly numbers = new Int32Array(batchKeysMax);
  /** The length of each key. */
  readonly lengths = new Int32Array(batchKeysMax);
  /** The version of each key that will be visited. */
  readonly rows = new Int32Array(batchKeysMax);
  /** A value read from each version to bring it into the cache. */
  readonly seen = new Int32Array(batchKeysMax);
}
