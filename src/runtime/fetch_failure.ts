/**
 * Classifies the errors of `fetchOnce`, which differ between `fetch` on Bun and `node:http` on Deno. An ambiguous error
 * counts as possibly sent, because a write that is wrongly considered unsent would be applied twice.
 */
import type { AttemptCause } from "../lib/errors.ts";
import { isError } from "../lib/system_errors.ts";

export interface FetchFailure {
  /** Whether the server may have seen the request. */
  readonly sent: "no" | "maybe";
  readonly cause?: AttemptCause;
  /** A short human-readable description. */
  readonly reason: string;
}

/**
 * The codes of errors that occur before a connection is established. EHOSTUNREACH and ENETUNREACH are excluded: the
 * kernel also raises them on a connection that carried the request and then lost its route.
 */
const failureOfUnsentCode: Readonly<Record<string, Omit<FetchFailure, "sent">>> = {
  ECONNREFUSED: { cause: "connection_refused", reason: "connection refused" },
  ConnectionRefused: { cause: "connection_refused", reason: "connection refused" },
  ENOTFOUND: { cause: "host_not_found", reason: "host not found" },
  EAI_AGAIN: { cause: "host_not_found", reason: "host not found" },
  EADDRNOTAVAIL: { cause: "connection_failed", reason: "no local address left" },
  FailedToOpenSocket: { cause: "connection_failed", reason: "no connection" },
};

/** The reasons for the codes of a host that is switched off or has no route. */
const reasonOfNetworkCode: Readonly<Record<string, string>> = {
  EHOSTUNREACH: "host unreachable",
  EHOSTDOWN: "host unreachable",
  ENETUNREACH: "network unreachable",
  ENETDOWN: "network unreachable",
  ETIMEDOUT: "connection timed out",
};

/** The codes for a rejected server certificate. The client verifies the certificate before it sends the request. */
const certificateCode = /^(?:CERT_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|ERR_TLS_CERT_|INVALID_|HOSTNAME_MISMATCH)/;

/** Whether a certificate may have caused this connection failure. */
export function mayBeCertificate(error: unknown): boolean {
  if (!isError(error) || error.name === "AbortError" || error.name === "TimeoutError") return false;
  const code = codeOf(error);
  return code === "FailedToOpenSocket" || (failureOfUnsentCode[code] ?? reasonOfNetworkCode[code]) === undefined;
}

/** Whether the server has ended a TLS handshake with an alert about the client's certificate, or about its absence. */
export function isClientCertificateAlert(error: unknown): boolean {
  return isError(error) && /^ERR_SSL_.*(?:CERTIFICATE|UNKNOWN_CA)/.test(codeOf(error));
}

/** Classifies an error thrown by `fetchOnce` or while reading the response body. */
export function classifyFetchFailure(error: unknown): FetchFailure {
  if (!isError(error)) return { sent: "maybe", cause: "connection_failed", reason: String(error) };
  if (error.name === "AbortError" || error.name === "TimeoutError")
    return { sent: "maybe", cause: "timeout", reason: "no response" };
  const unsent = failureOfUnsentCode[codeOf(error)];
  if (unsent !== undefined) return { sent: "no", ...unsent };
  const reason = reasonOfNetworkCode[codeOf(error)];
  if (reason !== undefined) return { sent: "maybe", cause: "connection_failed", reason };
  if (certificateCode.test(codeOf(error)))
    return { sent: "no", cause: "certificate", reason: `certificate refused: ${codeOf(error)}` };
  if (codeOf(error) === "ECONNRESET" || /ECONNRESET|reset by peer|closed/i.test(error.message))
    return { sent: "maybe", cause: "connection_lost", reason: "connection lost" };
  return { sent: "maybe", cause: "connection_failed", reason: `connection failed: ${error.message.slice(0, 120)}` };
}

function codeOf(error: Error): string {
  return "code" in error && typeof error.code === "string" ? error.code : "";
}
