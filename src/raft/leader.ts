/** What a leader does as time passes and at the end of each turn; it steps down when it cannot hold leadership (§5.2, thesis §6.2). */
import { hasQuorumContact, quorumContactAt, startRound } from "./heartbeats.ts";
import { sendTimeoutNow, transferFromRemoved } from "./leadership_transfer.ts";
import { maybeBind, maybeEndChange } from "./membership_change.ts";
import { readsDeadline } from "./read_index.ts";
import { replicateTo } from "./replication.ts";
import type { Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { becomeFollower } from "./transitions.ts";
import type { Millis } from "./types.ts";

/**
 * Steps down without a quorum (thesis §6.2) or a disk (rule P16), ends a transfer that takes too long, and sends heartbeats.
 * A leader that could not run for a while sent none in that time, so that there was nothing to answer: it asks again before it
 * steps down (rule X2), but only once until a quorum answers, or a leader that always runs late would never step down.
 */
export function tickLeader(state: RaftState, leader: Leader): void {
  const hasPaused = state.now - leader.roundStartedAt > state.options.electionTimeoutMs / 2;
  if (hasPaused && leader.resumedAt <= quorumContactAt(state, leader)) leader.resumedAt = state.now;
  const isAlone = !hasQuorumContact(state, leader) && state.now - leader.resumedAt >= state.silenceMs;
  if (isAlone || state.diskHangs) {
    const reason = isAlone ? "no-quorum" : "disk";
    becomeFollower(state, { term: state.term, leader: null }, { reason, from: null });
    return;
  }
  if (leader.transfer !== null && state.now >= leader.transfer.deadline) {
    const { wasSent, target } = leader.transfer;
    leader.transfer = null;
    state.tell({ kind: "transfer-failed", facts: { to: target } });
    if (!state.isVoter && wasSent) {
      becomeFollower(state, { term: state.term, leader: null }, { reason: "removed", from: null }); // the target did not take over in time from a removed leader
      return;
    }
    if (!state.isVoter) transferFromRemoved(state, leader); // perhaps to another voter: they are slow, and this node still leads them
  }
  if (state.now < leader.heartbeatDeadline) return;
  if (leader.transfer !== null) leader.transfer.isSent = false;
  startRound(state, leader);
}

/** When a leader has something to do next. */
export function leaderDeadline(state: RaftState, leader: Leader): Millis {
  return Math.min(
    leader.heartbeatDeadline,
    leader.newsFrom > state.now ? leader.newsFrom : Infinity,
    readsDeadline(state, leader),
    leader.transfer?.deadline ?? Infinity,
  );
}

/** Sends what the turn's inputs made necessary. */
export function flushLeader(state: RaftState, leader: Leader): void {
  maybeEndChange(state, leader);
  maybeBind(state, leader);
  if (state.now >= readsDeadline(state, leader)) startRound(state, leader);
  for (const [to, progress] of leader.progress) replicateTo(state, leader, { to, progress });
  sendTimeoutNow(state, leader);
}
