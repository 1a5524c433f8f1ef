/** The error for a space that has not reached its new voters in time. */
import { proa, ProaError } from "../lib/errors.ts";

/** OUTCOME_UNKNOWN, as for any other change of members that continues after its request. */
export function unfinishedMoveError(name: string): ProaError {
  return new ProaError("OUTCOME_UNKNOWN", `The space ${name} has not moved to its new voters in time`, {
    hint: [
      "the move continues, and needs the old voters; repeat the request to wait for it, or see ",
      proa`space show ${name}`,
    ],
  });
}
