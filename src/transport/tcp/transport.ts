/**
 * The TCP transport, on `node:net`. Each node sends only on the connections that it dials and receives only on those
 * that it accepts, so peers never have to agree on one connection. A message that cannot be sent is dropped and
 * counted, because Raft retransmits from its current state.
 */
import { assert } from "../../lib/assert.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Message, NodeId } from "../../raft/mod.ts";
import { clusterIdBytes } from "../../wire/mod.ts";
import type { ClusterKey } from "../keys/cluster_key.ts";
import { Acceptor, type HttpHandover } from "./acceptor.ts";
import type { TcpAddress, TcpPeer } from "./address.ts";
import { Dialer } from "./dialer.ts";
import type { HandshakeOptions } from "./handshake.ts";
import type { PeerTls } from "../../net/tls/peer_tls.ts";
import { sweepMs, type TcpLimits } from "./limits.ts";
import { newTransportCounters, type Transport } from "../transport.ts";

export interface TcpOptions {
  readonly self: NodeId;
  /** 32 hexadecimal digits, the same on all nodes. */
  readonly clusterId: string;
  /** The bind address. Called when listening begins. */
  readonly listen: () => TcpAddress;
  /** The initial peers: see {@link TcpTransport.setPeers}. */
  readonly peers: readonly TcpPeer[];
  /** The cluster key; null accepts every sender. */
  readonly key: ClusterKey | null;
  /** Null or omitted for plain TCP. */
  readonly tls?: PeerTls | null;
  /** With TLS, filters the messages of a peer during the grace period after its removal. Default: none is admitted. */
  readonly admitsFormerPeer?: (message: Message) => boolean;
  /** See {@link AcceptorOptions.onHttp}. */
  readonly onHttp?: HttpHandover | undefined;
  /** Called when the connection to a peer is established, which may have restarted since the last one. */
  readonly onPeerUp?: ((peer: NodeId) => void) | undefined;
  readonly limits: TcpLimits;
  readonly logger: Logger;
}

export class TcpTransport implements Transport {
  onMessage: (message: Message) => void = () => undefined;
  onPeerDown: (peer: NodeId) => void = () => undefined;
  readonly counters = newTransportCounters();
  private readonly dialers = new Map<NodeId, { readonly peer: TcpPeer; readonly dialer: Dialer }>();
  /** When connections to removed peers are closed: until then they can still be notified of their removal. */
  private readonly leaving = new Map<NodeId, number>();
  private readonly acceptor: Acceptor;
  private readonly clusterId: Uint8Array;
  private readonly proof: HandshakeOptions | null;
  private sweeper: ReturnType<typeof setInterval> | null = null;
  private closed = false;

  /** Opens nothing yet: see {@link listen}. */
  constructor(private readonly options: TcpOptions) {
    const { self, limits, logger, listen, tls = null } = options;
    assert(limits.sendQueueBytesMax >= limits.frameBytesMax, "the send queue must hold one frame");
    const { counters } = this;
    this.clusterId = clusterIdBytes(options.clusterId);
    this.proof = options.key === null ? null : { key: options.key, clusterId: this.clusterId, self };
    this.acceptor = new Acceptor({
      receiver: { self, clusterId: this.clusterId, peers: null },
      peers: this.dialers,
      proof: this.proof,
      tls,
      address: listen,
      onHttp: options.onHttp,
      limits,
      logger,
      counters,
      onMessage: (message) => {
        const isFormer = tls !== null && this.leaving.has(message.from);
        if (isFormer && options.admitsFormerPeer?.(message) !== true) counters.framesForeign++;
        else this.onMessage(message);
      },
    });
    this.setPeers(options.peers);
  }

  /**
   * Binds the port, then dials the peers. Resolves also when closed meanwhile. Rejects with a `ProaError`: PORT_BUSY when the port is taken,
   * LOCAL_RESOURCE when the address cannot be bound for another reason.
   */
  async listen(): Promise<void> {
    assert(!this.closed && this.sweeper === null, "a transport listens once");
    if ((await this.acceptor.listen()) === "closed") return;
    this.sweeper = setInterval(() => this.sweep(), sweepMs(this.options.limits));
    for (const { dialer } of this.dialers.values()) dialer.start();
  }

  get port(): number {
    return this.acceptor.port;
  }

  /** Replaces the peer list. Dials new and moved peers, and disconnects removed peers after a grace period. */
  setPeers(peers: readonly TcpPeer[]): void {
    const { self, limits, logger, tls = null } = this.options;
    const { counters, clusterId } = this;
    assert(
      peers.every((peer) => peer.id !== self),
      "a node is not its own peer",
    );
    const currentIds = new Set(peers.map(({ id }) => id));
    for (const id of this.dialers.keys()) {
      if (!currentIds.has(id) && !this.leaving.has(id)) this.leaving.set(id, performance.now() + limits.removalGraceMs);
    }
    for (const peer of peers) {
      this.leaving.delete(peer.id);
      const existing = this.dialers.get(peer.id);
      if (existing?.peer.host === peer.host && existing.peer.port === peer.port) continue;
      existing?.dialer.close();
      if (existing !== undefined && existing.peer.host !== peer.host) this.acceptor.revoke(peer.id);
      const onDown = (): void => this.onPeerDown(peer.id);
      const onUp = (): void => this.options.onPeerUp?.(peer.id);
      const dialer = new Dialer({ peer, clusterId, proof: this.proof, tls, limits, logger, counters, onDown, onUp });
      this.dialers.set(peer.id, { peer, dialer });
      if (this.sweeper !== null && !this.closed) dialer.start();
    }
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      assert(message.from === this.options.self, "a node sends in its own name only");
      const dialer = this.dialers.get(message.to)?.dialer;
      if (dialer === undefined) this.counters.messagesDropped++;
      else dialer.post(message);
    }
    for (const { dialer } of this.dialers.values()) dialer.flush();
  }

  connected(peer: NodeId): boolean {
    return this.dialers.get(peer)?.dialer.connected ?? false;
  }

  /** Why the last attempt to connect to `peer` failed. */
  failureOf(peer: NodeId): string {
    return this.dialers.get(peer)?.dialer.lastFailure ?? "timeout";
  }

  queuedBytes(peer: NodeId): number {
    return this.dialers.get(peer)?.dialer.queuedBytes ?? 0;
  }

  close(): void {
    this.closed = true;
    if (this.sweeper !== null) clearInterval(this.sweeper);
    for (const { dialer } of this.dialers.values()) dialer.close();
    this.acceptor.close();
  }

  /** Closes dead connections, and those to removed peers. */
  private sweep(): void {
    const nowMs = performance.now();
    for (const [id, untilMs] of this.leaving) {
      if (nowMs < untilMs) continue;
      this.leaving.delete(id);
      this.dialers.get(id)?.dialer.close();
      this.dialers.delete(id);
      this.acceptor.revoke(id);
    }
    for (const { dialer } of this.dialers.values()) dialer.sweep(nowMs);
    this.acceptor.sweep();
  }
}
