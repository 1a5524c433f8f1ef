/** The errors that the client library creates itself, and the server errors that it retries. */
import { ProaError } from "../lib/errors.ts";
import type { ErrorCode } from "../lib/errors.ts";
import type { Operation } from "./operation.ts";

/** Transient errors: a later attempt, or another node, may succeed. */
export const passingCodes: ReadonlySet<ErrorCode> = new Set([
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

/** The failure reason for an endpoint that serves plain HTTP but no WebSocket. */
export const upgradeFailed = "HTTP works, but the WebSocket upgrade failed";

const seeStatus = "see which nodes serve: proa cluster status";

export function unreachable(doing: string, tried: string): ProaError {
  return new ProaError("UNREACHABLE", `Cannot ${doing}: no node responds`, { hint: seeStatus, tried: [tried] });
}

export function noNodeServes(doing: string, tried: readonly string[]): ProaError {
  if (tried.some((line) => line.endsWith(upgradeFailed))) {
    const hint = "a reverse proxy must forward the Upgrade and Connection headers: see docs/guides/contexts.md";
    return new ProaError("UNREACHABLE", `Cannot ${doing}: no WebSocket connection`, { hint, tried });
  }
  const [code, reason] = tried.some((line) => line.endsWith("it knows no leader"))
    ? (["NO_LEADER", "no node knows a leader"] as const)
    : (["UNREACHABLE", "no node responds"] as const);
  return new ProaError(code, `Cannot ${doing}: ${reason}`, { hint: seeStatus, tried });
}

export function unknownOutcome(doing: string, tried: readonly string[], cause?: unknown): ProaError {
  const text = `The outcome is unknown: ${doing} was sent, and no response arrived`;
  const detail = { hint: "read before you write again", tried, ...(cause === undefined ? {} : { cause }) };
  return new ProaError("OUTCOME_UNKNOWN", text, detail);
}

/** The node executed the operation, but its response cannot be decoded. */
export function damagedAnswer({ kind, doing }: Operation<unknown>, tried: string): ProaError {
  const applied = kind === "write" ? "unknown" : "no";
  return new ProaError("INTERNAL", `Cannot read the response to ${doing}`, { applied, tried: [tried] });
}

/** The error for a watch that starts at a revision that the store has not reached. */
export function futureWatch(from: number, revision: number): ProaError {
  return new ProaError("FUTURE_REVISION", `Cannot watch from revision ${from}: the store is at revision ${revision}`, {
    hint:
      "the cluster was recreated or restored from an older backup: read the current keys, then watch from " +
      "their revision",
    revision,
  });
}

export function closedError(doing: string): ProaError {
  return new ProaError("STOPPING", `Cannot ${doing}: the client was closed`);
}

/** The rejection value of an aborted call: the signal's reason if it is an `Error`, otherwise an `AbortError`. */
export function abortReason({ reason }: AbortSignal, what: "call" | "watch"): Error {
  return reason instanceof Error ? reason : new DOMException(`the ${what} was aborted`, "AbortError");
}
