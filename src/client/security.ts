/**
 * Whether nodes are spoken to by TLS, and as whom. A program that talks to one cluster says it once for all of its requests;
 * a client of the library has its own.
 */
import type { ProaError } from "../lib/errors.ts";
import type { ClientMaterial } from "../net/tls/credentials.ts";

export interface Security {
  /** What a connection to `endpoint` shows and trusts; null for plain HTTP. Rejects with a `ProaError` where files cannot be used. */
  materialFor(endpoint: string): ClientMaterial | null | Promise<ClientMaterial | null>;
  /** Why no connection to `endpoint` comes about, where certificates are the reason; else null. */
  explain(endpoint: string): Promise<ProaError | null>;
}

/** Connections without TLS. */
export const plainHttp: Security = { materialFor: () => null, explain: () => Promise.resolve(null) };

let ofProcess = plainHttp;

/** What holds where a request does not say otherwise. */
export function processSecurity(): Security {
  return ofProcess;
}

export function setProcessSecurity(security: Security): void {
  ofProcess = security;
}
