/** The errors of the requests that follow the write of an apply. */
import { type ErrorDetail, exitOfCode, ProaError } from "../../lib/errors.ts";

/** Puts `state`, which says what is in effect, before `error`. The result never has the exit status of "not applied". */
export function lateError(state: string, error: ProaError, detail: Pick<ErrorDetail, "hint" | "applied">): ProaError {
  const { hint, applied = "yes" } = detail;
  const code = applied !== "no" && exitOfCode[error.code] === exitOfCode.UNREACHABLE ? "OUTCOME_UNKNOWN" : error.code;
  return new ProaError(code, `${state}. ${error.message}`, { hint, applied, cause: error });
}
