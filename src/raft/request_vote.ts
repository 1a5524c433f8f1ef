/** The receiver of RequestVote and RequestPreVote, in every role: decides whether to grant a vote (§5.2, §5.4.1). */
import type { FactsOf } from "../events/mod.ts";
import { isPartner } from "./commit_floor.ts";
import { rejectWrongDirectory } from "./directories.ts";
import { hasQuorumContact } from "./heartbeats.ts";
import { isUpToDate } from "./log_order.ts";
import type { RequestPreVote, RequestVote } from "./message.ts";
import type { RaftState } from "./state.ts";

/**
 * Whether a leader may be alive: this node heard from one within the minimum election timeout, may have done so before
 * a restart, or is itself a leader with a quorum. Candidates and their terms are then ignored, so that a partitioned
 * node cannot disrupt the group (thesis §4.2.3, rule E2) and a leader can rely on its lease (rules R4 and R6).
 */
export function hasLiveLeader(state: RaftState): boolean {
  const { role } = state;
  return role.kind === "leader" ? hasQuorumContact(state, role) : state.quiescent || state.now < state.voteAllowedAt;
}

/** Reports whether we would vote for `message.from` in the given term. Changes neither term nor vote (rule E3). */
export function handlePreVote(state: RaftState, message: RequestPreVote): void {
  if (message.term > state.term && hasLiveLeader(state)) {
    // Our timeout may expire after the candidate's. Keep the request, so that it need not retry if the leader stays
    // silent.
    if (state.role.kind !== "leader") state.preVotesWaiting.set(message.from, message);
    emitRejection(state, "pre-vote-refused", message, leaderReason(state));
    return;
  }
  const rejection = preVoteRejection(state, message);
  const granted = rejection === null;
  if (granted) state.emit({ kind: "pre-vote-granted", facts: { candidate: message.from, forTerm: message.term } });
  else emitRejection(state, "pre-vote-refused", message, rejection);
  state.send({
    kind: "RequestPreVoteResponse",
    ...state.envelope(message.from),
    term: granted ? message.term : state.term, // a rejection gives a lagging candidate our term (rule E4)
    campaignTerm: message.term,
    granted,
  });
}

function preVoteRejection(state: RaftState, message: RequestPreVote): RejectionReason | null {
  if (state.hasWrongDirectory) return "directory";
  if (message.term <= state.term) return "past-term";
  return hasCommittedEntries(state, message) ? null : "log-behind";
}

/** Responds to deferred pre-votes once the leader has timed out. */
export function handleDeferredPreVotes(state: RaftState): void {
  if (state.preVotesWaiting.size === 0 || hasLiveLeader(state)) return;
  const waiting = [...state.preVotesWaiting.values()];
  state.preVotesWaiting.clear();
  for (const message of waiting) if (!rejectWrongDirectory(state, message)) handlePreVote(state, message);
}

/** Grants this term's vote if it is still available and the candidate's log is at least as up to date as ours. */
export function handleVote(state: RaftState, message: RequestVote): void {
  const rejection = voteRejection(state, message);
  const granted = rejection === null;
  if (granted) {
    state.emit({ kind: "vote-granted", facts: { candidate: message.from } });
    state.voteFor(message.from);
    state.resetElectionTimer(); // only a granted vote resets the timer (rule E7)
  } else emitRejection(state, "vote-refused", message, rejection);
  state.send({ kind: "RequestVoteResponse", ...state.envelope(message.from), granted });
}

function voteRejection(state: RaftState, message: RequestVote): RejectionReason | null {
  if (state.hasWrongDirectory) return "directory";
  if (state.vote !== message.from) {
    if (state.vote !== null) return "has-voted";
    if (state.leader !== null) return "knows-leader";
  }
  // We may have learned this term from another node. An earlier term's leader lease still binds us (rule R4).
  if (!message.transfer && hasLiveLeader(state)) return leaderReason(state);
  return hasCommittedEntries(state, message) ? null : "log-behind";
}

/** The rejection reason when a live leader prevents a vote. */
export function leaderReason({ role }: RaftState): RejectionReason {
  return role.kind === "leader" ? "leads" : "hears-leader";
}

type RejectionReason = FactsOf<"vote-refused">["reason"];

/** Emits an event for a rejected vote, with the state behind the decision. */
export function emitRejection(
  state: RaftState,
  kind: "vote-refused" | "pre-vote-refused",
  { from, term }: RequestVote | RequestPreVote,
  reason: RejectionReason,
): void {
  const { leader, vote, log } = state;
  const { index, term: lastTerm } = log.last;
  state.emit({
    kind,
    facts: { candidate: from, forTerm: term, reason, leader, votedFor: vote, lastIndex: index, lastTerm },
  });
}

/** Whether the candidate has every committed entry that this node has acknowledged, even a forgotten one (rule P18). */
function hasCommittedEntries(state: RaftState, message: RequestVote | RequestPreVote): boolean {
  if (isPartner(state, message)) return true;
  const { lastLog } = message;
  return isUpToDate(lastLog, state.log.last) && state.reachesFloor(lastLog);
}
