/**
 * Repair of a replica by a snapshot, if its corrupt values or entries cannot be replaced one by one. Indexes, terms and
 * votes are intact, so the replica keeps voting and acknowledging entries.
 *
 * A follower reports the corruption in every heartbeat response until a snapshot has replaced its state. The leader sends
 * that snapshot alongside the log, so that the follower keeps counting towards the quorum. A leader cannot be sent a
 * snapshot, and first hands its leadership over.
 */
import { startTransfer } from "./leadership_transfer.ts";
import { votersOf } from "./membership.ts";
import type { Progress } from "./progress.ts";
import { wake } from "./quiescence.ts";
import type { Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { becomeFollower } from "./transitions.ts";
import type { NodeId } from "./types.ts";

/** A corrupt replica campaigns only after the group has had no leader for this many campaign timeouts. */
const campaignDelayTimeouts = 3;
/** A handover blocks proposals. It is repeated after this many campaign timeouts, doubling up to the maximum. */
const handoverRetryTimeouts = { min: 4, max: 64 };

/** Marks the replica as corrupt until it installs a snapshot. Idempotent. */
export function requestRepair(state: RaftState): void {
  if (state.needsRepair) return;
  state.needsRepair = true;
  const { quiescent, role } = state;
  wake(state);
  if (role.kind === "leader") role.heartbeatDeadline = state.now;
  else if (quiescent) wakeLeader(state);
}

/** A quiescent leader sends no heartbeat to respond to. This response belongs to no session, and only wakes it. */
export function wakeLeader(state: RaftState): void {
  const { from } = state.lastLeaderContact;
  if (from === 0) return;
  const { boot } = state;
  state.send({ kind: "HeartbeatResponse", ...state.envelope(from), session: 0, boot, round: 0, needsRepair: true });
}

/** Whether another voter exists, which could supply a snapshot. */
export function isRepairable({ membership, id }: Readonly<RaftState>): boolean {
  return votersOf(membership).some((voter) => voter !== id);
}

/** Whether to leave the election to the healthy voters for now. This node may be the only one that can win it. */
export function defersCampaign(state: Readonly<RaftState>): boolean {
  return state.needsRepair && isRepairable(state) && state.leaderlessMs < campaignDelayTimeouts * state.campaignMs;
}

/** Whether a corrupt node that has no other leader is about to get one: by its handover, or by a recent election. */
export function expectsHealthyLeader(state: Readonly<RaftState>): boolean {
  const { role, membership, now } = state;
  if (role.kind !== "leader") return state.leader === null && defersCampaign(state);
  if (role.transfer !== null) return true;
  const isHealthy = (progress?: Progress): boolean => progress?.isLost === false && !progress.needsRepair;
  return now >= role.handover.retryAt && membership.voters.some((id) => isHealthy(role.progress.get(id)));
}

/**
 * Whether the leader's driver must take a snapshot now: for a corrupt follower, or to replace a corrupt entry that a
 * follower lacks.
 */
export function isSnapshotWanted({ role, log, snapshot, needsRepair }: Readonly<RaftState>): boolean {
  if (role.kind !== "leader") return false;
  if (needsRepair && log.corrupt.some((index) => index <= log.appliedIndex)) return true;
  for (const { repairIndex } of role.progress.values())
    if (repairIndex > (snapshot?.index ?? 0) && repairIndex <= log.appliedIndex) return true;
  return false;
}

/**
 * A corrupt leader transfers leadership to a healthy voter (rule S11). No voter can catch up past a corrupt entry, which
 * only this node may hold. A leader with such an entry steps down, so that the others can elect a leader without it.
 */
export function maybeHandOver(state: RaftState, leader: Leader): void {
  if (!state.needsRepair || leader.transfer !== null || !isRepairable(state)) return;
  const { now, campaignMs, log } = state;
  const { attempts, retryAt } = leader.handover;
  const targets = [...leader.progress].filter(([id, progress]) => canTakeOver(state, leader, { id, progress }));
  const [target] = targets[attempts % targets.length] ?? [];
  if (target !== undefined && now >= retryAt) {
    const timeouts = Math.min(handoverRetryTimeouts.min * 2 ** attempts, handoverRetryTimeouts.max);
    leader.handover = { attempts: attempts + 1, retryAt: now + timeouts * campaignMs };
    startTransfer(state, leader, target);
  } else if (log.corrupt.some((index) => index > log.handedOutIndex) && now - leader.since >= campaignMs)
    becomeFollower(state, { term: state.term, leader: null }, { reason: "corrupt", from: null });
}

/** Whether a voter has reported that it is healthy, keeps up, and needs none of the corrupt entries. */
function canTakeOver(
  { membership, log, now, options }: RaftState,
  leader: Leader,
  { id, progress }: { readonly id: NodeId; readonly progress: Progress },
): boolean {
  if (!membership.voters.includes(id) || !progress.hasReportedHealth || progress.needsRepair) return false;
  if (progress.state !== "replicate" || now - progress.contactAt >= options.electionTimeoutMs) return false;
  return progress.matchIndex >= Math.max(leader.pastLastIndex.earlier, ...log.corrupt);
}
