/** The leader's work on each tick and after each loop iteration, including stepping down (§5.2, thesis §6.2). */
import { announceStored } from "./follower_commit.ts";
import { hasQuorumContact, quorumContactAt, startRound, wakeLearners } from "./heartbeats.ts";
import { sendTimeoutNow, transferFromRemoved } from "./leadership_transfer.ts";
import { maybeBind, maybeEndChange } from "./membership_change.ts";
import { readsDeadline, serveConfirmedReads } from "./read_index.ts";
import { maybeHandOver } from "./repair.ts";
import { replicateTo } from "./replication.ts";
import type { Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { becomeFollower } from "./transitions.ts";
import type { Millis } from "./types.ts";

/**
 * Steps down without a quorum (thesis §6.2) or a working disk (rule P16), times out a transfer, and sends heartbeats. A
 * leader that was paused sent no heartbeats and so got no responses. It retries before stepping down (rule X2), but
 * only once until a quorum responds; otherwise a leader that always runs late would never step down.
 */
export function tickLeader(state: RaftState, leader: Leader): void {
  const hasPaused = state.now - leader.roundStartedAt > state.options.electionTimeoutMs / 2;
  if (hasPaused && leader.resumedAt <= quorumContactAt(state, leader)) leader.resumedAt = state.now;
  const hasLostQuorum = !hasQuorumContact(state, leader) && state.now - leader.resumedAt >= state.silenceMs;
  if (hasLostQuorum || state.isDiskStalled) {
    const reason = hasLostQuorum ? "no-quorum" : "disk";
    wakeLearners(state, leader);
    becomeFollower(state, { term: state.term, leader: null }, { reason, from: null });
    return;
  }
  if (leader.transfer !== null && state.now >= leader.transfer.deadline) {
    const { wasSent, target } = leader.transfer;
    leader.transfer = null;
    state.emit({ kind: "transfer-failed", facts: { to: target } });
    if (!state.isVoter && wasSent) {
      // The target did not take over in time from this removed leader.
      becomeFollower(state, { term: state.term, leader: null }, { reason: "removed", from: null });
      return;
    }
    // Possibly to another voter: they are slow, and this node is still leader.
    if (!state.isVoter) transferFromRemoved(state, leader);
  }
  if (state.now < leader.heartbeatDeadline) return;
  if (leader.transfer !== null) leader.transfer.isSent = false;
  startRound(state, leader);
  maybeHandOver(state, leader);
}

/** The time of the leader's next timer. */
export function leaderDeadline(state: RaftState, leader: Leader): Millis {
  return Math.min(
    leader.heartbeatDeadline,
    leader.commitNotificationAt > state.now ? leader.commitNotificationAt : Infinity,
    leader.announceAt,
    readsDeadline(state, leader),
    leader.transfer?.deadline ?? Infinity,
  );
}

/** Sends the messages that this loop iteration's inputs require. */
export function flushLeader(state: RaftState, leader: Leader): void {
  maybeEndChange(state, leader);
  maybeBind(state, leader);
  serveConfirmedReads(state, leader);
  if (state.now >= readsDeadline(state, leader)) startRound(state, leader);
  for (const [to, progress] of leader.progress) replicateTo(state, leader, { to, progress });
  announceStored(state, leader);
  sendTimeoutNow(state, leader);
}
