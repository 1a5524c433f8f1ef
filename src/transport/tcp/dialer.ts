/**
 * The outbound connection to one peer, with automatic reconnects. Bytes from the peer serve only as acknowledgements.
 * Messages are dropped if they would wait too long or exceed the queue limit.
 */
import { connect, type Socket } from "node:net";
import type { Logger } from "../../lib/logger.ts";
import { errorCode } from "../../lib/system_errors.ts";
import type { Message } from "../../raft/mod.ts";
import { frameBytesBound } from "../../wire/mod.ts";
import type { TcpPeer } from "./address.ts";
import { DialerHandshake, type HandshakeOptions } from "./handshake.ts";
import type { PeerTls } from "../../net/tls/peer_tls.ts";
import type { TcpLimits } from "./limits.ts";
import { SendQueue } from "./send_queue.ts";
import { isUrgent, type TransportCounters } from "../transport.ts";

export interface DialerOptions {
  readonly peer: TcpPeer;
  readonly clusterId: Uint8Array;
  /** The cluster key handshake; null without a key. */
  readonly proof: HandshakeOptions | null;
  /** Null without TLS. */
  readonly tls: PeerTls | null;
  readonly limits: TcpLimits;
  readonly logger: Logger;
  readonly counters: TransportCounters;
  /** Called at the first refused attempt after a connection was lost. */
  readonly onDown: () => void;
  /** Called when the peer is connected, unless it had only closed an idle connection. */
  readonly onUp: () => void;
}

/** An established connection. Its queued messages are lost when it ends. */
interface Link {
  readonly queue: SendQueue;
  readonly sinceMs: number;
  /** Whether a message was sent on it. */
  isUsed: boolean;
  /** Whether the peer has sent an acknowledgement. */
  isAcknowledged: boolean;
  /** When the oldest unacknowledged message was sent; null if there is none. */
  unackedSinceMs: number | null;
}

/**
 * The maximum multiplier of the stall timeout, which doubles after each abandoned connection. On a path that drops
 * large packets, the kernel needs time to probe the MTU, and it starts over with each connection.
 */
const timeoutMultiplierMax = 4;

/** The idle time before TCP keep-alive probes start. Milliseconds. */
const keepAliveMs = 10_000;

export class Dialer {
  /** Why the last connection or attempt ended. */
  lastFailure = "timeout";
  /** The connection or connection attempt; null during the backoff. */
  private socket: Socket | null = null;
  /** Null unless `socket` is connected. */
  private link: Link | null = null;
  /** The timer of the connect timeout or of the backoff. */
  private timer: ReturnType<typeof setTimeout> | undefined;
  private backoffMs: number;
  /** The current multiplier of the stall timeout. */
  private timeoutMultiplier = 1;
  private closed = false;
  /** Whether a connection was established since {@link DialerOptions.onDown} was last called. */
  private wasUp = false;
  private hasWarned = false;
  /** Whether the peer was last logged as connected. */
  private loggedConnected = false;
  /** Whether `socket` uses TLS. */
  private isSecure = false;
  /** The last TLS failure that was diagnosed. */
  private failure = "";
  /** Whether the next attempt skips TLS because the last TLS attempt failed: the peer may not have TLS enabled yet. */
  private isPlainNext = false;
  /** Whether the peer closed the last connection without acknowledging anything, as a node of another cluster does. */
  private isSuspect = false;

  constructor(private readonly options: DialerOptions) {
    this.backoffMs = options.limits.reconnectMinMs;
  }

  get connected(): boolean {
    return this.link !== null;
  }

  get queuedBytes(): number {
    return this.link?.queue.waitingBytes ?? 0;
  }

  start(): void {
    const { peer, limits } = this.options;
    const tls = this.isPlainNext ? null : this.options.tls;
    const socket = tls === null ? connect({ host: peer.host, port: peer.port }) : tls.connect(peer);
    this.socket = socket;
    this.isPlainNext = false;
    this.timer = setTimeout(() => this.disconnect(socket, "timeout"), limits.connectTimeoutMs);
    socket.on("connect", () => this.awaitHandshake(socket));
    socket.on(tls === null ? "connect" : "secureConnect", () => this.onConnect(socket));
    this.isSecure = tls !== null;
    socket.on("error", (error) => {
      const isLookup = "syscall" in error && error.syscall === "getaddrinfo";
      this.disconnect(socket, isLookup ? "ENOTFOUND" : (errorCode(error) ?? error.message));
    });
    socket.on("end", () => this.disconnect(socket, "hung up", { isOrderly: true }));
    socket.on("close", () => this.disconnect(socket, "closed"));
    socket.on("data", () => this.onAck(socket));
  }

  /**
   * Queues `message` for the next {@link flush}. Drops it if the peer is unreachable, it is too large, or the queue is
   * full.
   */
  post(message: Message): void {
    const { limits, counters, logger, peer } = this.options;
    const bytesBound = frameBytesBound(message);
    if (bytesBound > limits.frameBytesMax) {
      logger.log("error", "message above the frame limit", { peer: peer.id, kind: message.kind, bytes: bytesBound });
      counters.messagesDropped++;
    } else if (this.link === null || this.link.queue.waitingBytes + bytesBound > queueLimitFor(message, limits)) {
      counters.messagesDropped++;
    } else {
      counters.bytesSent += this.link.queue.add(message);
      counters.messagesSent++;
      this.link.isUsed = true;
      this.link.unackedSinceMs ??= performance.now();
    }
  }

  flush(): void {
    this.link?.queue.flush();
  }

  /**
   * Abandons a connection whose writes are stalled or unacknowledged. Either the peer vanished without closing it, or a
   * partition lasted so long that the kernel's backoff would double the outage.
   */
  sweep(nowMs: number): void {
    if (this.socket === null || this.link === null) return;
    const { queue, unackedSinceMs } = this.link;
    const isAckOverdue = unackedSinceMs !== null && nowMs - unackedSinceMs > this.stallTimeoutMs;
    const isStuck = queue.stuckFor(this.stallTimeoutMs, nowMs);
    if (!isStuck && !isAckOverdue) return;
    this.timeoutMultiplier = Math.min(2 * this.timeoutMultiplier, timeoutMultiplierMax);
    this.disconnect(this.socket, isStuck ? "stuck" : "no sign");
  }

  /** The current stall timeout. */
  private get stallTimeoutMs(): number {
    return this.options.limits.drainTimeoutMs * this.timeoutMultiplier;
  }

  close(): void {
    this.closed = true;
    clearTimeout(this.timer);
    if (this.socket !== null) this.disconnect(this.socket, "closing");
  }

  /** TLS and the cluster key take several round trips, which to a distant peer exceed the connect timeout. */
  private awaitHandshake(socket: Socket): void {
    if (this.socket !== socket || this.link !== null) return;
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.disconnect(socket, "timeout"), this.options.limits.drainTimeoutMs);
  }

  private onConnect(socket: Socket): void {
    if (this.socket !== socket) return;
    if (isSelfConnection(socket)) return this.disconnect(socket, "connected to itself");
    socket.setNoDelay(true);
    const { proof, peer, tls } = this.options;
    const error = tls?.verifyMember(socket, peer.id) ?? null;
    if (error !== null) return this.disconnect(socket, error);
    if (proof === null) return this.open(socket);
    const handshake = new DialerHandshake(proof, peer.id);
    socket.on("data", (chunk) => {
      if (this.socket !== socket || this.link !== null || typeof chunk === "string") return;
      const step = handshake.receive(chunk);
      if (step.kind === "refused") return this.reject(socket);
      if (step.kind === "more") return;
      if (step.reply !== null) socket.write(step.reply);
      this.open(socket);
    });
    socket.write(handshake.hello);
  }

  /** Handles an acknowledgement, which is all that a peer sends after the handshake. */
  private onAck(socket: Socket): void {
    if (this.socket !== socket || this.link === null) return;
    this.isSuspect = false;
    this.logConnectionState(true, {});
    if (performance.now() - this.link.sinceMs > this.stallTimeoutMs) this.timeoutMultiplier = 1; // the connection has lasted
    this.link.isAcknowledged = true;
    this.link.unackedSinceMs = null;
  }

  /** Ends a connection to a node with another key. Logged once: it happens again until the configuration is corrected. */
  private reject(socket: Socket): void {
    this.options.counters.framesForeign++;
    const reason = "it has another cluster key, or belongs to another cluster";
    if (!this.hasWarned) this.log("warn", "peer refused", { reason });
    this.hasWarned = true;
    this.disconnect(socket, reason);
  }

  /** Marks the connection as ready for messages. */
  private open(socket: Socket): void {
    clearTimeout(this.timer);
    socket.setKeepAlive(true, keepAliveMs);
    const queue = new SendQueue(socket, this.options.clusterId);
    this.link = { queue, sinceMs: performance.now(), isUsed: false, isAcknowledged: false, unackedSinceMs: null };
    this.options.counters.connectionsOpened++;
    this.wasUp = true;
    this.failure = "";
    if (!this.isSuspect) this.logConnectionState(true, {});
  }

  /** Closes `socket` and schedules a reconnect. Does nothing if the socket is no longer the current one. */
  private disconnect(socket: Socket, reason: string, { isOrderly = false } = {}): void {
    if (this.socket !== socket) return;
    this.lastFailure = reason;
    const uptimeMs = this.link === null ? 0 : performance.now() - this.link.sinceMs;
    if (this.link === null) this.log("debug", "peer not reached", { reason });
    if (this.link === null && this.isSecure && !isConnectFailure(reason)) this.onTlsFailure(reason);
    // A peer at its connection limit closes unused connections first. The reconnect is immediate, so this is not logged.
    const isIdleClose = this.link !== null && !this.link.isUsed && isOrderly;
    if (!isIdleClose) this.logConnectionState(false, { reason });
    if (this.link?.isUsed === true && !this.link.isAcknowledged) this.isSuspect = true;
    this.socket = null;
    this.link = null;
    clearTimeout(this.timer);
    socket.destroy();
    if (!this.closed) this.redial(uptimeMs);
    if (reason !== "ECONNREFUSED" || !this.wasUp) return;
    this.wasUp = false;
    this.options.onDown();
  }

  /** The peer was reachable, but TLS failed: the peer has not enabled TLS yet, or a certificate is wrong. */
  private onTlsFailure(reason: string): void {
    const { tls, peer } = this.options;
    if (tls === null || this.closed) return;
    this.isPlainNext = tls.acceptsPlain;
    if (this.failure === reason || reason === "timeout") return;
    this.failure = reason;
    void tls.explain(peer).then((error) => {
      if (error !== null && this.link === null) this.log("warn", "peer refused", { reason: error });
    });
  }

  private redial(uptimeMs: number): void {
    const { reconnectMinMs, reconnectMaxMs } = this.options.limits;
    // A short-lived connection, as to a node of another cluster, does not reset the backoff: that would cause a busy
    // loop.
    if (uptimeMs >= reconnectMaxMs) this.backoffMs = reconnectMinMs;
    const jitter = 0.5 + Math.random() / 2;
    this.timer = setTimeout(() => this.start(), this.backoffMs * jitter);
    this.backoffMs = Math.min(this.backoffMs * 2, reconnectMaxMs);
  }

  /** Logs that the peer connected or disconnected, if that differs from the last logged state. */
  private logConnectionState(isConnected: boolean, fields: { readonly reason?: string }): void {
    if (this.loggedConnected === isConnected) return;
    this.loggedConnected = isConnected;
    this.log("info", isConnected ? "peer connected" : "peer disconnected", fields);
    if (isConnected) this.options.onUp();
  }

  private log(level: "info" | "warn" | "debug", event: string, fields: { readonly reason?: string }): void {
    const { id, host, port } = this.options.peer;
    this.options.logger.log(level, event, { peer: id, address: `${host}:${port}`, ...fields });
  }
}

/** Whether an attempt failed before it reached the peer. */
function isConnectFailure(reason: string): boolean {
  return ["ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "ENOTFOUND", "EAI_AGAIN", "closing"].includes(reason);
}

/** Reserved for heartbeats and votes, which must be sent however much data is queued. Bytes. */
const reservedBytes = 1024 * 1024;

/** The queue limit that applies to `message`. Bytes. */
function queueLimitFor(message: Message, { sendQueueBytesMax }: TcpLimits): number {
  return isUrgent(message) ? sendQueueBytesMax + reservedBytes : sendQueueBytesMax;
}

/**
 * Whether the socket connected to itself. That happens if the kernel picks the unbound destination port as the source
 * port, and it would prevent the peer from binding that port.
 */
function isSelfConnection(socket: Socket): boolean {
  return socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress;
}
