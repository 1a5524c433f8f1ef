/**
 * The TLS library of one incarnation: it loads the files, runs handshakes and tracks connections. The real
 * `PkiMaintenance` and `CertificatePolicy` decide what it presents, whom it accepts, and which connections it closes.
 */
import { assert, AssertionError } from "../../../lib/assert.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { ClientConnection } from "../../../net/http/client_connection.ts";
import type { ClientMaterial, TlsMaterial } from "../../../net/tls/credentials.ts";
import { splitPem } from "../../../net/tls/pem.ts";
import type { Message, NodeId } from "../../../raft/mod.ts";
import type { BackgroundTask } from "../../../server/background_task.ts";
import { CertificatePolicy } from "../../../server/managed/certificate_policy.ts";
import { initializeCluster } from "../../../server/managed/initialize.ts";
import type { PkiDirectory } from "../../../server/managed/pki_directory.ts";
import { PkiMaintenance } from "../../../server/managed/pki_maintenance.ts";
import { serviceRulesOf } from "../../../server/secure_node.ts";
import { admitsFormerPeer } from "../../../server/startup.ts";
import type { ServiceTls } from "../../../service/access/tls.ts";
import type { ServiceContext } from "../../../service/context.ts";
import type { ServicePlatform } from "../../../service/platform.ts";
import type { Node } from "../../../store/groups/mod.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import type { Closable } from "../world/sockets.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import type { SimSecurity } from "../world/whole_node.ts";
import type { SimCryptography } from "./cryptography.ts";

interface TlsWorld extends Pick<WholeCluster, "timeline" | "trace" | "until" | "areConnected"> {
  readonly cryptography: SimCryptography;
  readonly certLifetime: number;
  /** Null unless the node has opened its ports. */
  tlsOf(id: NodeId): SimNodeTls | null;
}

/** As in `WatchedFiles`. */
const reloadIntervalMs = 500;
const redialMs = 100;

export class PeerConnection implements Closable {
  isClosed = false;

  destroy(): void {
    this.isClosed = true;
  }
}

export class SimNodeTls implements SimSecurity {
  readonly cryptography: SimCryptography;
  readonly service: ServiceTls;
  private readonly maintenance: PkiMaintenance;
  private readonly policy: CertificatePolicy;
  private startedNode: Node | null = null;
  private material: TlsMaterial | null = null;
  private loadedAt = -Infinity;
  /** The connections whose other end has presented a certificate, with that certificate. */
  private readonly connections = new Map<Closable, string>();
  private readonly inbound = new Map<NodeId, PeerConnection>();
  private readonly outbound = new Map<SimNodeTls, { readonly connection: PeerConnection; readonly dialedAt: number }>();

  constructor(
    private readonly world: TlsWorld,
    private readonly host: Host,
    private readonly pki: PkiDirectory,
    logger: Logger,
  ) {
    const { cryptography, certLifetime } = world;
    const member = pki.readMember();
    assert(member !== null, "a node was started before it had enrolled");
    this.cryptography = cryptography;
    this.maintenance = new PkiMaintenance(pki, member, member.self, { certLifetime }, logger);
    this.policy = new CertificatePolicy(
      member.clusterId,
      () => this.node,
      () => this.maintenance.caFiles,
      cryptography,
    );
    this.service = {
      ...serviceRulesOf({ mode: "required", clientCertificates: "optional" }, this, this.policy),
      listen() {
        throw new AssertionError("the simulator opens no real port");
      },
    };
  }

  async prepare(node: Node, platform: ServicePlatform): Promise<void> {
    this.startedNode = node;
    await this.maintenance.renewCertificates();
    this.reloadIfChanged();
    check(this.material !== null, "U19", () => `n${node.id} cannot start with the certificates in its files`);
    // Only the host that runs `--init` has the CA key at its first start.
    const authority = this.host.incarnations === 1 ? this.pki.authority() : null;
    if (authority === null) return;
    await this.world.until(() => node.view(0).ready);
    await initializeCluster(node, authority, null, platform);
  }

  start(context: ServiceContext, running: AsyncDisposableStack): readonly BackgroundTask[] {
    return this.maintenance.start({ credentials: this, connections: this }, context, running);
  }

  current(): TlsMaterial {
    if (this.world.timeline.now >= this.loadedAt + reloadIntervalMs) this.reloadIfChanged();
    assert(this.material !== null, "a node used TLS before it had loaded its certificates");
    return this.material;
  }

  /** Keeps the old material while the files do not match each other. */
  reloadIfChanged(): void {
    const read = materialIn(this.pki, "node");
    this.loadedAt = this.world.timeline.now;
    if (read.cert === this.material?.cert && read.ca === this.material.ca) return;
    if (this.cryptography.verify(read, read.ca) !== null) this.material = read;
  }

  closeUntrusted(isTrusted: (cert: string) => boolean): void {
    for (const [connection, cert] of this.connections) {
      if (!connection.isClosed && !isTrusted(cert)) connection.destroy();
      if (connection.isClosed) this.connections.delete(connection);
    }
  }

  acceptClient(client: ClientMaterial, address: string, connection: Closable): ClientConnection | null {
    const { cryptography } = this;
    const own = this.current();
    const isServerTrusted =
      client.rejectUnauthorized === false || cryptography.verifyNode(own, client.ca ?? "", `n${this.host.id}`) !== null;
    if (!isServerTrusted) return null;
    this.track(connection, client);
    const certificate = cryptography.verify(client, own.ca);
    const certificateError = certificate === null && client.cert !== undefined ? "its certificate is not valid" : null;
    return { address, isEncrypted: true, certificate, certificateError };
  }

  /** Closes `connection` unless its other end counts as node `id`. The checks are the same for both directions. */
  acceptPeer(peer: ClientMaterial, id: NodeId, connection: PeerConnection): void {
    const certificate = this.cryptography.verifyNode(peer, this.current().ca, `n${id}`);
    const reason = certificate === null ? "its certificate is not valid" : this.policy.checkPeer(certificate, id);
    if (reason === null) return this.track(connection, peer);
    this.world.trace.note(id, () => `n${this.host.id} rejects a peer as n${id}: ${reason}`);
    connection.destroy();
  }

  connectsTo(id: NodeId): boolean {
    const { world, host } = this;
    const peer = world.tlsOf(id);
    if (peer === null || this.material === null) return false;
    const last = this.outbound.get(peer);
    if (last?.connection.isClosed === false) return true;
    const { now } = world.timeline;
    if (now < (last?.dialedAt ?? -Infinity) + redialMs || peer.host.isAsleep || !world.areConnected(host.id, id))
      return false;
    const connection = new PeerConnection();
    this.outbound.set(peer, { connection, dialedAt: now });
    this.acceptPeer(peer.current(), id, connection);
    peer.acceptPeer(this.current(), host.id, connection);
    peer.inbound.set(host.id, connection);
    return !connection.isClosed;
  }

  admits(message: Message): boolean {
    if (this.inbound.get(message.from)?.isClosed !== false) return false;
    return admitsFormerPeer(message, (group) => (this.node.hasReplica(group) ? this.node.inspect(group) : null));
  }

  private track(connection: Closable, { cert = "" }: ClientMaterial): void {
    const [leaf] = splitPem(cert);
    if (leaf !== undefined) this.connections.set(connection, leaf);
  }

  private get node(): Node {
    assert(this.startedNode !== null, "a certificate was checked before the node existed");
    return this.startedNode;
  }
}

/** The files of the node, or of the administrator on its host. */
export function materialIn(pki: PkiDirectory, name: "node" | "root"): TlsMaterial {
  return { ca: pki.read("ca.crt") ?? "", cert: pki.read(`${name}.crt`) ?? "", key: pki.read(`${name}.key`) ?? "" };
}
