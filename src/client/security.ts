/**
 * The TLS settings for connections to nodes. A program that uses one cluster sets them process-wide. Each library
 * client may have its own.
 */
import type { ProaError } from "../lib/errors.ts";
import type { ClientMaterial } from "../net/tls/credentials.ts";

export interface Security {
  /**
   * The certificate and trusted CAs for `endpoint`; null for plain HTTP. Rejects with a `ProaError` if the files are
   * unusable.
   */
  materialFor(endpoint: string): ClientMaterial | null | Promise<ClientMaterial | null>;
  /** The certificate error that prevents a connection to `endpoint`; null if none is found within `timeoutMs`. */
  explain(endpoint: string, timeoutMs: number): Promise<ProaError | null>;
}

/** Connections without TLS. */
export const plainHttp: Security = { materialFor: () => null, explain: () => Promise.resolve(null) };

let defaultSecurity = plainHttp;

/** The process-wide default for requests that specify no TLS settings. */
export function processSecurity(): Security {
  return defaultSecurity;
}

export function setProcessSecurity(security: Security): void {
  defaultSecurity = security;
}
