/** The receiver of RequestVote and RequestPreVote, in every role: decides whether to grant a vote (§5.2, §5.4.1). */
import type { FactsOf } from "../events/mod.ts";
import { refuseDirectory } from "./directories.ts";
import { hasQuorumContact } from "./heartbeats.ts";
import type { RequestPreVote, RequestVote } from "./message.ts";
import type { RaftState } from "./state.ts";
import type { EntryId } from "./types.ts";

/**
 * Whether a leader may be alive: this node heard from one within the minimum election timeout, may have done so before
 * a restart, or is itself a leader with a quorum. Candidates and their terms are then ignored, so that a partitioned
 * node cannot disrupt the group (thesis §4.2.3, rule E2) and a leader can rely on its lease (rules R4 and R6).
 */
export function hearsLeader(state: RaftState): boolean {
  const { role } = state;
  return role.kind === "leader" ? hasQuorumContact(state, role) : state.rests || state.now < state.votesFrom;
}

/** Reports whether we would vote for `message.from` in the given term. Changes neither term nor vote (rule E3). */
export function answerPreVote(state: RaftState, message: RequestPreVote): void {
  if (message.term > state.term && hearsLeader(state)) {
    // Our timeout may expire after the candidate's. Keep the request, so that it need not retry if the leader stays
    // silent.
    if (state.role.kind !== "leader") state.preVotesWaiting.set(message.from, message);
    tellRefusal(state, "pre-vote-refused", message, leaderReason(state));
    return;
  }
  const refusal = preVoteRefusal(state, message);
  const granted = refusal === null;
  if (granted) state.tell({ kind: "pre-vote-granted", facts: { candidate: message.from, forTerm: message.term } });
  else tellRefusal(state, "pre-vote-refused", message, refusal);
  state.send({
    kind: "RequestPreVoteResponse",
    ...state.envelope(message.from),
    term: granted ? message.term : state.term, // a rejection gives a lagging candidate our term (rule E4)
    campaignTerm: message.term,
    granted,
  });
}

function preVoteRefusal(state: RaftState, message: RequestPreVote): RefusalReason | null {
  if (state.isElsewhere) return "directory";
  if (message.term <= state.term) return "past-term";
  return isUpToDate(state, message.lastLog) ? null : "log-behind";
}

/** Responds to deferred pre-votes once the leader has timed out. */
export function answerWaitingPreVotes(state: RaftState): void {
  if (state.preVotesWaiting.size === 0 || hearsLeader(state)) return;
  const waiting = [...state.preVotesWaiting.values()];
  state.preVotesWaiting.clear();
  for (const message of waiting) if (!refuseDirectory(state, message)) answerPreVote(state, message);
}

/** Grants this term's vote if it is still available and the candidate's log is at least as up to date as ours. */
export function answerVote(state: RaftState, message: RequestVote): void {
  const refusal = voteRefusal(state, message);
  const granted = refusal === null;
  if (granted) {
    state.tell({ kind: "vote-granted", facts: { candidate: message.from } });
    state.voteFor(message.from);
    state.resetElectionTimer(); // only a granted vote resets the timer (rule E7)
  } else tellRefusal(state, "vote-refused", message, refusal);
  state.send({ kind: "RequestVoteResponse", ...state.envelope(message.from), granted });
}

function voteRefusal(state: RaftState, message: RequestVote): RefusalReason | null {
  if (state.isElsewhere) return "directory";
  if (state.vote !== message.from) {
    if (state.vote !== null) return "has-voted";
    if (state.leader !== null) return "knows-leader";
  }
  // We may have learned this term from another node. An earlier term's leader lease still binds us (rule R4).
  if (!message.transfer && hearsLeader(state)) return leaderReason(state);
  return isUpToDate(state, message.lastLog) ? null : "log-behind";
}

/** The rejection reason when a live leader prevents a vote. */
export function leaderReason({ role }: RaftState): RefusalReason {
  return role.kind === "leader" ? "leads" : "hears-leader";
}

type RefusalReason = FactsOf<"vote-refused">["reason"];

/** Emits an event for a rejected vote, with the state behind the decision. */
export function tellRefusal(
  state: RaftState,
  kind: "vote-refused" | "pre-vote-refused",
  { from, term }: RequestVote | RequestPreVote,
  reason: RefusalReason,
): void {
  const { leader, vote, log } = state;
  const { index, term: lastTerm } = log.last;
  state.tell({
    kind,
    facts: { candidate: from, forTerm: term, reason, leader, votedFor: vote, lastIndex: index, lastTerm },
  });
}

/** §5.4.1: the later last term wins, then the longer log. */
function isUpToDate(state: RaftState, candidate: EntryId): boolean {
  const own = state.log.last;
  return candidate.term > own.term || (candidate.term === own.term && candidate.index >= own.index);
}
