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
    find: " && readIndexOf(state, leader) === index",
    replace: "",
  }),
  loneBug("a follower reads the commit index", {
    file: reads,
    find: 'reader.kind === "remote" && id === reader.from',
    replace: "true",
  }),
  loneBug("a silent follower has committed nothing", {
    file: reads,
    find: "progress.ackedRound >= round",
    replace: "true",
  }),
  loneBug("a follower does not report its commit", {
    file: "src/raft/follower.ts",
    find: "state.countedIndex > message.commitIndex",
    replace: "false",
  }),
  loneBug("a restart clears the announcements", {
    file: "src/raft/progress.ts",
    find: "this.countedIndex = Math.max(this.countedIndex, this.announcedIndex);",
    replace: "",
  }),
  loneBug("a floor is set to the commit index", {
    file: reads,
    find: "if (index > state.log.commitIndex) return;",
    replace: `for (const reader of confirmed.at(confirmed.length - 1).readers)
      if (reader.kind === "remote" && reader.forFloor)
        respondToRead(state, leader, { reader, index: state.log.commitIndex, lease: false });
    if (index > state.log.commitIndex) return;`,
  }),
  loneBug("a pending read index commits", {
    file: reads,
    find: "if (!isPending && state.log",
    replace: "if (state.log",
  }),
  {
    ...bug("a place holds for any term", {
      file: forwarded,
      find: "this.byIndex.get(index)?.term === term",
      replace: "this.byIndex.has(index)",
    }),
    scenario: { file: "test/store/groups/forwarded_writes_test.ts", title: "no results of another leader" },
  },
  wholeBug("the first result of the entry", { file: forwarded, find: "writer.u32(first);", replace: "writer.u32(0);" }),
  wholeBug("a write under an outdated policy is acknowledged", {
    file: "src/service/routing/router.ts",
    find: "if (areOutdated(results) || areAfterSeal(results)) return;",
    replace: "",
  }),
  {
    ...bug("an administrative change is acknowledged", {
      file: "src/service/propose.ts",
      find: "isAdministrative || commands !== body",
      replace: "commands !== body",
    }),
    scenario: { file: "test/service/follower_response_test.ts", title: "on administrative changes" },
  },
];
