/** The errors that the client library creates itself, and the server errors that it retries. */
import { ProaError, type ErrorCode } from "../lib/errors.ts";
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
export const upgradeFailed: EndpointFailure = { reason: "HTTP works, but the WebSocket upgrade failed" };
export const leaderUnknown: EndpointFailure = { reason: "it knows no leader", isLeaderless: true };

const statusHint = "see which nodes serve: proa cluster status";

export function unreachable(operationName: string, tried: string): ProaError {
  return new ProaError("UNREACHABLE", `Cannot ${operationName}: no node responds`, {
    hint: statusHint,
    tried: [tried],
  });
}

export function noAvailableNodeError(operationName: string, discovery: Discovery): ProaError {
  const { failures, tried, rejection } = discovery;
  if (rejection !== null && discovery.noneIsWorking) return rejection;
  if ([...failures.values()].includes(upgradeFailed)) {
    const hint = "a reverse proxy must forward the Upgrade and Connection headers: see docs/guides/contexts.md";
    return new ProaError("UNREACHABLE", `Cannot ${operationName}: no WebSocket connection`, { hint, tried });
  }
  const [code, reason] = [...failures.values()].includes(leaderUnknown)
    ? (["NO_LEADER", "no node knows a leader"] as const)
    : (["UNREACHABLE", "no node responds"] as const);
  return new ProaError(code, `Cannot ${operationName}: ${reason}`, { hint: statusHint, tried });
}

export function unknownOutcome(operationName: string, tried: readonly string[], cause?: unknown): ProaError {
  const text = `The outcome is unknown: ${operationName} was sent, and no response arrived`;
  const detail = { hint: "read before you write again", tried, ...(cause === undefined ? {} : { cause }) };
  return new ProaError("OUTCOME_UNKNOWN", text, detail);
}

/** The node executed the operation, but its response cannot be decoded. */
export function corruptResponseError({ kind, operationName }: Operation<unknown>, tried: string): ProaError {
  const applied = kind === "write" ? "unknown" : "no";
  return new ProaError("INTERNAL", `Cannot read the response to ${operationName}`, { applied, tried: [tried] });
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
