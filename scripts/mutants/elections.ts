/** Bugs in elections: votes that are forgotten, given twice or too early, and leaders that should not be. */
import { mutant, type Mutant } from "./mutant.ts";

export const electionsMutants: readonly Mutant[] = [
  mutant("vote not persisted", {
    file: "src/raft/raft.ts",
    find: "{ term: state.term, vote: state.vote } : null;",
    replace: "{ term: state.term, vote: null } : null;",
  }),
  mutant("vote forgotten on restart", {
    file: "src/raft/state.ts",
    find: "this.vote = start.hardState.vote;",
    replace: "this.vote = null;",
  }),
  mutant(
    "two votes in a term",
    {
      file: "src/raft/request_vote.ts",
      find: 'if (state.vote !== null) return "has-voted";',
      replace: "",
    },
    {
      file: "src/raft/state.ts",
      find: 'assert(this.vote === null || this.vote === candidate, "a second vote in one term");',
      replace: "",
    },
  ),
  mutant("vote for a shorter log", {
    file: "src/raft/request_vote.ts",
    find: "isUpToDate(lastLog, state.log.last)",
    replace: "lastLog.term >= state.log.last.term",
  }),
  mutant("vote leaves before the disk has it", {
    file: "src/raft/state.ts",
    find: '      case "RequestVote":\n      case "RequestVoteResponse":\n      case "RequestLogEnd":',
    replace: `      case "RequestVote":
      case "RequestVoteResponse":
        this.messages.push(message);
        return;
      case "RequestLogEnd":`,
  }),
  mutant(
    "candidate wins before its own vote is durable",
    {
      file: "src/raft/transitions.ts",
      find: 'state.role = { kind: "candidate", votes: new Map(), directories: new Map(), isTransfer: transfer };',
      replace:
        'state.role = { kind: "candidate", votes: new Map([[state.id, true]]), directories: new Map(), isTransfer: transfer };',
    },
    {
      file: "src/raft/transitions.ts",
      find: 'assert(state.hardStateDurable, "the vote for ourselves left before it was durable");',
      replace: "",
    },
  ),
  mutant(
    "pre-vote counted as a vote",
    {
      file: "src/raft/transitions.ts",
      find: 'state.role = { kind: "candidate", votes: new Map(), directories: new Map(), isTransfer: transfer };',
      replace:
        'state.role = { kind: "candidate", votes: state.role.kind === "preCandidate" ? state.role.votes : new Map(), directories: new Map(), isTransfer: transfer };',
    },
    {
      file: "src/raft/election.ts",
      find: "if (candidate.votes.has(state.id)) return;",
      replace: "",
    },
  ),
  mutant("isolated leader never steps down", {
    file: "src/raft/leader.ts",
    find: "if (hasLostQuorum || state.isDiskStalled) {",
    replace: "if (state.now < 0) {",
  }),
  mutant("votes although a leader is heard", {
    file: "src/raft/request_vote.ts",
    find: 'return role.kind === "leader" ? hasQuorumContact(state, role) : state.quiescent || state.now < state.voteAllowedAt;',
    replace: 'return role.kind === "leader" && !hasQuorumContact(state, role) && state.now < 0;',
  }),
  mutant("transfer goes on proposing", {
    file: "src/raft/proposals.ts",
    find: 'if (leader.transfer !== null) return { ok: false, reason: "transferring", leader: state.id };',
    replace: "",
  }),
];
