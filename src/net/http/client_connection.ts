/** What a server knows of the client at the other end of a connection before it has read a request. */

export interface ClientConnection {
  /** Its IP address; empty where the system no longer knows it. */
  readonly address: string;
  readonly isEncrypted: boolean;
  /** What the client has proved to be: null without a certificate, and with one that does not count. */
  readonly certificate: ClientCertificate | null;
  /** Why the certificate that the client showed does not count, such as "the certificate of ada expired on …"; else null. */
  readonly certificateProblem: string | null;
}

/** A certificate that an authority of this node has signed, that is in force, and whose key the client has. */
export interface ClientCertificate {
  /** The common name of its subject; empty where it has none. */
  readonly commonName: string;
  /** The organizations of its subject. */
  readonly organizations: readonly string[];
  /** Its alternative names, each with its kind: `DNS:kv.example.org`, `IP:10.0.0.1`, `email:ada@example.org`, `URI:spiffe://…`. */
  readonly alternativeNames: readonly string[];
  readonly serialNumber: string;
  /** Whether it may stand for a server, too: nodes have such certificates, users do not. */
  readonly isServer: boolean;
}

/** A client on a connection without TLS. The system is asked for its address only where that is read. */
export class PlainClient implements ClientConnection {
  readonly isEncrypted = false;
  readonly certificate = null;
  readonly certificateProblem = null;

  constructor(private readonly addressOf: () => string) {}

  get address(): string {
    return this.addressOf();
  }
}
