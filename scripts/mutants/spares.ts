/** Bugs in the replacement of a voter by a spare. The seeds of `proa sim --whole` with the fault "spares" find them. */
import { type Mutant, wholeMutant } from "./mutant.ts";

const decisions = "src/server/spares/decisions.ts";

export const spareMutants: readonly Mutant[] = [
  wholeMutant("spares: a voter is replaced as soon as it is lost", {
    file: decisions,
    find: "isLost && silentMs >= afterMs",
    replace: "isLost",
  }),
  wholeMutant("spares: a spare is promoted as soon as it returns", {
    file: decisions,
    find: "steadyMs >= afterMs && caughtUpMs !== null",
    replace: "caughtUpMs !== null",
  }),
  wholeMutant("spares: a space with its own voters keeps the silent voter", {
    file: decisions,
    find: "return hasQuorum ?",
    replace: "return false ?",
  }),
  wholeMutant("spares: a voter whose disk hangs keeps its vote", {
    file: decisions,
    find: " || peer.stalledMs >= afterMs",
    replace: "",
  }),
  wholeMutant("spares: a replacement is reported before the spaces have moved", {
    file: "src/server/spares/replacement_report.ts",
    find: "if (left.length === 0) break;",
    replace: "if (left.length >= 0) break;",
  }),
];
