/** Bugs in what a restart inherits from the last start. */
import type { Mutant } from "./mutant.ts";

export const restartMutants: readonly Mutant[] = [
  mutant("every start keeps a port that the last one opened", {
    find: "last !== null && inherits(given)",
    replace: "last !== null",
  }),
  mutant("a new certificate keeps accepting plaintext", {
    find: "omitted.filter((name) => !isReplaced(name, replacing))",
    replace: "omitted",
  }),
  mutant("the remembered file undoes a move", {
    find: "!keys.includes(settingOf(name).key)",
    replace: "true",
  }),
];

function mutant(name: string, edit: { readonly find: string; readonly replace: string }): Mutant {
  const edits = [{ file: "cli/config/remembered.ts", ...edit }];
  return {
    name: `restart: ${name}`,
    edits,
    scenario: { file: "test/cli/remembered_test.ts", title: "every sequence" },
  };
}
