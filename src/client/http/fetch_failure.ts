/**
 * Classifies the errors of `fetchOnce`, which differ between `fetch` on Bun and `node:http` on Deno. An ambiguous error
 * counts as possibly sent, because a write that is wrongly considered unsent would be applied twice.
 */
import { isError } from "../../lib/system_errors.ts";

export interface FetchFailure {
  /** Whether the server may have seen the request. */
  readonly sent: "no" | "maybe";
  /** A short human-readable description. */
  readonly reason: string;
  readonly isTimeout?: boolean | undefined;
}

/**
 * The codes of errors that occur before a connection is established. EHOSTUNREACH and ENETUNREACH are excluded: the
 * kernel also raises them on a connection that carried the request and then lost its route.
 */
const reasonOfUnsentCode: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ConnectionRefused: "connection refused",
  ENOTFOUND: "host not found",
  EAI_AGAIN: "host not found",
  EADDRNOTAVAIL: "no local address left",
  FailedToOpenSocket: "no connection",
};

/** The codes for a rejected server certificate. The client verifies the certificate before it sends the request. */
const certificateCode = /^(?:CERT_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|ERR_TLS_CERT_|INVALID_|HOSTNAME_MISMATCH)/;

/** Whether a certificate may have caused this connection failure. */
export function mayBeCertificate(error: unknown): boolean {
  if (!isError(error) || error.name === "AbortError" || error.name === "TimeoutError") return false;
  const code = codeOf(error);
  return code === "FailedToOpenSocket" || reasonOfUnsentCode[code] === undefined;
}

/** Classifies an error thrown by `fetchOnce` or while reading the response body. */
export function classifyFetchFailure(error: unknown): FetchFailure {
  if (!isError(error)) return { sent: "maybe", reason: String(error) };
  if (error.name === "AbortError" || error.name === "TimeoutError")
    return { sent: "maybe", reason: "no response", isTimeout: true };
  const unsent = reasonOfUnsentCode[codeOf(error)];
  if (unsent !== undefined) return { sent: "no", reason: unsent };
  if (certificateCode.test(codeOf(error))) return { sent: "no", reason: `certificate refused: ${codeOf(error)}` };
  if (codeOf(error) === "ECONNRESET" || /ECONNRESET|reset by peer|closed/i.test(error.message))
    return { sent: "maybe", reason: "connection lost" };
  return { sent: "maybe", reason: `connection failed: ${error.message.slice(0, 120)}` };
}

function codeOf(error: Error): string {
  return "code" in error && typeof error.code === "string" ? error.code : "";
}
