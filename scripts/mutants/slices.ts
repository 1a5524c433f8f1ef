/** Bugs in how an entry with a heavy command is applied over several turns. */
import { mutant, type Mutant } from "./mutant.ts";

export const slicesMutants: readonly Mutant[] = [
  mutant("a part of a heavy command shows before the rest", {
    file: "src/store/store.ts",
    find: "const before = this.inFlight?.before ?? null;",
    replace: "const before = null;",
  }),
  mutant("a long read reports the index at which it ended", {
    file: "src/store/long_read.ts",
    find: "return this.attempt?.index ?? this.current()?.appliedIndex ?? 0;",
    replace: "return this.current()?.appliedIndex ?? 0;",
  }),
  mutant("an entry ends with its first slice", {
    file: "src/store/entry_applier.ts",
    find: "if (budget.isSpent) return false;",
    replace: "if (budget.isSpent) return true;",
  }),
  mutant("a long listing ends with its first call", {
    file: "src/store/range_page.ts",
    find: "this.next = successor(keys.table.bytes(key));",
    replace: "",
  }),
  mutant("entries overtake a heavy one", {
    file: "src/driver/applier.ts",
    find: "if (!machine.apply(entry, this.results)) return this.prefetch();",
    replace: "machine.apply(entry, this.results);",
  }),
  mutant("a snapshot is taken of a part of an entry", {
    file: "src/driver/snapshotter.ts",
    find: "if (machine.isApplying) return;",
    replace: "",
  }),
  mutant("a heavy command ends with its first slice", {
    file: "src/store/range_delete.ts",
    find: "if (victims.length < stepLimit) {",
    replace: "if (victims.length < stepLimit || isOver) {",
  }),
];
