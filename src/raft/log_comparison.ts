/**
 * The election after an accepted loss (rule P19). The operator has given up only the entries that no reachable node has, and
 * which nodes are reachable is known only now. So the node asks every node for the end of its log, and raises its floor to
 * the newest. It votes and campaigns once each node has responded, or has stayed silent for a while.
 *
 * The newest log may be that of a learner, which is then invited to campaign. Raft needs a majority of the voters for an
 * election, but no candidate that is a voter. Like a removed leader, the learner hands over after its first commit (rule M9).
 */
import { isAbsent, partnerOf } from "./commit_floor.ts";
import { isUpToDate } from "./log_order.ts";
import { membersOf, newMembership } from "./membership.ts";
import type { LogEnd, Message, RequestLogEnd } from "./message.ts";
import type { RaftState } from "./state.ts";
import { becomeFollower } from "./transitions.ts";
import type { EntryId, NodeId, Restored } from "./types.ts";

/** Requests are counted, not timed, so that a pause of this node makes no other node look silent. */
const requestsPerTimeout = 2;
const silentRequests = 5 * requestsPerTimeout;

/** Whether this node has a floor that the operator has lowered. */
export function isComparing({ floor }: Readonly<RaftState>): boolean {
  return floor?.epoch !== undefined;
}

/** The only voter of a group has lost that fact with its whole log. A leader's first entries record the voters again. */
export function withOnlyVoter(restored: Restored, id: NodeId): Restored {
  const { floor, lastIndex } = restored;
  const isOnlyVoter = floor?.epoch !== undefined && floor.partner === id && lastIndex === 0;
  return isOnlyVoter ? { ...restored, membership: newMembership({ voters: [id] }) } : restored;
}

/** Sends the next round of requests, if it is due. */
export function tickComparison(state: RaftState): void {
  const { comparison, floor, now, options } = state;
  if (floor?.epoch === undefined || now < comparison.requestAt) return;
  comparison.requestAt = now + options.electionTimeoutMs / requestsPerTimeout;
  decide(state);
  const needsCandidate = comparison.isComplete && !state.mayCampaign && !mayHaveRivals(state);
  for (const to of otherNodes(state)) {
    const end = comparison.logEnds.get(to);
    if (end === undefined) comparison.unanswered.set(to, (comparison.unanswered.get(to) ?? 0) + 1);
    const invites = needsCandidate && end !== undefined && isUpToDate(end, floor) && !isUpToDate(state.log.last, end);
    state.send({ kind: "RequestLogEnd", ...state.envelope(to), invites });
  }
}

/** Call it for each message, before its sender is noted as heard. Nodes often return together, so the wait begins again. */
export function onPeerHeard(state: RaftState, message: Message): void {
  if (!isComparing(state)) return exchangeLogEnds(state, message);
  const { from } = message;
  if (!isAbsent(state, from)) return;
  state.comparison.logEnds.delete(from);
  state.comparison.unanswered.clear();
  decide(state);
}

/**
 * Accepting a loss stops the node, perhaps before the command has run on the others. So the nodes that wait tell each other the
 * ends of their logs beforehand, with each probe. Compatibility (0.7.0): the message is a pre-vote for term 0, which any
 * release rejects.
 */
function exchangeLogEnds(state: RaftState, message: Message): void {
  if (message.kind !== "RequestPreVote" && message.kind !== "RequestPreVoteResponse") return;
  const term = message.kind === "RequestPreVote" ? message.term : message.campaignTerm;
  const isProbe = term > 0 && (message.kind === "RequestPreVoteResponse" || message.lastLog.index === 0);
  if (isProbe && state.leader === null && !state.isRemoved)
    state.send({ kind: "RequestPreVote", ...state.envelope(message.from), term: 0, lastLog: state.log.last });
  if (term === 0 && message.kind === "RequestPreVote") state.comparison.logEnds.set(message.from, message.lastLog);
}

/** Every node responds, whatever its role, term or floor. A removed node cannot pass its entries on. */
export function stepRequestLogEnd(state: RaftState, { from, invites }: RequestLogEnd): void {
  if (invites && state.leader === null) state.isInvited = true;
  state.send({ kind: "LogEnd", ...state.envelope(from), lastLog: state.isRemoved ? noEntry : state.log.last });
}

/** The floor stays raised if the sender fails afterwards. Only the operator gives up entries that a node was seen to have. */
export function stepLogEnd(state: RaftState, { from, lastLog }: LogEnd): void {
  const { floor } = state;
  if (floor?.epoch === undefined) return;
  state.comparison.logEnds.set(from, lastLog);
  if (!isUpToDate(floor, lastLog)) state.setFloor({ ...floor, ...lastLog });
  decide(state);
}

/** The response of a node that has no replica of the group. */
export function emptyLogEnd({ group, from, to }: RequestLogEnd, directory: number): LogEnd {
  return { kind: "LogEnd", group, from: to, to: from, term: 0, directory, lastLog: noEntry };
}

const noEntry: EntryId = { index: 0, term: 0 };

function decide(state: RaftState): void {
  const { comparison, floor, log } = state;
  const isSettled = (node: NodeId): boolean =>
    comparison.logEnds.has(node) || (comparison.unanswered.get(node) ?? 0) >= silentRequests;
  const wouldLeadRivals = mayHaveRivals(state) && floor !== null && isUpToDate(log.last, floor);
  comparison.isComplete =
    state.options.clusterNodes?.() !== null && otherNodes(state).every(isSettled) && !wouldLeadRivals;
  if (state.role.kind !== "follower" && !state.mayCampaign)
    becomeFollower(state, { term: state.term, leader: null }, { reason: "corrupt", from: null });
}

/** A log from before the other voters joined needs no vote but this node's, while silent voters can elect another leader. */
function mayHaveRivals(state: RaftState): boolean {
  const { comparison, floor, membership, id } = state;
  const isOutgrown = partnerOf(membership, id) === id && floor?.partner !== id;
  return isOutgrown && !otherNodes(state).every((node) => comparison.logEnds.has(node));
}

/** The log may have lost the entry that added a member, so the other nodes of the cluster are asked too. */
function otherNodes({ membership, options, id }: RaftState): readonly NodeId[] {
  return [...new Set([...membersOf(membership), ...(options.clusterNodes?.() ?? [])])].filter((node) => node !== id);
}
