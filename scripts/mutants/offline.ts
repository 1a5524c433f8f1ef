/** Bugs in how the tools that run without a node handle segments. */
import type { Edit, Mutant } from "./mutant.ts";

export const offlineMutants: readonly Mutant[] = [
  inTools("a restore writes a checkpoint below level 7", "at level 6", {
    file: "src/recovery/fencing.ts",
    find: "main.store.level >= featureLevels.segments",
    replace: "main.store.level >= featureLevels.time",
  }),
  inTools("a restored checkpoint keeps the old format of the log", "at level 7", {
    file: "src/storage/restored_directory.ts",
    find: "storage.enableSegments();",
    replace: "void storage;",
  }),
  inTools("a rescue keeps corrupt values", "missing segment", {
    file: "src/recovery/survivor.ts",
    find: "if (options.checksValues) reader.dropCorruptValues();",
    replace: "",
  }),
];

function inTools(name: string, title: string, edit: Edit): Mutant {
  return { name, edits: [edit], scenario: { file: "test/recovery/segments_test.ts", title } };
}
