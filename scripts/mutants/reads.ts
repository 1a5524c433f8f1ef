/** Bugs in the confirmation of a leader by a follower's request for a read index (rule R9). */
import { type Edit, mutant, type Mutant, wholeMutant } from "./mutant.ts";

const file = "src/raft/read_index.ts";

function quorumTest(replace: string): Edit {
  return {
    file,
    find: "remembersVotes(progress, message) && isQuorumWith(state, from)",
    replace: `remembersVotes(progress, message) && ((sender) => ${replace})(from)`,
  };
}

const noQuorum = quorumTest("true");
const learnerVotes = quorumTest(
  `quorumValue(state.membership, (id) => (id === state.id || id === sender ? 1 : 0)) === 1 ||
    (state.membership.learners.includes(sender) && state.isVoter && state.membership.voters.length <= 3)`,
);

export const readMutants: readonly Mutant[] = [
  mutant("read request confirms without a quorum", noQuorum),
  wholeMutant("whole: read request confirms without a quorum", noQuorum),
  mutant(
    "read request of any voter confirms",
    quorumTest("state.isVoter && state.membership.outgoing.length === 0 && state.membership.voters.includes(sender)"),
  ),
  mutant("read request of a learner confirms", learnerVotes),
  wholeMutant("whole: read request of a learner confirms", learnerVotes),
  mutant(
    "read request confirms by the incoming half",
    quorumTest(
      "quorumValue({ ...state.membership, outgoing: [] }, (id) => (id === state.id || id === sender ? 1 : 0)) === 1",
    ),
  ),
  mutant(
    "read request confirms with a removed leader",
    quorumTest(
      `[state.membership.voters, state.membership.outgoing].every(
        (half) => 2 * (half.includes(sender) ? 2 : 1) > half.length,
      )`,
    ),
  ),
  mutant("read request confirms before the first commit", {
    file,
    find: "if (isConfirmed && committedInTerm(state)) {",
    replace: "if (isConfirmed) {",
  }),
  {
    ...mutant("read index commits an entry of another term", {
      file,
      find: "state.log.matches({ index, term })",
      replace: "message.index <= state.log.lastIndex",
    }),
    scenario: {
      file: "test/raft/rules_read_requests_test.ts",
      title: "a read index commits no entry of an earlier term",
    },
  },
];
