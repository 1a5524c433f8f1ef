/** The receiver of RequestVote and its pre-vote, the same in every role: which candidate gets this node's vote (§5.2, §5.4.1). */
import type { FactsOf } from "../events/mod.ts";
import { refuseDirectory } from "./directories.ts";
import { hasQuorumContact } from "./heartbeats.ts";
import type { RequestPreVote, RequestVote } from "./message.ts";
import type { RaftState } from "./state.ts";
import type { EntryId } from "./types.ts";

/**
 * Whether a leader may be alive: this node heard one within the least election timeout, may have heard one before it
 * was restarted, or is one that a quorum still answers. Then candidates are ignored, terms and all, so that a node that was
 * cut off cannot disturb (thesis §4.2.3, rule E2), and so that a leader can rely on those that it heard (rules R4 and R6).
 */
export function hearsLeader(state: RaftState): boolean {
  const { role } = state;
  return role.kind === "leader" ? hasQuorumContact(state, role) : state.rests || state.now < state.votesFrom;
}

/** Says whether `message.from` could have our vote in the term that it names; changes nothing here (rule E3). */
export function answerPreVote(state: RaftState, message: RequestPreVote): void {
  if (message.term > state.term && hearsLeader(state)) {
    // Should the leader stay silent we only have to wait, perhaps longer than the candidate does: it need not ask again.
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
    term: granted ? message.term : state.term, // a refusal tells a candidate that lags in which term we are (rule E4)
    campaignTerm: message.term,
    granted,
  });
}

function preVoteRefusal(state: RaftState, message: RequestPreVote): RefusalReason | null {
  if (state.isElsewhere) return "directory";
  if (message.term <= state.term) return "past-term";
  return isUpToDate(state, message.lastLog) ? null : "log-behind";
}

/** Answers the pre-votes that came too early, once they may be given. */
export function answerWaitingPreVotes(state: RaftState): void {
  if (state.preVotesWaiting.size === 0 || hearsLeader(state)) return;
  const waiting = [...state.preVotesWaiting.values()];
  state.preVotesWaiting.clear();
  for (const message of waiting) if (!refuseDirectory(state, message)) answerPreVote(state, message);
}

/** Gives the vote of this term, if it is still ours to give and the candidate's log is as complete as ours. */
export function answerVote(state: RaftState, message: RequestVote): void {
  const refusal = voteRefusal(state, message);
  const granted = refusal === null;
  if (granted) {
    state.tell({ kind: "vote-granted", facts: { candidate: message.from } });
    state.voteFor(message.from);
    state.resetElectionTimer(); // only a vote that was given buys the candidate time (rule E7)
  } else tellRefusal(state, "vote-refused", message, refusal);
  state.send({ kind: "RequestVoteResponse", ...state.envelope(message.from), granted });
}

function voteRefusal(state: RaftState, message: RequestVote): RefusalReason | null {
  if (state.isElsewhere) return "directory";
  if (state.vote !== message.from) {
    if (state.vote !== null) return "has-voted";
    if (state.leader !== null) return "knows-leader";
  }
  // A term may have come to us from elsewhere; that we heard a leader in an earlier one binds us all the same (rule R4).
  if (!message.transfer && hearsLeader(state)) return leaderReason(state);
  return isUpToDate(state, message.lastLog) ? null : "log-behind";
}

/** Which leader keeps this node from voting for another one. */
export function leaderReason({ role }: RaftState): RefusalReason {
  return role.kind === "leader" ? "leads" : "hears-leader";
}

type RefusalReason = FactsOf<"vote-refused">["reason"];

/** Tells that a candidate does not get a vote, with what the reason may rest on. */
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
