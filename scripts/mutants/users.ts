/** Bugs in what the store makes of entries that were checked by rules which no longer hold. */
import { mutant, type Mutant } from "./mutant.ts";

export const usersMutants: readonly Mutant[] = [
  mutant("an entry counts that was checked by rules of before", {
    file: "src/auth/rules.ts",
    find: "return this.enabled && stamp !== this.revision;",
    replace: "return this.enabled && stamp < this.revision - 1;",
  }),
  mutant("an image forgets the rules", {
    file: "src/store/images/image_restorer.ts",
    find: "this.state.rules = Rules.decode(new ByteReader(reader.bytes(length)));",
    replace: "Rules.decode(new ByteReader(reader.bytes(length)));",
  }),
];
