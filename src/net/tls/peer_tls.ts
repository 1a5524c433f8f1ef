/**
 * Mutual TLS between the replicate ports of nodes. A peer must present a server certificate, signed by the cluster's
 * CA, for its host in the server list. A client certificate therefore gives no access to a replicate port.
 */
import type { Socket } from "node:net";
import { checkServerIdentity, connect, TLSSocket } from "node:tls";
import type { ClientCertificate, ClientConnection } from "../http/client_connection.ts";
import type { Logger } from "../../lib/logger.ts";
import { clientOf } from "./client_certificate.ts";
import type { TlsCredentials, TlsPaths } from "./credentials.ts";
import { explainFailure } from "./explain.ts";
import type { TlsRestrictions } from "./restrictions.ts";
import { handshakeMs, TlsServerSide } from "./server_side.ts";

export interface PeerTlsOptions {
  readonly credentials: TlsCredentials;
  readonly paths: TlsPaths;
  /** Whether peers may connect without TLS, as needed during a migration. */
  readonly acceptsPlain: boolean;
  /** Why a valid certificate does not identify member `id`. Only for clusters whose certificates contain node ids. */
  readonly memberProblem?: ((certificate: ClientCertificate, id: number) => string | null) | undefined;
  readonly restrictions?: TlsRestrictions | undefined;
  readonly logger: Logger;
}

interface Place {
  readonly host: string;
  readonly port: number;
}

export class PeerTls {
  readonly acceptsPlain: boolean;
  private readonly side: TlsServerSide;

  constructor(private readonly options: PeerTlsOptions) {
    this.acceptsPlain = options.acceptsPlain;
    this.side = new TlsServerSide(options);
  }

  /** Dials a peer. The socket is connected with the event `secureConnect`, once the peer's certificate was accepted. */
  connect({ host, port }: Place): Socket {
    return connect({ host, port, ...this.options.credentials.current(), minVersion: "TLSv1.2" });
  }

  /**
   * Calls `done` with the connection and the reason to reject it, or null. Not called if the connection closes first.
   */
  accept(raw: Socket, done: (socket: Socket, problem: string | null) => void): void {
    this.side.unwrap(raw, (socket, client) => done(socket, client.isEncrypted ? problemOf(client) : null));
  }

  /** Whether the peer's certificate is valid for `host`; true if the connection does not use TLS. */
  names(socket: Socket, host: string): boolean {
    return !(socket instanceof TLSSocket) || checkServerIdentity(host, socket.getPeerCertificate()) === undefined;
  }

  /** Why the other end of `socket` is not accepted as member `id`; null if it is. */
  memberProblem(socket: Socket, id: number): string | null {
    const { memberProblem } = this.options;
    if (memberProblem === undefined) return null;
    const certificate = socket instanceof TLSSocket ? clientOf(socket).certificate : null;
    return certificate === null ? "the peer has no valid certificate" : memberProblem(certificate, id);
  }

  /** Why the connection to the peer failed, if either certificate explains it; otherwise null. */
  async explain({ host, port }: Place): Promise<string | null> {
    const { credentials, paths } = this.options;
    const endpoint = `${host.includes(":") ? `[${host}]` : host}:${port}`;
    return (await explainFailure(endpoint, { material: credentials.current(), paths }, handshakeMs))?.message ?? null;
  }
}

/** Why a client's certificate does not identify a node; null if it does. */
function problemOf({ certificate, certificateProblem }: ClientConnection): string | null {
  if (certificate === null) return certificateProblem ?? "it presented no certificate";
  return certificate.isServer
    ? null
    : `the certificate of ${certificate.commonName} is for a client, and not for a node`;
}
