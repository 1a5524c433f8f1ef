/** Bugs in the comparisons that make an apply atomic. */
import { type Mutant, wholeMutant } from "./mutant.ts";

const file = "src/client/apply/transaction.ts";

export const applyMutants: readonly Mutant[] = [
  wholeMutant("apply: an unchanged key is not compared", { file, find: "add(comparisonOf(planned));", replace: "" }),
  wholeMutant("apply: a key that was added since the plan is not noticed", {
    file,
    find: "operand: revision + 1 }",
    replace: "operand: revision + 100 }",
  }),
  wholeMutant("apply: a delete does not outdate a plan", {
    file: "src/client/apply/conflicts.ts",
    find: "conflicts.push({ key, kind, ...origin });",
    replace: 'if (kind === "put") conflicts.push({ key, kind, ...origin });',
  }),
];
