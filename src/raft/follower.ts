/** A follower replicates the log of its term's leader, and campaigns if the leader is silent (§5.2, §5.3). */
import { assert, unreachable } from "../lib/assert.ts";
import { appendEntries } from "./append_entries.ts";
import { probeVoters, updateFloor } from "./commit_floor.ts";
import { commitUpTo } from "./commitment.ts";
import { campaign } from "./election.ts";
import { stepInstallSnapshot } from "./install_snapshot.ts";
import { votersOf } from "./membership.ts";
import type { AppendEntries, Heartbeat, InstallSnapshot } from "./message.ts";
import { failReads, sendReadIndex } from "./read_index.ts";
import { maybeQuiesceFollower, mustAskForLeader } from "./quiescence.ts";
import { defersCampaign, wakeLeader } from "./repair.ts";
import type { Follower } from "./roles.ts";
import type { RaftState } from "./state.ts";

/** Handles a message from the leader of this term. */
export function stepFollower(
  state: RaftState,
  follower: Follower,
  message: AppendEntries | InstallSnapshot | Heartbeat,
): void {
  assert(follower.leader === null || follower.leader === message.from, "two leaders in one term");
  if (follower.leader === null) state.emit({ kind: "leader-followed", facts: { leader: message.from } });
  follower.leader = message.from;
  state.isInvited = false;
  if (message.kind === "Heartbeat") state.leasedUntil = Math.max(state.leasedUntil, state.now + message.leaseMs);
  state.onLeaderContact(message.from);
  switch (message.kind) {
    case "AppendEntries":
      state.send({
        kind: "AppendEntriesResponse",
        ...state.envelope(message.from),
        session: message.session,
        boot: state.boot,
        outcome: appendEntries(state, message),
      });
      updateFloor(state);
      return;
    case "InstallSnapshot":
      stepInstallSnapshot(state, follower, message);
      return;
    case "Heartbeat":
      // The leader caps this at our match index, but never commit past the end of the log regardless (rule P15).
      commitUpTo(state, Math.min(message.commitIndex, state.log.lastIndex));
      state.send({
        kind: "HeartbeatResponse",
        ...state.envelope(message.from),
        session: message.session,
        boot: state.boot,
        round: message.round,
        ...(maybeQuiesceFollower(state, follower, message) && { quiescent: true }),
        ...(state.needsRepair && { needsRepair: true }),
        ...(state.countedIndex > message.commitIndex && { countedIndex: state.countedIndex }),
      });
      return;
    default:
      unreachable(message);
  }
}

/** Campaigns on an election timeout. Otherwise resends the latest ReadIndex request, which may have been lost. */
export function tickFollower(state: RaftState, follower: Follower): void {
  if (state.now >= state.electionDeadline) {
    state.emit({ kind: "election-timeout", facts: { leader: follower.leader, silentMs: state.leaderlessMs } });
    if (state.needsRepair) wakeLeader(state);
    if (state.floor !== null || mustAskForLeader(state)) probeVoters(state);
    if (state.mayCampaign && follower.receiving === null && !defersCampaign(state))
      campaign(state, { transfer: false });
    else forgetLeader(state, follower);
    return;
  }
  // Use the same expression as `Raft.deadline`: with rounding, a subtraction could miss that deadline.
  if (follower.readsInFlight.size > 0 && state.now >= follower.readsSentAt + state.options.heartbeatMs)
    sendReadIndex(state, follower, { lease: false });
}

/**
 * The leader's process appears to have ended, so this follower stops waiting for it (rule E9). The report may be wrong.
 * The follower therefore honors the lease that it granted, and pre-vote protects a leader that a quorum still hears.
 */
export function onLeaderDown(state: RaftState, follower: Follower): void {
  const { group } = state.options;
  state.quiescent = false;
  state.voteAllowedAt = Math.max(state.now, state.leasedUntil);
  // All followers get the report at about the same time. They campaign in a fixed order to avoid a split vote.
  const others = votersOf(state.membership).filter((id) => id !== follower.leader);
  const rank = others.includes(state.id) ? (others.indexOf(state.id) + group) % others.length : others.length;
  state.electionDeadline = Math.min(
    state.electionDeadline,
    state.voteAllowedAt + (rank * state.leaderlessTimeoutMs) / 8,
  );
}

/**
 * Learners never campaign, nor does a follower that is still receiving a snapshot (rule E8) or is below its floor. They
 * only forget the silent leader and discard any partial snapshot.
 */
function forgetLeader(state: RaftState, follower: Follower): void {
  failReads(state);
  follower.leader = null;
  follower.receiving = null;
  state.resetElectionTimer();
}
