/** Heartbeat rounds, by which a leader maintains its leadership and checks its quorum (§5.2, thesis §6.2). */
import { committedInTerm } from "./commitment.ts";
import { readIndexOf } from "./follower_commit.ts";
import type { Progress } from "./progress.ts";
import { quorumValue } from "./quorum.ts";
import { confirmReads } from "./read_index.ts";
import { maybeQuiesce, mayQuiesce } from "./quiescence.ts";
import type { Leader } from "./roles.ts";
import { checkSnapshotStall } from "./send_snapshot.ts";
import type { RaftState } from "./state.ts";
import type { Millis, NodeId } from "./types.ts";

/** Starts a heartbeat round. Its acknowledgements confirm all waiting reads, which arrived before it (rule R2). */
export function startRound(state: RaftState, leader: Leader): void {
  const contactAt = quorumContactAt(state, leader);
  state.timeouts.onLate(contactAt - leader.contactSeenAt - state.heartbeatMs, state.now);
  leader.contactSeenAt = contactAt;
  leader.round++;
  leader.roundStartedAt = state.now;
  leader.heartbeatDeadline = nextHeartbeatAt(state);
  const leaseMs = leader.lease.onRound({ round: leader.round, startedAt: state.now }, state.options);
  const { later, laterAt } = leader.pastLastIndex;
  if (state.now - laterAt >= state.options.electionTimeoutMs) {
    leader.pastLastIndex = { earlier: later, later: state.log.lastIndex, laterAt: state.now };
  }
  if (leader.reads.hasWaiting && committedInTerm(state))
    leader.reads.start({ round: leader.round, index: readIndexOf(state, leader), startedAt: state.now });
  const quiescent = mayQuiesce(state, leader);
  leader.quiesceRound = quiescent ? leader.round : 0;
  for (const [to, progress] of leader.progress) {
    if (progress.isLost && state.options.takeTransferSlot !== undefined) checkSnapshotStall(state, leader, progress);
    // The log cannot continue that snapshot, and the transfer would keep its files until the follower returns.
    if (progress.isLost && (progress.sending?.snapshot.index ?? Infinity) < state.log.compacted.index)
      progress.abortSnapshot(++leader.sessions);
    sendHeartbeat(state, { to, progress, round: leader.round, quiescent, leaseMs });
    maybeEmitPeerLost(state, to, progress);
  }
  confirmReads(state, leader); // a cluster of one has no acknowledgements to wait for
  maybeQuiesce(state, leader);
}

/**
 * Withdraws a proposal of quiescence before the leader steps down. The next pre-vote wakes the voters, but a learner gets
 * none, and would name this leader for minutes.
 */
export function wakeLearners(state: RaftState, leader: Leader): void {
  if (leader.quiesceRound === 0) return;
  for (const [to, progress] of leader.progress)
    if (state.membership.learners.includes(to))
      sendHeartbeat(state, { to, progress, round: leader.round, quiescent: false, leaseMs: 0 });
}

/** The groups of spaces align their heartbeats, so that a node sends them all in one loop iteration. */
function nextHeartbeatAt({ now, heartbeatMs, options }: RaftState): Millis {
  if (options.group === 0) return now + heartbeatMs;
  // Wait at least a quarter interval, or the next heartbeat would immediately follow a late one.
  return heartbeatMs * Math.ceil(now / heartbeatMs + 1 / 4);
}

function maybeEmitPeerLost(state: RaftState, peer: NodeId, progress: Progress): void {
  const silentMs = state.now - progress.contactAt;
  if (progress.isLost || silentMs < state.options.electionTimeoutMs || silentMs < state.silenceMs) return;
  progress.isLost = true;
  state.emit({ kind: "peer-lost", facts: { peer, silentMs } });
}

/** The commit index in a heartbeat must not exceed what the follower is known to store (rule L3). */
export function sendHeartbeat(
  state: RaftState,
  {
    to,
    progress,
    round,
    quiescent,
    leaseMs,
  }: { to: NodeId; progress: Progress; round: number; quiescent: boolean; leaseMs: Millis },
): void {
  const commitIndex = Math.min(progress.matchIndex, state.log.commitIndex);
  progress.onHeartbeatSent(round, state.now);
  const { session } = progress;
  state.send({
    kind: "Heartbeat",
    ...state.envelope(to),
    commitIndex,
    round,
    session,
    leaseMs,
    ...(quiescent && { quiescent }),
  });
}

/**
 * Whether a quorum responded within the silence timeout. If not, another node may be leader by now (rules E2 and E5).
 */
export function hasQuorumContact(state: RaftState, leader: Leader): boolean {
  return state.now - quorumContactAt(state, leader) < state.silenceMs;
}

/** The latest time since which a whole quorum has responded. */
export function quorumContactAt(state: RaftState, leader: Leader): Millis {
  return quorumValue(state.membership, (id) =>
    id === state.id ? state.now : (leader.progress.get(id)?.contactAt ?? 0),
  );
}
