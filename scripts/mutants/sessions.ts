/** Bugs in what makes a request take effect at most once. */
import { mutant, type Mutant } from "./mutant.ts";

export const sessionsMutants: readonly Mutant[] = [
  mutant("a repeated request is carried out again", {
    file: "src/store/commands.ts",
    find: "const lookup = state.sessions.find(once);",
    replace: 'const lookup: ReturnType<typeof state.sessions.find> = { kind: "new" };',
  }),
  mutant("requests are told apart by their numbers alone", {
    file: "src/store/sessions.ts",
    find: "return `${born}-${session}`;",
    replace: "return `${born}-${session.slice(0, 0)}`;",
  }),
  mutant(
    "sessions are not in the snapshot",
    {
      file: "src/store/images/sections.ts",
      find: "const { items, close } = sessions.view();",
      replace: "const { items, close } = { ...sessions.view(), items: [] };",
    },
    {
      file: "src/store/images/image.ts",
      find: "this.stateHash = state.hash();",
      replace: "this.stateHash = state.keys.stateHash().digest();",
    },
    {
      file: "src/store/images/image_restorer.ts",
      find: "if (stateHash !== this.state.hash()) throw",
      replace: "if (stateHash !== this.state.keys.stateHash().digest()) throw",
    },
  ),
];
