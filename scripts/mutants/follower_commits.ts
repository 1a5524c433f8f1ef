/** Each condition of the argument for commits on followers, removed (rules L16, R10 and C6). */
import { type Edit, mutant, type Mutant, wholeMutant } from "./mutant.ts";

const file = "src/raft/follower_commit.ts";
const reads = "src/raft/read_index.ts";
const forwarded = "src/driver/forwarded_writes.ts";

function bug(name: string, ...edits: readonly Edit[]): Mutant {
  return mutant(`follower commits: ${name}`, ...edits);
}

/** A bug that needs the episode in which a follower is ahead of its leader. */
function loneBug(name: string, edit: Edit): Mutant {
  return { ...bug(name, edit), faults: ["lone-commits"] };
}

function wholeBug(name: string, ...edits: readonly Edit[]): Mutant {
  return wholeMutant(`follower commits: ${name}`, ...edits);
}

export const followerCommitMutants: readonly Mutant[] = [
  bug(
    "the leader announces what its disk lacks",
    { file, find: "if (log.stableIndex <= log.commitIndex) {", replace: "if (log.lastIndex <= log.commitIndex) {" },
    { file, find: "Math.min(log.stableIndex, progress.nextIndex - 1)", replace: "progress.nextIndex - 1" },
  ),
  bug("the follower counts what its disk lacks", {
    file,
    find: "Math.min(follower.leaderStoredIndex, log.stableIndex)",
    replace: "Math.min(follower.leaderStoredIndex, log.lastIndex)",
  }),
  bug("an entry of another term counts", { file, find: " || log.termAt(index) !== state.term", replace: "" }),
  bug("any two nodes are a quorum", { file, find: " && isQuorumWith(state, to)", replace: "" }),
  {
    ...bug("during a change of voters", {
      file,
      find: "log.memberships.currentIndex <= log.commitIndex && ",
      replace: "",
    }),
    faults: ["members"],
  },
  loneBug("a deposed leader's announcement is kept", {
    file: "src/raft/transitions.ts",
    find: "state.role = { ...newFollower(), leader };",
    replace:
      'state.role = { ...newFollower(), leader, leaderStoredIndex: role.kind === "follower" ? role.leaderStoredIndex : 0 };',
  }),
  loneBug("another incarnation counts", {
    file,
    find: "if (message.boot !== state.boot || message.counted !== state.options.directory) return;",
    replace: "",
  }),
  loneBug("a round reads the commit index", {
    file: "src/raft/heartbeats.ts",
    find: "index: readIndexOf(state, leader)",
    replace: "index: state.log.commitIndex",
  }),
  loneBug("a lease reads the commit index", {
    file: reads,
    find: "index: readIndexOf(state, leader), lease }",
    replace: "index: state.log.commitIndex, lease }",
  }),
  loneBug("a follower reads the commit index", {
    file: reads,
    find: "index: readIndexOf(state, leader), lease: false }",
    replace: "index: state.log.commitIndex, lease: false }",
  }),
  loneBug("a floor is set to the commit index", {
    file: reads,
    find: "    ...(forFloor && { forFloor }),",
    replace: "    ...(forFloor && { forFloor, index: Math.min(index, state.log.commitIndex) }),",
  }),
  loneBug("a pending read index commits", {
    file: reads,
    find: "if (!isPending && state.log",
    replace: "if (state.log",
  }),
  wholeBug("a place holds for any term", {
    file: forwarded,
    find: "this.byIndex.get(index)?.term === term",
    replace: "this.byIndex.has(index)",
  }),
  wholeBug("the first result of the entry", { file: forwarded, find: "writer.u32(first);", replace: "writer.u32(0);" }),
  wholeBug("a write under an outdated policy is acknowledged", {
    file: "src/service/routing/router.ts",
    find: "if (areOutdated(results) || areAfterSeal(results)) return;",
    replace: "",
  }),
  wholeBug("an administrative change is acknowledged", {
    file: "src/service/propose.ts",
    find: "isAdministrative || commands !== body",
    replace: "commands !== body",
  }),
];
