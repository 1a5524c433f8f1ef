/** Bugs in what decides a transaction, and in what its branch does. */
import { mutant, type Mutant } from "./mutant.ts";

export const transactionsMutants: readonly Mutant[] = [
  mutant("one condition of a transaction is enough", {
    file: "src/store/txn.ts",
    find: "    if (!holds) return false;",
    replace: "    if (holds) return true;",
  }),
  mutant("the conditions of a transaction are of a missing key as well", {
    file: "src/store/txn.ts",
    find: "  if (row === noRow) return false;\n",
    replace: "",
  }),
  mutant("a condition on a range is of its first key alone", {
    file: "src/store/txn.ts",
    find: "for (const row of rows)",
    replace: "for (const row of rows.slice(0, 1))",
  }),
  mutant("each change of a transaction is a revision of its own", {
    file: "src/store/txn.ts",
    find: "this.keys.revision = this.revisionBefore + 1;",
    replace: "this.keys.revision += this.revisionBefore > 0 ? 1 : 0;",
  }),
  mutant("a transaction tells the other branch", {
    file: "src/store/txn.ts",
    find: "head.u8(succeeded ? 1 : 0);",
    replace: "head.u8(txn.compare.length > 0 ? 1 : 0);",
  }),
];
