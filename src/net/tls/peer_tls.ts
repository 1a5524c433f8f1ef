/**
 * Mutual TLS between the replicate ports of nodes. A peer must claim the id of a member, and present a server certificate
 * from the cluster's CA for that member's host. Other certificates of the CA give no access to a replicate port.
 */
import { Socket } from "node:net";
import { connect, TLSSocket } from "node:tls";
import type { ClientCertificate, ClientConnection } from "../http/client_connection.ts";
import { clientOf } from "./client_certificate.ts";
import type { TlsPaths } from "./credentials.ts";
import { explainFailure } from "./explain.ts";
import { hostError } from "./host_match.ts";
import { hasAlternativeName } from "./restrictions.ts";
import { handshakeTimeoutMs, TlsTerminator, type ConnectionCallback, type TlsServerOptions } from "./terminator.ts";

export interface PeerTlsOptions extends Omit<TlsServerOptions, "protocols"> {
  readonly paths: TlsPaths;
  /** Whether peers may connect without TLS, as needed during a migration. */
  readonly acceptsPlain: boolean;
  /** Whether any certificate is accepted. */
  readonly isUnverified?: boolean | undefined;
  /** Why a valid certificate does not identify member `id`. Only for clusters whose certificates contain node ids. */
  readonly verifyMember?: ((certificate: ClientCertificate, id: number) => string | null) | undefined;
}

interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

export class PeerTls {
  readonly acceptsPlain: boolean;
  private readonly terminator: TlsTerminator;
  /**
   * The peers whose own port presents a certificate that has the host only as its common name. For other peers the
   * common name does not count, because a user may have the name of a host.
   */
  private readonly namedByCommonName = new Set<string>();

  constructor(private readonly options: PeerTlsOptions) {
    this.acceptsPlain = options.acceptsPlain;
    this.terminator = new TlsTerminator(options);
  }

  /** Dials a peer. The socket is connected with the event `secureConnect`, once the peer's certificate was accepted. */
  connect({ host, port }: PeerAddress): Socket {
    const material = this.options.credentials.current();
    if (material.isUnloadable === true) return new Socket().destroy(new Error("unusable certificate"));
    const socket = connect({ host, port, ...material, checkServerIdentity: hostError, minVersion: "TLSv1.2" });
    const track = this.options.connections?.add(socket);
    return socket.once("secureConnect", () => {
      track?.(socket);
      const endpoint = endpointOf({ host, port });
      if (hasAlternativeName(socket.getPeerCertificate(), host)) this.namedByCommonName.delete(endpoint);
      else this.namedByCommonName.add(endpoint);
    });
  }

  /** Calls `done` after the handshake, or once the client turns out not to use TLS, unless the connection closes first. */
  accept(raw: Socket, done: ConnectionCallback): void {
    this.terminator.unwrap(raw, done);
  }

  /** Why `client` is not accepted as a peer; null if it is. */
  verifyClient(client: ClientConnection): string | null {
    if (!client.isEncrypted) return this.acceptsPlain ? null : "it does not use TLS";
    return this.options.isUnverified === true ? null : peerCertificateError(client);
  }

  /**
   * Why an accepted connection may not speak for node `id`; null if it may. `address` is undefined for a node that is not
   * known as a member. Such a node reconnects, so it is accepted once this node has discovered it.
   */
  verifySender(socket: Socket, id: number, address: PeerAddress | undefined): string | null {
    if (!(socket instanceof TLSSocket) || this.options.isUnverified === true) return this.verifyMember(socket, id);
    if (address === undefined) return `it claims to be node ${id}, which this node does not know as a member`;
    const presented = socket.getPeerCertificate();
    const isValid = this.namedByCommonName.has(endpointOf(address))
      ? hostError(address.host, presented) === undefined
      : hasAlternativeName(presented, address.host);
    if (!isValid) return `it claims to be node ${id}, but its certificate does not name ${address.host}`;
    return this.verifyMember(socket, id);
  }

  /** Why the other end of `socket` is not accepted as member `id`; null if it is. */
  verifyMember(socket: Socket, id: number): string | null {
    const { verifyMember } = this.options;
    if (verifyMember === undefined) return null;
    const certificate = socket instanceof TLSSocket ? clientOf(socket).certificate : null;
    return certificate === null ? "the peer has no valid certificate" : verifyMember(certificate, id);
  }

  /** Why the connection to the peer failed, if either certificate explains it; otherwise null. */
  async explain(address: PeerAddress): Promise<string | null> {
    const { credentials, paths, isUnverified = false } = this.options;
    if (isUnverified) return null;
    const endpoint = endpointOf(address);
    return (
      (await explainFailure(endpoint, { material: credentials.current(), paths }, handshakeTimeoutMs))?.message ?? null
    );
  }
}

function endpointOf({ host, port }: PeerAddress): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** Why a client's certificate does not identify a node; null if it does. */
function peerCertificateError({ certificate, certificateError }: ClientConnection): string | null {
  if (certificate === null) return certificateError ?? "it presented no certificate";
  return certificate.isServer
    ? null
    : `the certificate of ${certificate.commonName} is for a client, and not for a node`;
}
