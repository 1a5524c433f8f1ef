/**
 * The UDP transport. It supplies a {@link DatagramEndpoint}, which implements the protocol, with a socket, a timer,
 * random numbers and the addresses of its peers.
 */
import { randomBytes } from "node:crypto";
import { lookup } from "node:dns";
import { isIP } from "node:net";
import { assert } from "../../lib/assert.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Message, NodeId } from "../../raft/mod.ts";
import type { UdpAddress, UdpOptions as SocketOptions, UdpPacket, UdpSocket } from "../../runtime/runtime.ts";
import { clusterIdBytes } from "../../wire/mod.ts";
import { AesGcmSeal, type ClusterKey } from "../keys/cluster_key.ts";
import { checksumSeal } from "./datagram.ts";
import { DatagramEndpoint, type DatagramPath, type SendDatagrams } from "./endpoint.ts";
import { macDatagramBytes, safeDatagramBytes, type DatagramLimits } from "./limits.ts";
import { newTransportCounters, type Transport } from "../transport.ts";
import type { TcpAddress, TcpPeer } from "../tcp/address.ts";

export interface UdpTransportOptions {
  readonly self: NodeId;
  /** 32 hexadecimal digits, the same on all nodes. */
  readonly clusterId: string;
  /** The bind address. Called when listening begins. */
  readonly listen: () => TcpAddress;
  /** The initial peers: see {@link UdpTransport.setPeers}. Datagrams from other nodes are dropped. */
  readonly peers: readonly TcpPeer[];
  /** The cluster key; null accepts every sender. */
  readonly key: ClusterKey | null;
  /** The largest datagram to any peer, in bytes; null chooses a size for each peer. */
  readonly mtu: number | null;
  readonly limits: DatagramLimits;
  readonly logger: Logger;
  readonly openUdp: (options: SocketOptions) => Promise<UdpSocket>;
}

/**
 * On loopback: the largest datagram that the kernel accepts, and a window that fits the socket buffer of a busy
 * process. Bytes.
 */
export const loopbackPath: DatagramPath = {
  mtu: process.platform === "darwin" ? macDatagramBytes : 16 * 1024,
  windowBytesMax: 144 * 1024,
};
/** Between machines. Bytes. */
export const networkPath: DatagramPath = { mtu: safeDatagramBytes, windowBytesMax: 1024 * 1024 };

/** The interval of name lookups for a peer that does not respond. Milliseconds. */
const lookupIntervalMs = 5000;

interface Peer {
  readonly target: TcpPeer;
  /** Null until its name is resolved. */
  address: UdpAddress | null;
  lookedUpAt: number;
}

export class UdpTransport implements Transport {
  onMessage: (message: Message) => void = () => undefined;
  readonly counters = newTransportCounters();
  private readonly endpoint: DatagramEndpoint;
  private readonly peers = new Map<NodeId, Peer>();
  /** Until when removed peers can still be reached, to be notified of their removal. */
  private readonly leaving = new Map<NodeId, number>();
  private socket: UdpSocket | null = null;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private timerAt = Infinity;
  private isFlushScheduled = false;
  private closed = false;

  /** Opens nothing yet: see {@link listen}. */
  constructor(private readonly options: UdpTransportOptions) {
    const { self, limits, logger, key } = options;
    const clusterId = clusterIdBytes(options.clusterId);
    this.endpoint = new DatagramEndpoint({
      self,
      clusterId,
      seal: key === null ? checksumSeal : new AesGcmSeal(key, clusterId),
      limits,
      counters: this.counters,
      logger,
      randomNumber,
      onMessage: (message) => {
        if (!this.closed) this.onMessage(message);
      },
    });
    this.setPeers(options.peers);
  }

  /** Binds the port, then connects to the peers. Rejects with a `ProaError`: PORT_BUSY if the port is in use. */
  async listen(): Promise<void> {
    assert(!this.closed && this.socket === null, "a transport listens once");
    const { openUdp } = this.options;
    const listen = this.options.listen();
    const socket = await openUdp({
      hostname: listen.host,
      port: listen.port,
      receive: (datagram) => this.receive(datagram),
      onTooLarge: (packet) => this.onTooLarge(packet),
    });
    this.socket = socket;
    if (this.isClosed()) return socket.close();
    for (const [id, { target }] of this.peers) {
      this.endpoint.addPeer(id, this.pathTo(target), performance.now());
    }
    this.flush();
  }

  /** Replaces the peer list. Connects to new peers, updates moved ones, and drops removed ones after a grace period. */
  setPeers(peers: readonly TcpPeer[]): void {
    const now = performance.now();
    const currentIds = new Set(peers.map(({ id }) => id));
    for (const id of this.peers.keys()) {
      if (!currentIds.has(id) && !this.leaving.has(id)) this.leaving.set(id, now + this.options.limits.removalGraceMs);
    }
    for (const target of peers) {
      this.leaving.delete(target.id);
      const existing = this.peers.get(target.id);
      if (existing?.target.host === target.host && existing.target.port === target.port) continue;
      this.peers.set(target.id, { target, address: null, lookedUpAt: -Infinity });
      if (existing === undefined && this.socket !== null && !this.closed)
        this.endpoint.addPeer(target.id, this.pathTo(target), now);
    }
    this.flush();
  }

  send(messages: readonly Message[]): void {
    const now = performance.now();
    const packets: UdpPacket[] = []; // sent to all peers in one system call
    const due = this.endpoint.send(messages, now, (to, datagrams) => this.pack(to, datagrams, packets));
    if (packets.length > 0) this.socket?.send(packets);
    if (due <= now) this.flush();
    else this.wakeAt(due, now);
  }

  connected(peer: NodeId): boolean {
    return this.endpoint.connected(peer);
  }

  /** Why `peer` is not connected. UDP does not report closed ports. */
  failureOf(peer: NodeId): string {
    return this.peers.get(peer)?.address === null ? "ENOTFOUND" : "timeout";
  }

  queuedBytes(peer: NodeId): number {
    return this.endpoint.queuedBytes(peer);
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    clearTimeout(this.timer);
    this.endpoint.close(performance.now(), this.transmit);
    this.socket?.close();
  }

  private isClosed(): boolean {
    return this.closed;
  }

  private pathTo({ host }: TcpPeer): DatagramPath {
    const { mtu } = this.options;
    const path = isLoopback(host) ? loopbackPath : networkPath;
    return mtu === null ? path : { ...path, mtu };
  }

  private receive(datagram: Uint8Array): void {
    if (this.closed) return;
    const now = performance.now();
    const due = this.endpoint.receive(datagram, now);
    if (due <= now) this.flushSoon();
    else this.wakeAt(due, now);
  }

  /** The kernel rejected `packet` as too large, so its peer gets smaller datagrams. */
  private onTooLarge({ datagram, to }: UdpPacket): void {
    for (const [id, { address }] of this.peers) {
      if (address?.port === to.port && address.address === to.address)
        this.endpoint.onDatagramTooLarge(id, datagram.length);
    }
    this.flushSoon();
  }

  /**
   * Flushes after pending input and the resulting loop iteration, so that responses and acknowledgements share
   * datagrams.
   */
  private flushSoon(): void {
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    setImmediate(() => {
      this.isFlushScheduled = false;
      this.flush();
    });
  }

  private flush(): void {
    if (this.closed || this.socket === null) return;
    const now = performance.now();
    this.dropRemovedPeers(now);
    const next = this.endpoint.flush(now, this.transmit);
    this.wakeAt(Math.min(next, ...this.leaving.values()), performance.now());
  }

  private dropRemovedPeers(now: number): void {
    for (const [id, untilMs] of this.leaving) {
      if (now < untilMs) continue;
      this.leaving.delete(id);
      this.transmit(id, this.endpoint.removePeer(id, now));
      this.peers.delete(id);
    }
  }

  private readonly transmit: SendDatagrams = (to, datagrams) => {
    const packets: UdpPacket[] = [];
    this.pack(to, datagrams, packets);
    if (packets.length > 0) this.socket?.send(packets);
  };

  /** Adds `datagrams` to `packets`, if the address of the peer is known. */
  private pack(to: NodeId, datagrams: readonly Uint8Array[], packets: UdpPacket[]): void {
    const peer = this.peers.get(to);
    if (peer === undefined) return;
    if (peer.address === null || !this.endpoint.connected(to)) this.resolve(peer);
    if (peer.address === null) return;
    for (const datagram of datagrams) packets.push({ datagram, to: peer.address });
  }

  /**
   * Sets the timer unless an earlier one is set: a needless wake-up is cheaper than resetting it. An overdue timer is
   * kept, or a node that is always late would postpone it forever.
   */
  private wakeAt(deadline: number, now: number): void {
    if (this.closed || deadline >= this.timerAt) return;
    clearTimeout(this.timer);
    this.timerAt = deadline;
    this.timer = setTimeout(
      () => {
        this.timerAt = Infinity;
        this.flush();
      },
      Math.max(1, Math.ceil(deadline - now)),
    );
  }

  /** Resolves the address of `peer`, with at most one lookup in {@link lookupIntervalMs}. */
  private resolve(peer: Peer): void {
    const { target } = peer;
    const now = performance.now();
    if (isIP(target.host) !== 0) {
      peer.address = this.addressOf(target.host, target);
      return;
    }
    if (now < peer.lookedUpAt + lookupIntervalMs) return;
    peer.lookedUpAt = now;
    const family = this.socket?.isIpv6 === true ? 0 : 4;
    lookup(target.host, { family }, (error, address) => {
      if (error === null) peer.address = this.addressOf(address, target);
      else
        this.options.logger.log("debug", "peer not found", {
          peer: target.id,
          host: target.host,
          reason: error.message,
        });
    });
  }

  /** The address in the form that the socket accepts. */
  private addressOf(ip: string, { port }: TcpPeer): UdpAddress {
    return { address: this.socket?.isIpv6 === true && isIP(ip) === 4 ? `::ffff:${ip}` : ip, port };
  }
}

/** Whether `host` is certainly a loopback address. */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));
}

/** 53 random bits, and never 0. */
function randomNumber(): number {
  const bytes = randomBytes(8);
  const number = (bytes.readUInt32BE(0) >>> 11) * 0x1_0000_0000 + bytes.readUInt32BE(4);
  return number === 0 ? randomNumber() : number;
}
