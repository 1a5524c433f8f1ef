/** The error of an apply or an import whose plan would lose keys or leave them unwritten. */
import type { Refusal } from "../../../src/client/apply/refusals.ts";
import { ProaError } from "../../../src/lib/errors.ts";

const hints = {
  hotfix: "add the changes that should stay to the input",
  shrink: "add --allow-shrink if that is intended",
  unwritable_key: "delete the stored keys, or correct the input",
} as const;

/** `revision` is the revision of the plan. */
export function refusalError(
  verb: "apply" | "import",
  { reason, problem, hint = hints[reason] }: Refusal,
  revision: number,
): ProaError {
  return new ProaError("PRECONDITION_FAILED", `Cannot ${verb}: ${problem}`, {
    hint: `nothing was written; ${hint}`,
    reason,
    revision,
  });
}
