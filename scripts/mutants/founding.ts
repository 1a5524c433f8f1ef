/** Bugs in the founding of a space, and in what a node concludes about the spaces that it lacks. */
import { type Edit, type Mutant, wholeMutant } from "./mutant.ts";

const hostedGroups = "src/store/groups/hosted_groups.ts";
const lostSpaces = "src/store/groups/lost_spaces.ts";

function oldCopy(name: string, ...edits: readonly Edit[]): Mutant {
  return { ...wholeMutant(`founding: ${name}`, ...edits), faults: ["old-copies"] };
}

export const foundingMutants: readonly Mutant[] = [
  oldCopy("write is accepted before the record", {
    file: hostedGroups,
    find: "if (space.holders !== null) return true;",
    replace: "if (space.id > 0) return true;",
  }),
  oldCopy("voter is promoted before its record", {
    file: "src/store/groups/space_reconciler.ts",
    find: " && this.areVotersRecorded(hosted, target)",
    replace: "",
  }),
  oldCopy("directory is not confirmed", {
    file: hostedGroups,
    find: "if (confirmation.isDone && this.hasReplayedDrops)",
    replace: "if ((confirmation.isDone || !mayHaveLostGroups) && this.hasReplayedDrops)",
  }),
  oldCopy("record of a holder is no evidence", {
    file: lostSpaces,
    find: " && !missing.some((space) => isHolder(space, id))",
    replace: "",
  }),
  oldCopy("only voter founds its lost space again", {
    file: lostSpaces,
    find: "(holders === null && founders.length === 1)",
    replace: "voters.length === 1",
  }),
  oldCopy("node that has lost a space trusts its other spaces", {
    file: hostedGroups,
    find: "if (!hasEvidence && unnoted.some(",
    replace: "if (false && unnoted.some(",
  }),
  oldCopy("floor of default ends before the missing spaces have floors", {
    file: hostedGroups,
    find: "this.ports.storage.holdFloor?.(groupZero, true);",
    replace: "",
  }),
  oldCopy("lost space is created before its floor is durable", {
    file: hostedGroups,
    find: "storage.noteFloors?.(new Map(unnoted.map(({ space, floor }) => [space.id, floor])));",
    replace: "",
  }),
  oldCopy("replica that is created again repeats its boot count", {
    file: hostedGroups,
    find: "isNew ? 1 : this.zero.events.boot",
    replace: "1",
  }),
  oldCopy("successor of a space begins no epoch", {
    file: hostedGroups,
    find: "return { group, bootstrap, firstTerm, ",
    replace: "return { group, bootstrap, ",
  }),
];
