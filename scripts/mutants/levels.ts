/** Bugs in the rise of a cluster to the floor level. */
import type { Edit, Mutant } from "./mutant.ts";

const task = "src/server/floor_task.ts";
const level = "src/service/cluster/level.ts";

export const levelMutants: readonly Mutant[] = [
  inUpgrade("level: a node accepts writes below the floor", {
    file: "src/store/groups/node.ts",
    find: "this.floorObstacle !== null && !someCommand(",
    replace: "false && !someCommand(",
  }),
  inUpgrade("level: a node is ready below the floor", {
    file: "src/store/groups/node.ts",
    find: " && this.floorObstacle === null",
    replace: "",
  }),
  inUpgrade("level: a node keeps running beside older nodes", {
    file: task,
    find: "if (older.length === 0) throw",
    replace: "throw",
  }),
  inUpgrade("level: a silent member blocks the floor", {
    file: level,
    find: " || (level === floorLevel && hasQuorum)",
    replace: "",
  }),
  inScenario("level: the floor needs no quorum of known releases", "does not rise before a quorum", {
    file: level,
    find: " && hasQuorum)",
    replace: ")",
  }),
  inScenario(
    "level: a node that is behind exits beside an older member",
    "that is merely behind",
    { file: task, find: " || node.view(groupZero).leader === null", replace: "" },
    { file: task, find: "await awaitApplied(call);", replace: "" },
  ),
];

function inUpgrade(name: string, edit: Edit): Mutant {
  return { name, edits: [edit], isWhole: true, faults: ["levels"] };
}

function inScenario(name: string, title: string, ...edits: readonly Edit[]): Mutant {
  return { name, edits, scenario: { file: "test/service/level_test.ts", title } };
}
