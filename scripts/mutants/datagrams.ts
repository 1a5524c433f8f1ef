/** Bugs in how messages travel in datagrams. */
import { mutant, type Mutant } from "./mutant.ts";

export const datagramsMutants: readonly Mutant[] = [
  mutant("a late answer brings a session back", {
    file: "src/transport/udp/link.ts",
    find: "    this.challenge = this.options.randomNumber(); // a late response",
    replace: "    // a late response",
  }),
  mutant("a fragment is put where the one before belongs", {
    file: "src/transport/udp/reassembler.ts",
    find: "piece.end), piece.index * piece.fragmentBytes);",
    replace: "piece.end), Math.max(0, piece.index - 1) * piece.fragmentBytes);",
  }),
  mutant("what was lost is not sent again", {
    file: "src/transport/udp/link.ts",
    find: "this.outgoing?.outbox.findLost(now);",
    replace: "",
  }),
];
