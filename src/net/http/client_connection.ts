/** The properties of a client connection that are known before a request is read. */

export interface ClientConnection {
  /** The client's IP address; empty if the operating system no longer has it. */
  readonly address: string;
  readonly isEncrypted: boolean;
  /** The verified client certificate; null if the certificate is missing or invalid. */
  readonly certificate: ClientCertificate | null;
  /** Why the presented certificate is invalid, such as "the certificate of ada expired on …"; otherwise null. */
  readonly certificateError: string | null;
}

/** A currently valid certificate, signed by a CA that this node trusts, whose private key the client holds. */
export interface ClientCertificate {
  /** The common name of the subject, or an empty string. */
  readonly commonName: string;
  /** The organizations of its subject. */
  readonly organizations: readonly string[];
  /** Its alternative names, each with its kind: `DNS:kv.example.org`, `IP:10.0.0.1`, `email:ada@example.org`, `URI:spiffe://…`. */
  readonly alternativeNames: readonly string[];
  /** The common name of its issuer, if that has one. */
  readonly issuer: string | null;
  readonly serialNumber: string;
  /** Identifies its public key, as `keyIdOf` does. Unlike the other fields, a holder of the CA key cannot copy it. */
  readonly keyId: string;
  /** Milliseconds since 1970, as is `expiresAt`. */
  readonly validFrom: number;
  readonly expiresAt: number;
  /** The certificate and then its issuers, as DER in Base64. The client may have sent issuers that did not sign it. */
  readonly chain: readonly string[];
  /** Equal for connections that have the same chain. */
  readonly chainDigest: string;
  /** Whether the certificate is also valid for a server. Node certificates are, and user certificates are not. */
  readonly isServer: boolean;
}

/** A client on a connection without TLS. Its address is looked up lazily. */
export class PlainClient implements ClientConnection {
  readonly isEncrypted = false;
  readonly certificate = null;
  readonly certificateError = null;

  constructor(private readonly addressOf: () => string | undefined) {}

  /** Empty if the client has disconnected, because the socket then has no address. */
  get address(): string {
    return this.addressOf() ?? "";
  }
}

/** Tells clients apart where no request has named a user. */
export function sourceOf({ address, certificate }: ClientConnection): string {
  return certificate === null ? address : `${address} ${certificate.commonName}`;
}
