/** Finds out by HTTP why a WebSocket did not open: the WebSocket API does not expose the response. */
import { ProaError } from "../../lib/errors.ts";
import { upgradeFailed } from "../call_errors.ts";
import type { Setback } from "../discovery.ts";
import type { Security } from "../security.ts";
import { authorizationHeaders } from "../credentials.ts";
import { exchange, setbackOf } from "./exchange.ts";
import { explainedBySpaces, pathInSpace } from "../space_path.ts";
import { parseServerError } from "./server_error.ts";

/** The client's TLS settings, credentials and space. */
interface Asking {
  readonly security: Security;
  /** Default: the process-wide `Authorization` header. */
  readonly authorization?: string | null | undefined;
  readonly space?: string | null | undefined;
}

/** Why the WebSocket to `endpoint` failed. */
export async function diagnose(
  endpoint: string,
  { security, authorization, space = null }: Asking,
  timeoutMs: number,
): Promise<Setback> {
  const limits = { beginWithinMs: timeoutMs, endWithinMs: timeoutMs };
  const headers = authorization === undefined ? {} : authorizationHeaders(authorization);
  const path = pathInSpace("/api/status", space);
  const result = await exchange(endpoint, { method: "GET", path, headers }, limits, security).catch(
    (error: unknown) => {
      if (!(error instanceof ProaError)) throw error;
      return { kind: "failed", sent: "no", reason: error.message, refusal: error } as const; // unreadable certificate files
    },
  );
  if (result.kind === "failed") return setbackOf(result);
  const { status, body } = result.answer;
  const error = [401, 403, 404].includes(status) ? parseServerError(body, status) : null;
  if (error === null) return { reason: status === 200 ? upgradeFailed : `HTTP ${status}` };
  return { reason: error.message, refusal: explainedBySpaces(error, endpoint), isPermanent: true };
}
