/** Bugs in the removal of a space. */
import { type Edit, type Mutant, wholeMutant } from "./mutant.ts";

function removalMutant(name: string, ...edits: readonly Edit[]): Mutant {
  return { ...wholeMutant(`removal: ${name}`, ...edits), faults: ["removals"] };
}

function testedMutant(name: string, file: string, title: string, edit: Edit): Mutant {
  return { name: `removal: ${name}`, edits: [edit], scenario: { file, title } };
}

const removal = "src/service/spaces/space_removal.ts";
const router = "src/service/routing/router.ts";
const removalTest = "test/service/space_removal_test.ts";

export const removalMutants: readonly Mutant[] = [
  removalMutant("a space is removed without a seal", {
    file: removal,
    find: "const highest = await seal(call, space, force);",
    replace: "const highest = force ? await seal(call, space, force) : 0;",
  }),
  removalMutant("a space without a quorum is removed without force", {
    file: removal,
    find: "throw await noQuorumError(call, space, obstacle);",
    replace: "return 0;",
  }),
  removalMutant("puts that follow the seal are applied", {
    file: "src/store/store.ts",
    find: "const isOpen = sealIn(state.records) === null;",
    replace: "const isOpen = true;",
  }),
  removalMutant("a sealed replica serves reads", {
    file: router,
    find: 'return kind === "read" ? isLocal !== true :',
    replace: 'return kind === "read" ? false :',
  }),
  removalMutant("a sealed space stays in the directory", {
    file: "src/server/removal_task.ts",
    find: "await completeRemoval(call, space, highest);",
    replace: "",
  }),
  removalMutant("a forced removal reserves no name", {
    file: "src/store/spaces.ts",
    find: "reservations: nodes.length === 0 ?",
    replace: "reservations: nodes.length >= 0 ?",
  }),
  removalMutant("a node releases the name for silent members", {
    file: "src/store/groups/node.ts",
    find: ": !members.includes(id)",
    replace: ": members.length > 0",
  }),
  removalMutant("a reservation never ends", {
    file: "src/store/groups/node.ts",
    find: "this.groups.isRidOf(group)",
    replace: "group < 0",
  }),
  removalMutant("the successor of a space repeats its revisions", {
    file: "src/store/spaces.ts",
    find: "this.removedCount > 0 || ",
    replace: "",
  }),
  testedMutant("the old voter of a moving space is not awaited", removalTest, "has not finished its move", {
    file: "src/store/spaces.ts",
    find: "union(space.everVoters, voters)",
    replace: "voters",
  }),
  testedMutant("watches outlive the seal", removalTest, "never learns of the removal", {
    file: "src/service/spaces/served_spaces.ts",
    find: "else this.endWatchesIfSealed(group);",
    replace: "",
  }),
];
