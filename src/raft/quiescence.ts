/**
 * Groups that rest: where nothing happens for a while, a leader offers that with a heartbeat, and once all members that can be heard have
 * agreed it sends no more. Then an idle group costs memory alone. A resting follower trusts that its driver notices when the
 * node of the leader falls silent; any other message, any request, and the driver wake a group.
 *
 * Nothing but the time at which elections begin depends on it. A resting leader holds no lease, for that counts from its
 * latest round; it confirms reads and commits entries by its members alone, who are awake once they answer. A resting follower
 * refuses votes as one that hears its leader (rules E2 and R4): that can only be too strict.
 */
import type { Heartbeat, Message } from "./message.ts";
import type { Follower, Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";

/** A follower that rests asks after five to ten minutes whether there is a leader at all, in case that it missed every sign. Milliseconds. */
const restMsMin = 5 * 60_000;

/** Whether the leader has had nothing to do for long enough, and each member that it hears has all that there is. */
export function mayRest(state: RaftState, leader: Leader): boolean {
  const { restAfterMs = Infinity } = state.options;
  const { log, now, busyAt, membership } = state;
  if (restAfterMs === Infinity || now - busyAt < restAfterMs) return false;
  if (log.commitIndex < log.lastIndex) return false;
  if (leader.transfer !== null || leader.leaving.size > 0 || leader.reads.hasWaiting) return false;
  if (membership.outgoing.length > 0 || !state.isVoter) return false;
  for (const { isLost, matchIndex, commitIndexSent } of leader.progress.values())
    if (!isLost && (matchIndex < log.lastIndex || commitIndexSent < log.commitIndex)) return false;
  // A leader without a quorum stays awake and steps down. Otherwise the group would appear to be available.
  const reachable = membership.voters.filter((id) => leader.progress.get(id)?.isLost !== true);
  return reachable.length > membership.voters.length / 2;
}

/** A member has agreed to rest, or cannot be heard: if that is true of all, nothing more is sent. */
export function maybeRest(state: RaftState, leader: Leader): void {
  if (leader.restRound !== leader.round || !mayRest(state, leader)) return;
  for (const { isLost, restRound } of leader.progress.values()) if (!isLost && restRound !== leader.round) return;
  state.rests = true;
  leader.heartbeatDeadline = Infinity;
}

/** Whether this follower has nothing to wait for but its leader's silence: then it rests from now on. */
export function followToRest(state: RaftState, follower: Follower, { rests = false, commitIndex }: Heartbeat): boolean {
  const { log } = state;
  if (!rests || log.lastIndex !== commitIndex || log.commitIndex !== commitIndex) return false;
  if (follower.receiving !== null || follower.readsAsked.size > 0 || follower.readsWaiting.length > 0) return false;
  state.rests = true;
  state.electionDeadline = state.now + restMsMin + state.random.integer(0, restMsMin);
  return true;
}

/** Whether a message tells a resting node anything: answers to what its leader sent before do not. */
export function wakes({ kind }: Message): boolean {
  return kind !== "HeartbeatResponse" && kind !== "AppendEntriesResponse";
}

/** There is something to do: the members are as fresh as if they had just been heard, for none was asked for anything. */
export function wake(state: RaftState): void {
  if (!state.rests) return;
  state.rests = false;
  const { role, now } = state;
  if (role.kind === "leader") {
    state.busyAt = now;
    role.heartbeatDeadline = now;
    role.contactSeenAt = now;
    for (const progress of role.progress.values()) if (!progress.isLost) progress.contactAt = now;
  } else if (role.kind === "follower" && role.leader !== null) {
    state.leaderHeard.at = now;
    state.onLeaderHeard(role.leader);
  }
}

/** The node of the leader is gone, as far as the driver knows: this follower campaigns as soon as any that waited in vain. */
export function missLeader(state: RaftState): void {
  if (!state.rests || state.role.kind !== "follower") return;
  state.rests = false;
  state.campaignSoon();
}
