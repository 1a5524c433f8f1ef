/** The certificates that one end of a TLS connection presents and trusts, independent of their storage. */

/** PEM text, as `node:tls` expects it. */
export interface TlsMaterial {
  /** The CAs that may sign the peer's certificate. */
  readonly ca: string;
  /** Whether a chain may end at a certificate in `ca` that is not self-signed. */
  readonly allowPartialTrustChain?: boolean;
  /** This end's certificate, followed by any intermediate certificates. */
  readonly cert: string;
  readonly key: string;
  /** False if the certificate of a server is accepted without any check. */
  readonly rejectUnauthorized?: boolean;
  /** Whether the TLS library refuses to load the certificate. A node starts nevertheless, with a warning. */
  readonly isUnloadable?: boolean;
}

/** A client may have no certificate, and may use the system trust store. */
export type ClientMaterial = Partial<TlsMaterial>;

export interface TlsCredentials {
  /** The current material. The same object is returned until it changes. Never throws. */
  current(): TlsMaterial;
}

/** The paths of the certificates and the key. */
export interface TlsPaths {
  readonly ca: string | null;
  readonly cert: string | null;
  readonly key: string | null;
  /** For a client: PEM text that is used where a path is null. */
  readonly inline?: InlinePem | undefined;
}

/** Certificates and a key that exist only in memory. */
export interface InlinePem {
  /** Messages name this in place of a path. */
  readonly source: string;
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}
