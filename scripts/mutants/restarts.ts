/** Bugs in what a restart inherits from the last start. */
import type { Mutant } from "./mutant.ts";

export const restartMutants: readonly Mutant[] = [
  mutant("every start keeps a port that the last one opened", "a new certificate", {
    find: "last !== null && named.typed.existing === true",
    replace: "last !== null",
  }),
  mutant("a new certificate keeps accepting plaintext", "a new certificate", {
    find: "omitted.filter((name) => !isReplaced(name))",
    replace: "omitted",
  }),
  mutant("the remembered file undoes a move", "flags still override", {
    find: "!overridden.includes(name)",
    replace: "true",
  }),
];

function mutant(name: string, title: string, edit: { readonly find: string; readonly replace: string }): Mutant {
  const edits = [{ file: "cli/config/remembered.ts", ...edit }];
  return { name: `restart: ${name}`, edits, scenario: { file: "test/cli/remembered_test.ts", title } };
}
