/**
 * Counts durations for a Prometheus histogram: few buckets with fixed bounds, each twice as long as the one before. Recording
 * costs a few instructions; lib/histogram.ts has finer buckets, for percentiles.
 */

/** The first bound, in milliseconds. An eighth, so that the others are whole thousandths of a second from 1 ms on. */
const firstMs = 1 / 8;
const boundCount = 17;
const longestMs = firstMs * 2 ** (boundCount - 1);

/** The longest duration of each bucket but the last, in seconds: 125 µs to 8.192 s. */
export const durationBounds: readonly number[] = Array.from(
  { length: boundCount },
  (_, at) => (firstMs * 2 ** at) / 1000,
);

export class Durations {
  /** One for each of {@link durationBounds}, and one for what is longer. */
  private readonly counts = new Float64Array(boundCount + 1);
  private totalMs = 0;

  /** Records one duration in milliseconds; a negative one, which only a broken clock gives, counts as 0. */
  record(ms: number): void {
    const elapsedMs = ms > 0 ? ms : 0;
    const bucket = bucketOf(elapsedMs);
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1;
    this.totalMs += elapsedMs;
  }

  /** How many durations did not exceed each of {@link durationBounds}, and behind these how many there are. */
  cumulative(): readonly number[] {
    let sum = 0;
    return Array.from(this.counts, (count) => (sum += count));
  }

  /** All durations together. Seconds. */
  get sum(): number {
    return this.totalMs / 1000;
  }
}

function bucketOf(ms: number): number {
  if (ms <= firstMs) return 0;
  if (ms > longestMs) return boundCount;
  return 32 - Math.clz32(Math.ceil(ms / firstMs) - 1); // how often the first bound has to be doubled
}
