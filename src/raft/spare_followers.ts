/**
 * Batches a stream of small entries for the followers that commits do not wait for: a message and a sync for several entries in place of
 * one for each. Only delays messages, as the network may, so safety does not depend on it.
 */
import type { Progress } from "./progress.ts";
import type { Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { Millis } from "./types.ts";

/** So much payload is worth a message and a sync of its own. Bytes. */
const batchBytesMax = 128 * 1024;

/** To be called after each commit. Where a follower of the last quorum fails or slows down, a spare one takes its place with its next batch. */
export function markSpareFollowers({ log }: RaftState, leader: Leader): void {
  for (const progress of leader.progress.values()) progress.isSpare = progress.matchIndex < log.commitIndex;
}

/** Until when the entries that a follower lacks wait for more; null if none do. The first entry after a pause never waits. */
export function batchedUntil({ log, now, options }: RaftState, leader: Leader, progress: Progress): Millis | null {
  if (!progress.isSpare || progress.state !== "replicate" || leader.transfer !== null) return null;
  if (log.memberships.currentIndex >= progress.nextIndex) return null; // the next quorum may be another
  const until = progress.batchingSince + (options.spareDelayMs ?? 0);
  if (now >= until || progress.nextIndex > log.lastIndex) return null;
  return log.endsWithin({ from: progress.nextIndex, bytes: batchBytesMax }) ? until : null;
}

/** When the next batch is due; Infinity if there is none. */
export function batchesDeadline(state: RaftState, leader: Leader): Millis {
  let deadline = Infinity;
  for (const progress of leader.progress.values())
    deadline = Math.min(deadline, batchedUntil(state, leader, progress) ?? Infinity);
  return deadline;
}

/**
 * A candidate misses the leader, as this follower does, and cannot win because it lacks entries. That is usual for a spare follower, so this
 * one campaigns in its place: a failover then takes the shortest timeout of all followers, as it does where their logs are equal.
 */
export function campaignForSpare(state: RaftState): void {
  const isBatching = (state.options.spareDelayMs ?? 0) > 0;
  if (isBatching && state.role.kind === "follower" && state.role.leader !== null) state.shortenElectionTimer();
}
