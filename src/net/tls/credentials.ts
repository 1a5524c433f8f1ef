/** What one end of a TLS connection shows and trusts, however it is kept. */

/** Texts in PEM, as `node:tls` takes them. */
export interface TlsMaterial {
  /** The authorities that the other end's certificate may come from. */
  readonly ca: string;
  /** The certificate of this end, and those between it and its authority. */
  readonly cert: string;
  readonly key: string;
}

/** A client may have no certificate, and trust the authorities that its system trusts. */
export type ClientMaterial = Partial<TlsMaterial>;

export interface TlsCredentials<M extends ClientMaterial = TlsMaterial> {
  /** As they are now: the same object until they change. Never throws. */
  current(): M;
}

/** Where certificates and key are kept. */
export interface TlsPaths {
  readonly ca: string | null;
  readonly cert: string | null;
  readonly key: string | null;
}
