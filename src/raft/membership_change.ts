/**
 * The leader's side of a membership change: validating it, completing it, and handling the leader's own removal (thesis
 * §4).
 */
import { committedInTerm } from "./commitment.ts";
import { transferFromRemoved } from "./leadership_transfer.ts";
import {
  directoryOf,
  isJoint,
  leaveJoint,
  type MembershipTarget,
  beginChange,
  membersOf,
  sameMembers,
  votersOf,
} from "./membership.ts";
import { emitMembershipChange } from "./membership_events.ts";
import { appendEntry } from "./proposals.ts";
import { majority } from "./quorum.ts";
import { confirmReads } from "./read_index.ts";
import type { MembershipPlan, MembershipProposal, MembershipRejection } from "./ready.ts";
import { newProgress } from "./replication.ts";
import type { Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { DirectoryNumber, Membership, NodeId } from "./types.ts";

/**
 * The maximum cluster size, also during a change. Each member costs the leader a stream, and large quorums are slow.
 */
const membersMax = 64;

/** The maximum number of retired ids, which every later configuration must carry. */
const retiredMax = 0xffff;

/**
 * Appends the first step towards `target`, which takes effect immediately (rule M1), or returns the reason for
 * rejection.
 */
export function changeMembership(state: RaftState, leader: Leader, target: MembershipTarget): MembershipProposal {
  const rejection = validateChange(state, leader, target);
  if (rejection !== null) return { ok: false, leader: state.id, ...rejection };
  appendMembership(state, leader, beginChange(state.membership, target));
  return { ok: true, id: state.log.last };
}

/** A dry run of {@link changeMembership} that also returns the final configuration. */
export function planMembership(state: RaftState, leader: Leader, target: MembershipTarget): MembershipPlan {
  const rejection = validateChange(state, leader, target);
  if (rejection !== null) return { ok: false, leader: state.id, ...rejection };
  const next = beginChange(state.membership, target);
  return { ok: true, after: isJoint(next) ? leaveJoint(next) : next };
}

interface Rejection {
  readonly reason: MembershipRejection;
  readonly nodes: readonly NodeId[];
}

function validateChange(state: RaftState, leader: Leader, target: MembershipTarget): Rejection | null {
  const { membership, log } = state;
  const reject = (reason: MembershipRejection, nodes: readonly NodeId[] = []): Rejection => ({ reason, nodes });
  if (leader.transfer !== null) return reject("transferring");
  if (!committedInTerm(state)) return reject("notReady");
  // A configuration that only binds members to directories changes no quorum, so it does not block a change.
  if (isJoint(membership) || log.memberships.changedIndex > log.commitIndex) return reject("changing");
  if (target.voters.length === 0) return reject("noVoters");
  const retired = [...target.voters, ...target.learners].filter((id) => membership.retired.includes(id));
  if (retired.length > 0) return reject("retired", retired);
  const next = beginChange(membership, target);
  if (sameMembers(next, membership)) return reject("unchanged");
  if (membersOf(next).length > membersMax || next.retired.length + membersMax > retiredMax) return reject("tooMany");
  return validateVoters(state, leader, target.voters);
}

/**
 * New voters must be caught up, and a majority of the target voters must be responsive. Otherwise the cluster could
 * come to depend on nodes that never respond (rule M8).
 */
function validateVoters(state: RaftState, leader: Leader, voters: readonly NodeId[]): Rejection | null {
  const added = voters.filter((id) => !state.membership.voters.includes(id));
  const lagging = added.filter((id) => !isCaughtUp(state, leader, id));
  if (lagging.length > 0) return { reason: "notCaughtUp", nodes: lagging };
  const silent = voters.filter((id) => !isResponsive(state, leader, id));
  if (voters.length - silent.length < majority(voters.length)) return { reason: "quorumLost", nodes: silent };
  // A new leader measures silence from its election, so a voter that was already down is not silent yet.
  const responded = voters.filter((id) => !silent.includes(id) && leader.progress.get(id)?.boot !== 0);
  return responded.length < majority(voters.length) ? { reason: "notReady", nodes: [] } : null;
}

/** Whether `id` responded within the silence timeout. A lost peer does not count again if that timeout grows. */
function isResponsive(state: RaftState, leader: Leader, id: NodeId): boolean {
  if (id === state.id) return true;
  const progress = leader.progress.get(id);
  return progress !== undefined && !progress.isLost && state.now - progress.contactAt < state.silenceMs;
}

/**
 * Whether a learner may be promoted: it is responsive and has everything that the log held one to two election timeouts
 * ago. Its last catch-up round thus took no longer than an election (thesis §4.2.1).
 */
function isCaughtUp(state: RaftState, leader: Leader, id: NodeId): boolean {
  const progress = leader.progress.get(id);
  if (progress === undefined || !isResponsive(state, leader, id) || progress.boot === 0) return false;
  return progress.matchIndex >= leader.pastLastIndex.earlier;
}

/**
 * Leaves a joint configuration once it is committed (rule M5), and transfers leadership away from a leader that the
 * change removed (rule M9).
 */
export function maybeEndChange(state: RaftState, leader: Leader): void {
  const { membership, log } = state;
  // Until it commits in its own term, a leader cannot know which quorum committed an inherited joint configuration.
  if (log.memberships.currentIndex > log.commitIndex || !committedInTerm(state)) return;
  notifyRemoved(state, leader);
  if (!state.isVoter) transferFromRemoved(state, leader);
  // Nothing is proposed during a leadership transfer; the next leader completes the change.
  else if (isJoint(membership) && leader.transfer === null) appendMembership(state, leader, leaveJoint(membership));
}

/** Notifies removed nodes. Otherwise they and their clients would find out only after an election timeout. */
function notifyRemoved(state: RaftState, leader: Leader): void {
  for (const id of leader.leaving) {
    if (!state.hasLeft(id)) continue;
    leader.leaving.delete(id);
    state.send({ kind: "Removed", ...state.envelope(id) });
  }
}

/**
 * Binds voters that have responded to their directories (rule P13); afterwards they count only on that directory.
 * Quorums do not change, so a binding needs no prior commit in this term (rule M3) and blocks no membership change. It
 * only waits for changes in flight, and so batches all voters that responded in the meantime.
 */
export function maybeBind(state: RaftState, leader: Leader): void {
  const { membership, log } = state;
  if (!hasBindableVoter(state, leader, membership)) return;
  if (leader.transfer !== null || isJoint(membership) || log.memberships.currentIndex > log.commitIndex) return;
  appendMembership(state, leader, membership);
}

function hasBindableVoter(state: RaftState, leader: Leader, membership: Membership): boolean {
  return votersOf(membership).some(
    (id) => directoryOf(membership, id) === 0 && reportedDirectory(state, leader, id) !== 0,
  );
}

/** The directory from which `id` responded to this leader; 0 if it has not responded. */
function reportedDirectory(state: RaftState, leader: Leader, id: NodeId): DirectoryNumber {
  return id === state.id ? state.options.directory : (leader.progress.get(id)?.directory ?? 0);
}

/** `membership` with a binding for every voter that has responded. */
function withBindings(state: RaftState, leader: Leader, membership: Membership): Membership {
  if (!hasBindableVoter(state, leader, membership)) return membership;
  const directories = new Map(membership.directories.map(({ id, directory }) => [id, directory]));
  for (const id of votersOf(membership)) {
    const directory = reportedDirectory(state, leader, id);
    if (directory !== 0 && !directories.has(id)) directories.set(id, directory);
  }
  return {
    ...membership,
    directories: [...directories].map(([id, directory]) => ({ id, directory })).sort((a, b) => a.id - b.id),
  };
}

/** Appends a configuration, including all known bindings, and puts it into effect. */
function appendMembership(state: RaftState, leader: Leader, membership: Membership): void {
  const before = state.membership;
  appendEntry(state, "membership", state.options.codec.encode(withBindings(state, leader, membership)));
  emitMembershipChange(state, before);
  const members = new Set(membersOf(membership));
  for (const id of leader.progress.keys()) {
    if (members.has(id)) continue;
    leader.progress.delete(id);
    leader.leaving.add(id);
  }
  for (const id of members) {
    if (id === state.id || leader.progress.has(id)) continue;
    leader.progress.set(id, newProgress(state, { session: ++leader.sessions, directory: 0 }));
  }
  // The reads may have been waiting only for removed nodes, so no further acknowledgement may come.
  confirmReads(state, leader);
}
