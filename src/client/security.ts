/** The TLS settings for connections to the nodes of one cluster. */
import type { ProaError } from "../lib/errors.ts";
import type { ClientMaterial } from "../net/tls/credentials.ts";

export interface Security {
  /** Whether servers must prove themselves to a configured CA, and not only to the system trust store. */
  readonly hasOwnCa?: boolean;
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
