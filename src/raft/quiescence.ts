/**
 * Quiescence of idle groups. An idle leader proposes it in a heartbeat, and stops sending once all reachable members
 * have agreed. The group then costs only memory. A quiescent follower relies on its driver to detect that the leader's
 * node has failed. Any other message, any request or the driver wakes the group.
 *
 * Quiescence affects only when elections start. A quiescent leader holds no lease, because a lease runs from the latest
 * round. It confirms reads and commits entries only through its members, which are awake once they respond. A quiescent
 * follower rejects votes as if it had a live leader (rules E2 and R4), which can only be too strict.
 */
import type { Heartbeat, Message } from "./message.ts";
import type { Follower, Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";

/** A quiescent follower checks for a leader after five to ten minutes, in case it missed a failure. Milliseconds. */
const quiescentTimeoutMsMin = 5 * 60_000;

/** Whether the leader has been idle for long enough and every reachable member is up to date. */
export function mayQuiesce(state: RaftState, leader: Leader): boolean {
  const { quiesceAfterMs = Infinity } = state.options;
  const { log, now, busyAt, membership } = state;
  if (quiesceAfterMs === Infinity || now - busyAt < quiesceAfterMs) return false;
  if (log.commitIndex < log.lastIndex || state.needsRepair) return false;
  if (leader.transfer !== null || leader.leaving.size > 0 || leader.reads.hasWaiting) return false;
  if (membership.outgoing.length > 0 || !state.isVoter) return false;
  for (const { isLost, matchIndex, commitIndexSent } of leader.progress.values())
    if (!isLost && (matchIndex < log.lastIndex || commitIndexSent < log.commitIndex)) return false;
  // A transfer keeps its slot until it ends or times out, and only a leader that is awake notices the timeout.
  if (state.options.takeTransferSlot !== undefined)
    for (const { sending } of leader.progress.values()) if (sending !== null) return false;
  // A leader without a quorum stays awake and steps down. Otherwise the group would appear to be available.
  const reachable = membership.voters.filter((id) => leader.progress.get(id)?.isLost !== true);
  return reachable.length > membership.voters.length / 2;
}

/** Quiesces the leader if every member has agreed or is unreachable. */
export function maybeQuiesce(state: RaftState, leader: Leader): void {
  if (leader.quiesceRound !== leader.round || !mayQuiesce(state, leader)) return;
  for (const { isLost, quiesceRound } of leader.progress.values()) if (!isLost && quiesceRound !== leader.round) return;
  state.quiescent = true;
  leader.heartbeatDeadline = Infinity;
}

/** Quiesces this follower if the leader proposes it and nothing is pending. Returns whether it did. */
export function maybeQuiesceFollower(
  state: RaftState,
  follower: Follower,
  { quiescent = false, commitIndex }: Heartbeat,
): boolean {
  const { log } = state;
  if (!quiescent || log.lastIndex !== commitIndex || log.commitIndex !== commitIndex) return false;
  if (state.needsRepair || state.floor !== null) return false;
  if (follower.receiving !== null || follower.readsInFlight.size > 0 || follower.readsWaiting.length > 0) return false;
  state.quiescent = true;
  state.electionDeadline = state.now + quiescentTimeoutMsMin + state.random.integer(0, quiescentTimeoutMsMin);
  return true;
}

/** Whether a message wakes a quiescent node. Late responses to the leader's earlier messages do not. */
export function shouldWake(message: Message): boolean {
  if (message.kind === "HeartbeatResponse") return message.needsRepair === true;
  return message.kind !== "AppendEntriesResponse";
}

/** Ends quiescence. Resets the members' contact times, because no responses were expected meanwhile. */
export function wake(state: RaftState): void {
  if (!state.quiescent) return;
  state.quiescent = false;
  const { role, now } = state;
  if (role.kind === "leader") {
    state.busyAt = now;
    role.heartbeatDeadline = now;
    role.contactSeenAt = now;
    for (const progress of role.progress.values()) if (!progress.isLost) progress.contactAt = now;
  } else if (role.kind === "follower" && role.leader !== null) {
    state.lastLeaderContact.at = now;
    state.onLeaderContact(role.leader);
  }
}

/**
 * Whether a node without a leader must probe the voters, because their leader may be quiescent. The pre-vote of a voter wakes
 * that leader, but a learner sends none. A learner whose addition is not committed may be no member at all.
 */
export function mustAskForLeader({ id, options, committedMembership }: RaftState): boolean {
  return (options.quiesceAfterMs ?? Infinity) < Infinity && committedMembership.learners.includes(id);
}

/** The driver considers the leader's node down. A quiescent follower campaigns as if the leader had timed out. */
export function suspectLeader(state: RaftState): void {
  if (!state.quiescent || state.role.kind !== "follower") return;
  state.quiescent = false;
  state.campaignSoon();
}
