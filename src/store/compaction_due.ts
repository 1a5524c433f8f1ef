/** The revision up to which the history of a store exceeds its limits. It compacts nothing. */
import { revisionBefore } from "./skipped_revisions.ts";
import type { StoreState } from "./store_state.ts";

export type HistoryLimits = Partial<Record<"bytesMax" | "alarmBytesMax" | "heldRevision" | "expiredRevision", number>>;

/** The factor by which the history may exceed its memory limit while clients are paginating. */
const heldBytesFactor = 4;

/**
 * The history may exceed a limit by this share, capped at the maximums below. Requests wait for a compaction, so a
 * compaction must stay small.
 */
const slackFraction = 1 / 10;
const slackRevisionsMax = 1000;
const slackBytesMax = 4 * 1024 * 1024;

/** The history must exceed a limit by a margin, so compactions are rare. `countsLarge`: large values are in memory. */
export function compactionDue(
  { keys, settings }: StoreState,
  countsLarge: boolean,
  { bytesMax = Infinity, alarmBytesMax = Infinity, heldRevision = Infinity, expiredRevision = Infinity }: HistoryLimits,
): number | null {
  const { compactedRevision, bytes, largeBytes } = keys.history;
  if (bytes - (countsLarge ? 0 : largeBytes) > bytesMax)
    return keys.history.revisionToFit(2 * bytesMax - withSlack(bytesMax, slackBytesMax), { countsLarge });
  if (bytes > alarmBytesMax) return keys.history.revisionToFit(alarmBytesMax);
  const { history_revisions: retained, history_bytes: retainedBytes } = settings;
  const upTo = bytes <= heldBytesFactor * retainedBytes ? heldRevision : Infinity;
  if (upTo <= compactedRevision) return null; // skips the costly computation of the due revision
  const isLong = revisionBefore(keys, Math.floor(withSlack(retained, slackRevisionsMax))) > compactedRevision;
  const byCount = isLong ? revisionBefore(keys, retained) : 0;
  const byBytes = bytes > withSlack(retainedBytes, slackBytesMax) ? keys.history.revisionToFit(retainedBytes) : 0;
  const due = Math.max(Math.min(byCount, expiredRevision), byBytes);
  return due > compactedRevision ? Math.min(due, upTo) : null;
}

/** `limit` plus its margin, which is at most `slackMax`. */
function withSlack(limit: number, slackMax: number): number {
  return limit + Math.min(limit * slackFraction, slackMax);
}
