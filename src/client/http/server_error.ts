/** Parses the error object of the service port (docs/reference/http.md) from untrusted bytes. */
import { exitOfCode, ProaError } from "../../lib/errors.ts";
import type { Applied, ErrorCode } from "../../lib/errors.ts";
import { isRecord, parseJson } from "../../lib/json.ts";

/** The error in the `body` of a response with `status`; null if the body is not an error object. */
export function parseServerError(body: Uint8Array, status: number): ProaError | null {
  const parsed = parseJson(body);
  const error = isRecord(parsed) ? parsed["error"] : null;
  if (!isRecord(error) || typeof error["message"] !== "string") return null;
  const { code, exit, message, hint, applied, tried, revision } = error;
  return new ProaError(knownCode(code, status), message, {
    ...(typeof hint === "string" ? { hint } : {}),
    ...(isApplied(applied) ? { applied } : {}),
    ...(Array.isArray(tried) ? { tried: tried.map(String) } : {}),
    ...(typeof revision === "number" ? { revision } : {}),
    final: exit === 2,
  });
}

function isApplied(value: unknown): value is Applied {
  return value === "no" || value === "unknown" || value === "yes";
}

/** A code that only a newer server knows becomes the nearest one that has the right exit status. */
function knownCode(code: unknown, status: number): ErrorCode {
  if (typeof code === "string" && isErrorCode(code)) return code;
  if (status === 504) return "OUTCOME_UNKNOWN";
  if (status === 503) return "NO_LEADER";
  if (status === 401 || status === 403) return "UNAUTHORIZED";
  return status < 500 ? "INVALID_REQUEST" : "INTERNAL";
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(exitOfCode, code);
}
