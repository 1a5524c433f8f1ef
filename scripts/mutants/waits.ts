/** Bugs in waiting for keys, and in keeping files current. */
import type { Edit, Mutant, Scenario } from "./mutant.ts";

const writerTests = "test/cli/watch_write_test.ts";

function mutant(name: string, edit: Edit, scenario: Scenario): Mutant {
  return { name: `waits: ${name}`, edits: [edit], scenario };
}

export const waitMutants: readonly Mutant[] = [
  mutant(
    "a write overtakes the start of a watch",
    { file: "src/client/watch/watch_starts.ts", find: "this.starts.size > 0", replace: "false" },
    { file: "test/client/watch_start_test.ts", title: "a watch sees every kind of write" },
  ),
  mutant(
    "a restore gets a new lineage",
    { file: "src/recovery/fencing.ts", find: "store.amend({ records });\n  return true;", replace: "return true;" },
    { file: "test/recovery/lineage_test.ts", title: "have its id as their lineage" },
  ),
  mutant(
    "a written file is never followed by a reload after a crash",
    { file: "cli/commands/kv/watch_record.ts", find: 'saved["reload"] === true', replace: "false" },
    { file: writerTests, title: "a reload that failed or was killed" },
  ),
  mutant(
    "a key follows a link out of the directory",
    { file: "cli/commands/kv/watch_plan.ts", find: "staying?.isDirectory() === false || ", replace: "" },
    { file: writerTests, title: "no key leaves the directory" },
  ),
];
