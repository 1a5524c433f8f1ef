/** The errors that the client library creates itself, and the server errors that it retries. */
import { type Attempt, type ErrorCode, type ErrorDetail, proa, ProaError } from "../lib/errors.ts";
import type { Operation } from "./operation.ts";
import type { Discovery } from "./discovery.ts";
import type { EndpointFailure } from "../api/endpoints.ts";

/** Transient errors: a later attempt, or another node, may succeed. */
export const transientCodes: ReadonlySet<ErrorCode> = new Set([
  "NO_LEADER",
  "NOT_LEADER",
  "NO_QUORUM",
  "OVERLOADED",
  "TRANSFERRING",
  "STOPPING",
  "REMOVED",
  "TOO_MANY_HOPS",
  "READ_TIMEOUT",
]);

/** The failure of an endpoint that serves plain HTTP but no WebSocket. */
export const upgradeFailed: EndpointFailure = {
  cause: "no_websocket",
  reason: "HTTP works, but the WebSocket upgrade failed",
};
export const leaderUnknown: EndpointFailure = { cause: "no_leader", reason: "it knows no leader" };

const statusHint = ["see which nodes serve: ", proa`cluster status`];

/** The error of a client that has been connected to the cluster. */
export function unreachable(action: string, attempts: readonly Attempt[]): ProaError {
  const isReplaced = attempts.some(({ cause }) => cause === "other_cluster");
  const problem = isReplaced ? "only nodes with another cluster id respond" : "no node responds";
  return new ProaError("UNREACHABLE", { action, problem }, { hint: statusHint, attempts });
}

/** The error of a command that has reached no endpoint at all. */
export function noEndpointError(action: string, attempts: readonly Attempt[]): ProaError {
  const hint = "start a cluster with proa demo, or specify its client ports with --endpoints host:port,…";
  return new ProaError(
    "UNREACHABLE",
    { action, problem: "no endpoint responds" },
    { reason: "no_endpoint", hint, attempts },
  );
}

export function noAvailableNodeError(action: string, discovery: Discovery): ProaError {
  const { attempts, rejection } = discovery;
  if (rejection !== null && (discovery.noneIsWorking || rejection.reason === "memory_limit")) return rejection;
  if (attempts.some(({ cause }) => cause === "no_websocket")) {
    const hint = "a reverse proxy must forward the Upgrade and Connection headers";
    return new ProaError("UNREACHABLE", `Cannot ${action}: no WebSocket connection`, { hint, attempts });
  }
  if (!attempts.some(({ cause }) => cause === "no_leader")) return unreachable(action, attempts);
  return new ProaError("NO_LEADER", `Cannot ${action}: no node knows a leader`, { hint: statusHint, attempts });
}

/** Whether silence until this timeout shows no outage, because a new connection to a healthy node can take longer. */
export function isShortTimeout(timeoutMs: number | null): boolean {
  return timeoutMs !== null && timeoutMs < 1000;
}

/** Replaces the claim that no node responds. The code stays, because scripts depend on it. */
export function withShortTimeout(error: ProaError): ProaError {
  const { action } = error;
  const problem = "the timeout was too short to get a response";
  const message = action === undefined ? `${error.message}: ${problem}` : { action, problem };
  return error.with({ message, reason: undefined, hint: "allow more time, such as --timeout 5s" });
}

export function unknownOutcome(operationName: string, detail: ErrorDetail): ProaError {
  const text = `The outcome is unknown: ${operationName} was sent, and no response arrived`;
  return new ProaError("OUTCOME_UNKNOWN", text, { hint: "read before you write again", ...detail });
}

/** The node executed the operation, but its response cannot be decoded. */
export function corruptResponseError({ kind, operationName }: Operation<unknown>, attempt: Attempt): ProaError {
  const applied = kind === "write" ? "unknown" : "no";
  return new ProaError("INTERNAL", `Cannot read the response to ${operationName}`, { applied, attempts: [attempt] });
}

/** The error for a watch that starts at a revision that the store has not reached. */
export function futureRevisionError(from: number, revision: number): ProaError {
  return new ProaError("FUTURE_REVISION", `Cannot watch from revision ${from}: the store is at revision ${revision}`, {
    hint:
      "the cluster was recreated or restored from an older backup: read the current keys, then watch from " +
      "their revision",
    revision,
  });
}

export function closedError(operationName: string): ProaError {
  return new ProaError("STOPPING", `Cannot ${operationName}: the client was closed`);
}
