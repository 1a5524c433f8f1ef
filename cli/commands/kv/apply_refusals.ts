/** The error of an apply or an import whose plan would lose keys or leave them unwritten. */
import type { InputRefusal, Refusal } from "../../../src/client/apply/refusals.ts";
import { ProaError } from "../../../src/lib/errors.ts";

/** `revision` is the revision of the plan. */
export function refusalError(
  verb: "apply" | "import",
  refusal: InputRefusal | (Refusal & { readonly hint: string }),
  revision: number,
): ProaError {
  const { reason, problem } = refusal;
  const hint = refusal.reason === "shrink" ? "add --allow-shrink if that is intended" : refusal.hint;
  return new ProaError("PRECONDITION_FAILED", `Cannot ${verb}: ${problem}`, {
    hint: ["nothing was written; ", ...(typeof hint === "string" ? [hint] : hint)],
    reason,
    revision,
  });
}
