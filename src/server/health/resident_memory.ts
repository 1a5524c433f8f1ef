/** Decides from one sample of the resident memory whether to collect garbage or free compiled code. Has no effects. */
import { mebibyte } from "./store_sizes.ts";

export interface ResidentSample {
  readonly limitBytes: number;
  readonly residentBytes: number;
  readonly cachedBytes: number;
  /** The memory besides the cache that is not garbage, according to the last collection. */
  readonly liveBytes: number;
  /** The work in flight: now, and at most in the last seconds. */
  readonly work: { readonly usedBytes: number; readonly peakBytes: number };
  readonly hasAlarm: boolean;
  /** The threshold of the alarm for {@link bytesWithoutWork}. */
  readonly alarmBytes: number;
  /** What the stores must drop to clear the alarm, and what they have dropped since the last collection. */
  readonly excessBytes: number;
  readonly droppedBytes: number;
  /** How far the connections, streams and watches are below their peak since the last collection. */
  readonly closedBytes: number;
  readonly isCacheShrinking: boolean;
}

/**
 * Shares of the limit. Above `cache` the cache yields, and above `pressure` the history. Above `collect`, garbage is
 * collected after each `step` of growth; up to `work` later while large requests run. Above `critical`, they run one at a
 * time, no collection is postponed, and compiled code is freed. A single large request can add 40 MB before the next check.
 */
export const residentShares = {
  cache: 0.72,
  collect: 0.75,
  step: 0.03,
  work: 0.1,
  pressure: 0.78,
  alarm: 0.85,
  critical: 0.92,
};
/** Below this limit, the compiled code is a notable part of the memory. */
const discardLimitBytes = 1024 * mebibyte;
/**
 * Closed connections and watches are collected once they took this share of the resident memory. The runtime collects only
 * after allocations, so an idle node would keep them for minutes.
 */
const closedShare = 1 / 8;

/** The runtime lets garbage grow to a fifth of the data, which must neither raise the alarm nor keep it. */
export function isCollectionDue(sample: ResidentSample): boolean {
  const { limitBytes, residentBytes, excessBytes } = sample;
  if (sample.isCacheShrinking && residentBytes <= limitBytes) return false;
  if (residentBytes > collectionThresholdOf(sample)) return true;
  if (sample.closedBytes > closedShare * residentBytes) return true;
  if (!sample.hasAlarm) return bytesWithoutWork(sample) > sample.alarmBytes;
  // A node that rejects puts allocates too little for the runtime to collect what the store has dropped.
  return sample.droppedBytes >= Math.min(residentShares.step * limitBytes, excessBytes > 0 ? excessBytes : Infinity);
}

/**
 * For a sample after a collection. Bulk calls of many kinds leave up to 40 MB of compiled code, and compiling again is cheaper
 * than an alarm or a kill.
 */
export function mustDiscardCode(sample: ResidentSample): boolean {
  const { limitBytes, residentBytes } = sample;
  if (limitBytes >= discardLimitBytes) return false;
  return (
    residentBytes > residentShares.critical * limitBytes || bytesWithoutWork(sample) > residentShares.alarm * limitBytes
  );
}

/**
 * Work has its own limit, and rejecting puts would not shrink it. The memory of finished work returns only later. It raises no
 * alarm, but clearing an alarm on its account would flap.
 */
export function bytesWithoutWork(sample: ResidentSample): number {
  const { residentBytes, work } = sample;
  return residentBytes - (sample.hasAlarm ? work.usedBytes : work.peakBytes + slackBytesOf(sample));
}

function collectionThresholdOf(sample: ResidentSample): number {
  const { limitBytes, cachedBytes, liveBytes } = sample;
  const slackBytes = slackBytesOf(sample);
  const stepBytes = cachedBytes + liveBytes + residentShares.step * limitBytes;
  const postponedBytes = Math.max(residentShares.collect * limitBytes + slackBytes, stepBytes + slackBytes / 2);
  return Math.max(stepBytes, Math.min(residentShares.critical * limitBytes, postponedBytes));
}

/** Large requests leave garbage all the time, and each collection delays the small ones. */
function slackBytesOf({ work, limitBytes }: ResidentSample): number {
  return Math.min(work.peakBytes, residentShares.work * limitBytes);
}
