/**
 * Commitment on a follower (rule L16). If the leader and one follower are a quorum, an entry is committed as soon as both
 * have stored it. The leader announces how far its own disk has come, and the follower counts the two copies itself,
 * instead of waiting a round trip for the leader to count them. docs/internals/correctness.md has the argument.
 *
 * A follower's commit index can therefore be ahead of the leader's, and reads must allow for that (rule R10).
 */
import { commitUpTo, isQuorumWith } from "./commitment.ts";
import type { LeaderStored } from "./message.ts";
import type { Progress } from "./progress.ts";
import type { Follower, Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { Index, NodeId } from "./types.ts";

interface Recipient {
  readonly to: NodeId;
  readonly progress: Progress;
}

/** Whether the leader lets this follower count the copies of its uncommitted entries. */
export function mayCount(state: RaftState, leader: Leader, { to, progress }: Recipient): boolean {
  const { log, options } = state;
  // A lease read would have to wait for the announced entries, and so lose its advantage.
  if (options.followersCommit?.() !== true || leader.lease.isWanted(state.now, options)) return false;
  if (progress.state !== "replicate" || progress.hasReverted || progress.isLost) return false;
  return log.memberships.currentIndex <= log.commitIndex && isQuorumWith(state, to);
}

/**
 * The last entry that a client may have seen before a read began (rule R10). A follower may have committed whatever was
 * announced to it, unless it `hasReported` since then. A follower with a stalled disk therefore holds up no read.
 */
export function readIndexOf(
  { log }: Readonly<RaftState>,
  leader: Leader,
  hasReported: (id: NodeId, progress: Progress) => boolean = () => false,
): Index {
  let index = log.commitIndex;
  if (leader.announcedIndex <= index) return index;
  for (const [id, progress] of leader.progress)
    index = Math.max(index, progress.countedIndex, hasReported(id, progress) ? 0 : progress.announcedIndex);
  return index;
}

/**
 * Announces the stored entries: at once to a follower whose client waits for one of them, and to the others if the entries
 * stay uncommitted for `commitNotificationMs`. On a fast network, the commit comes first and saves the message.
 */
export function announceStored(state: RaftState, leader: Leader): void {
  const { log, now, options } = state;
  if (log.stableIndex <= log.commitIndex) {
    leader.announceAt = Infinity;
    return;
  }
  let isAnyLeft = false;
  const dueAt = Math.min(leader.announceAt, now + options.commitNotificationMs);
  for (const [to, progress] of leader.progress) {
    // Reads wait for what is announced, so a follower that lags hears only of the entries that are on their way to it.
    const index = Math.min(log.stableIndex, progress.nextIndex - 1);
    const known = Math.max(log.commitIndex, progress.announcedIndex);
    if (index <= known || !mayCount(state, leader, { to, progress })) continue;
    if (now >= dueAt || progress.awaitedIndex > known) announce(state, leader, { to, progress, index });
    else isAnyLeft = true;
  }
  leader.announceAt = isAnyLeft ? dueAt : Infinity;
}

/** Tells a follower for which {@link mayCount} holds that the leader's disk has the entries up to `index`. */
export function announce(
  state: RaftState,
  leader: Leader,
  { to, progress, index }: Recipient & { readonly index: Index },
): void {
  leader.announcedIndex = Math.max(leader.announcedIndex, index);
  progress.announcedIndex = Math.max(progress.announcedIndex, index);
  const { boot, directory: counted } = progress;
  state.send({ kind: "LeaderStored", ...state.envelope(to), index, boot, counted });
}

/** Another incarnation may have forgotten a vote. The leader would not count its acknowledgement either (rule L11). */
export function stepLeaderStored(state: RaftState, follower: Follower, message: LeaderStored): void {
  if (message.boot !== state.boot || message.counted !== state.options.directory) return;
  follower.leaderStoredIndex = Math.max(follower.leaderStoredIndex, message.index);
  commitShared(state, follower);
}

/** Commits what both disks have. An entry of this term proves that the logs match, and may be counted (rules L2 and L3). */
export function commitShared(state: RaftState, follower: Follower): void {
  const { log } = state;
  const index = Math.min(follower.leaderStoredIndex, log.stableIndex);
  if (index <= log.commitIndex || log.termAt(index) !== state.term || follower.leader === null) return;
  state.countedIndex = index;
  commitUpTo(state, index, [Math.min(follower.leader, state.id), Math.max(follower.leader, state.id)]);
}
