/** Campaigning: a node without a leader starts a new term only after winning a pre-vote (§5.2, thesis §9.6). */
import { assert } from "../lib/assert.ts";
import type { RequestPreVoteResponse, RequestVoteResponse } from "./message.ts";
import { tally } from "./quorum.ts";
import { failReads } from "./read_index.ts";
import type { Candidate, PreCandidate } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./transitions.ts";

/** Starts an election with a pre-vote, which a leadership transfer skips. The node must be eligible (rule E8). */
export function campaign(state: RaftState, { transfer }: { transfer: boolean }): void {
  assert(state.mayCampaign, "a node campaigns that may not");
  assert(state.role.kind !== "leader", "a leader campaigns");
  failReads(state);
  if (transfer) becomeCandidate(state, { transfer });
  else becomePreCandidate(state);
}

/** Counts a pre-vote for the current campaign. Late responses to earlier campaigns are ignored (rule E3). */
export function stepPreCandidate(state: RaftState, candidate: PreCandidate, message: RequestPreVoteResponse): void {
  if (message.campaignTerm !== state.term + 1) return;
  candidate.votes.set(message.from, message.granted);
  const outcome = tally(state.membership, candidate.votes);
  if (outcome === "won") becomeCandidate(state, { transfer: false });
  else if (outcome === "lost")
    becomeFollower(state, { term: state.term, leader: null }, { reason: "refused", from: null });
}

/** Counts a real vote. */
export function stepCandidate(state: RaftState, candidate: Candidate, message: RequestVoteResponse): void {
  // Do not mix up votes that one node cast from different directories.
  const { from, granted, directory } = message;
  if ((candidate.directories.get(from) ?? directory) !== directory) return;
  candidate.directories.set(from, directory);
  candidate.votes.set(from, granted);
  decide(state, candidate);
}

/** Counts the candidate's own vote, which has just become durable. */
export function onVoteDurable(state: RaftState, candidate: Candidate): void {
  assert(state.vote === state.id, "a candidate has not voted for itself");
  if (candidate.votes.has(state.id)) return;
  candidate.votes.set(state.id, true);
  decide(state, candidate);
}

function decide(state: RaftState, candidate: Candidate): void {
  const outcome = tally(state.membership, candidate.votes);
  if (outcome === "won") becomeLeader(state);
  else if (outcome === "lost")
    becomeFollower(state, { term: state.term, leader: null }, { reason: "refused", from: null });
}

/** Restarts with a pre-vote if the election timed out. */
export function tickCandidate(state: RaftState): void {
  if (state.now >= state.electionDeadline) campaign(state, { transfer: false });
}
