/** Finds out by HTTP why a WebSocket did not open: the WebSocket API does not expose the response. */
import { ProaError } from "../../lib/errors.ts";
import { upgradeFailed } from "../call_errors.ts";
import { exchange, endpointFailureOf, type Sender } from "./exchange.ts";
import { pathInSpace } from "../../api/space_path.ts";
import { parseServerError } from "./server_error.ts";
import { type EndpointFailure, failureOfError } from "../../api/endpoints.ts";
import { requestOf } from "../../api/build_request.ts";

/** The client's TLS settings, credentials and space. */
interface DiagnoseOptions extends Sender {
  readonly space?: string | null | undefined;
}

/** Why the WebSocket to `endpoint` failed. */
export async function diagnose(
  endpoint: string,
  { space = null, ...sender }: DiagnoseOptions,
  timeoutMs: number,
): Promise<EndpointFailure> {
  const limits = { headersTimeoutMs: timeoutMs, totalTimeoutMs: timeoutMs };
  const request = requestOf("GET /api/status", {});
  const path = pathInSpace(request.path, space);
  const result = await exchange(endpoint, { ...request, path }, limits, sender).catch((error: unknown) => {
    if (!(error instanceof ProaError)) throw error;
    return { kind: "failed", sent: "no", cause: "certificate", reason: error.message, rejection: error } as const; // unreadable certificate files
  });
  if (result.kind === "failed") return endpointFailureOf(result);
  const { status, headers, body } = result.response;
  const probe = status === 200 ? await exchange(endpoint, requestOf("GET /rpc", {}), limits, sender) : result;
  const refusal = probe.kind === "failed" ? null : parseServerError(probe.response.body, probe.response.status);
  if (refusal?.reason === "memory_limit") return { ...failureOfError(refusal), rejection: refusal };
  const error = [401, 403, 404].includes(status) ? parseServerError(body, status) : null;
  if (error === null) return status === 200 ? upgradeFailed : { cause: "rejected", reason: `HTTP ${status}` };
  const knowsLeader = Boolean(headers.get("x-proa-leader"));
  return { ...failureOfError(error), rejection: error, isPermanent: true, knowsLeader };
}
