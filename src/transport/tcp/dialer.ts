/**
 * Our connection to one peer: dialled again and again, and written to; of what comes back only counts that it comes. Drops
 * what would wait too long or weigh too much.
 */
import { connect, type Socket } from "node:net";
import type { Logger } from "../../lib/logger.ts";
import type { Message } from "../../raft/mod.ts";
import { frameBytesBound } from "../../wire/mod.ts";
import type { TcpPeer } from "./address.ts";
import { DialerHandshake, type HandshakeOptions } from "./handshake.ts";
import { errorCode } from "./errors.ts";
import type { PeerTls } from "../../net/tls/peer_tls.ts";
import type { TcpLimits } from "./limits.ts";
import { isUrgent, SendQueue } from "./send_queue.ts";
import type { TransportCounters } from "../transport.ts";

export interface DialerOptions {
  readonly peer: TcpPeer;
  readonly clusterId: Uint8Array;
  /** What both ends have to prove; null where the cluster has no key. */
  readonly proof: HandshakeOptions | null;
  /** Null without TLS. */
  readonly tls: PeerTls | null;
  readonly limits: TcpLimits;
  readonly logger: Logger;
  readonly counters: TransportCounters;
  /** Called at the first refused attempt after a connection was lost. */
  readonly onDown: () => void;
}

/** A connection that is up. What waits on it dies with it. */
interface Link {
  readonly queue: SendQueue;
  readonly sinceMs: number;
  /** Whether a message was sent on it. */
  isUsed: boolean;
  /** Whether the peer has ever acknowledged a byte: older programs do not. */
  givesSigns: boolean;
  /** When the first message left of which no sign has come; null while there is none. */
  unheardSinceMs: number | null;
}

/**
 * How many times longer a connection on which nothing moves may last at most, twice as long after each that was given up:
 * where large packets vanish, the system finds out how small they must be, but that begins anew with each connection.
 */
const patienceMax = 4;

/** When the system begins to ask whether a silent peer is still there. Milliseconds. */
const keepAliveMs = 10_000;

export class Dialer {
  /** Why the last connection or attempt ended. */
  lastFailure = "timeout";
  /** The connection or the attempt at one; null while we wait to dial again. */
  private socket: Socket | null = null;
  /** Null unless `socket` is connected. */
  private link: Link | null = null;
  /** Ends the attempt, or the wait for the next. */
  private timer: ReturnType<typeof setTimeout> | undefined;
  private backoffMs: number;
  /** By how much the limit of time for a connection on which nothing moves is multiplied now. */
  private patience = 1;
  private closed = false;
  /** Whether a connection was established since {@link DialerOptions.onDown} was last called. */
  private wasUp = false;
  private hasWarned = false;
  /** What the log says last: whether the peer is connected. */
  private saysConnected = false;
  /** Whether `socket` speaks TLS. */
  private isSecure = false;
  /** Why TLS failed last, as it was looked into. */
  private failure = "";
  /** Whether the next attempt is made without TLS: the one before failed with it, as with a peer that does not speak it yet. */
  private isPlainNext = false;
  /** Whether the peer hung up on our last messages without a sign that it took them, as one of another cluster does again and again. */
  private isDoubted = false;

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
    this.timer = setTimeout(() => this.lose(socket, "timeout"), limits.connectTimeoutMs);
    socket.on("connect", () => this.awaitHandshake(socket));
    socket.on(tls === null ? "connect" : "secureConnect", () => this.onConnect(socket));
    this.isSecure = tls !== null;
    socket.on("error", (error) =>
      this.lose(socket, error.message.includes("getaddrinfo") ? "ENOTFOUND" : errorCode(error)),
    );
    socket.on("end", () => this.lose(socket, "hung up"));
    socket.on("close", () => this.lose(socket, "closed"));
    socket.on("data", () => this.onSign(socket));
  }

  /** Takes `message` for the next {@link flush}, or drops it: unreachable, too large, or too much waiting. */
  post(message: Message): void {
    const { limits, counters, logger, peer } = this.options;
    const bytesBound = frameBytesBound(message);
    if (bytesBound > limits.frameBytesMax) {
      logger.log("error", "message above the frame limit", { peer: peer.id, kind: message.kind, bytes: bytesBound });
      counters.messagesDropped++;
    } else if (this.link === null || this.link.queue.waitingBytes + bytesBound > roomFor(message, limits)) {
      counters.messagesDropped++;
    } else {
      counters.bytesSent += this.link.queue.add(message);
      counters.messagesSent++;
      this.link.isUsed = true;
      this.link.unheardSinceMs ??= performance.now();
    }
  }

  flush(): void {
    this.link?.queue.flush();
  }

  /**
   * Gives up a connection on which nothing moves although something waits, or of which no sign comes back: its peer is gone
   * and nobody said so, or the way was cut for so long that the system will not try it again for as long.
   */
  sweep(nowMs: number): void {
    if (this.socket === null || this.link === null) return;
    const { queue, givesSigns, unheardSinceMs } = this.link;
    const isUnheard = givesSigns && unheardSinceMs !== null && nowMs - unheardSinceMs > this.limitMs;
    const isStuck = queue.stuckFor(this.limitMs, nowMs);
    if (!isStuck && !isUnheard) return;
    this.patience = Math.min(2 * this.patience, patienceMax);
    this.lose(this.socket, isStuck ? "stuck" : "no sign");
  }

  /** How long nothing may move. */
  private get limitMs(): number {
    return this.options.limits.drainTimeoutMs * this.patience;
  }

  close(): void {
    this.closed = true;
    clearTimeout(this.timer);
    if (this.socket !== null) this.lose(this.socket, "closing");
  }

  /** TLS and the cluster key take several round trips, which to a distant peer exceed the connect timeout. */
  private awaitHandshake(socket: Socket): void {
    if (this.socket !== socket || this.link !== null) return;
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.lose(socket, "timeout"), this.options.limits.drainTimeoutMs);
  }

  private onConnect(socket: Socket): void {
    if (this.socket !== socket) return;
    if (isOwnEcho(socket)) return this.lose(socket, "connected to itself");
    socket.setNoDelay(true);
    const { proof, peer, tls } = this.options;
    const problem = tls?.memberProblem(socket, peer.id) ?? null;
    if (problem !== null) return this.lose(socket, problem);
    if (proof === null) return this.open(socket);
    const handshake = new DialerHandshake(proof, peer.id);
    socket.on("data", (chunk) => {
      if (this.socket !== socket || this.link !== null || typeof chunk === "string") return;
      const step = handshake.receive(chunk);
      if (step.kind === "refused") return this.refuse(socket);
      if (step.kind === "more") return;
      if (step.reply !== null) socket.write(step.reply);
      this.open(socket);
    });
    socket.write(handshake.opening);
  }

  /** All that a peer sends after its proof. */
  private onSign(socket: Socket): void {
    if (this.socket !== socket || this.link === null) return;
    this.isDoubted = false;
    this.say(true, {});
    if (performance.now() - this.link.sinceMs > this.limitMs) this.patience = 1; // what went through is more than its first bytes
    this.link.givesSigns = true;
    this.link.unheardSinceMs = null;
  }

  /** Ends a connection to a node with another key. Logged once: it happens again until the configuration is corrected. */
  private refuse(socket: Socket): void {
    this.options.counters.framesForeign++;
    const { id, host, port } = this.options.peer;
    const reason = "it has another cluster key, or belongs to another cluster";
    if (!this.hasWarned)
      this.options.logger.log("warn", "peer refused", { peer: id, address: `${host}:${port}`, reason });
    this.hasWarned = true;
    this.lose(socket, reason);
  }

  /** From now on messages leave. */
  private open(socket: Socket): void {
    clearTimeout(this.timer);
    socket.setKeepAlive(true, keepAliveMs);
    const queue = new SendQueue(socket, this.options.clusterId);
    this.link = { queue, sinceMs: performance.now(), isUsed: false, givesSigns: false, unheardSinceMs: null };
    this.options.counters.connectionsOpened++;
    this.wasUp = true;
    this.failure = "";
    if (!this.isDoubted) this.say(true, {});
  }

  /** Ends `socket`, however that came, and dials again later. Does nothing for a socket that was lost before. */
  private lose(socket: Socket, reason: string): void {
    if (this.socket !== socket) return;
    this.lastFailure = reason;
    const lastedMs = this.link === null ? 0 : performance.now() - this.link.sinceMs;
    if (this.link === null) this.log("debug", "peer not reached", { reason });
    if (this.link === null && this.isSecure && !isUnreached(reason)) this.onTlsFailure(reason);
    // Released programs hang up on a connection that carries nothing: it is made again at once, which is not worth a line in the log.
    const isIdleEnd = this.link !== null && !this.link.isUsed && reason === "hung up";
    if (!isIdleEnd) this.say(false, { reason });
    if (this.link?.isUsed === true && !this.link.givesSigns) this.isDoubted = true;
    this.socket = null;
    this.link = null;
    clearTimeout(this.timer);
    socket.destroy();
    if (!this.closed) this.redial(lastedMs);
    if (reason !== "ECONNREFUSED" || !this.wasUp) return;
    this.wasUp = false;
    this.options.onDown();
  }

  /** The peer was there, and there was no connection with TLS: it speaks none yet, or a certificate is wrong. */
  private onTlsFailure(reason: string): void {
    const { tls, peer } = this.options;
    if (tls === null || this.closed) return;
    this.isPlainNext = tls.acceptsPlain;
    if (this.failure === reason || reason === "timeout") return;
    this.failure = reason;
    void tls.explain(peer).then((problem) => {
      if (problem !== null && this.link === null) this.log("warn", "peer refused", { reason: problem });
    });
  }

  private redial(lastedMs: number): void {
    const { reconnectMinMs, reconnectMaxMs } = this.options.limits;
    // A peer that hangs up at once (another cluster's, say) was not reached, or we would dial it without a pause.
    if (lastedMs >= reconnectMaxMs) this.backoffMs = reconnectMinMs;
    const jitter = 0.5 + Math.random() / 2;
    this.timer = setTimeout(() => this.start(), this.backoffMs * jitter);
    this.backoffMs = Math.min(this.backoffMs * 2, reconnectMaxMs);
  }

  /** Says in the log that the peer was connected or lost, where that is news. */
  private say(isConnected: boolean, fields: { readonly reason?: string }): void {
    if (this.saysConnected === isConnected) return;
    this.saysConnected = isConnected;
    this.log("info", isConnected ? "peer connected" : "peer disconnected", fields);
  }

  private log(level: "info" | "warn" | "debug", event: string, fields: { readonly reason?: string }): void {
    const { id, host, port } = this.options.peer;
    this.options.logger.log(level, event, { peer: id, address: `${host}:${port}`, ...fields });
  }
}

/** Whether an attempt ended before the peer could say anything. */
function isUnreached(reason: string): boolean {
  return ["ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "ENOTFOUND", "EAI_AGAIN", "closing"].includes(reason);
}

/** Kept free for heartbeats and votes, which must get through however much data waits. Bytes. */
const reservedBytes = 1024 * 1024;

/** What may wait together with `message`. Bytes. */
function roomFor(message: Message, { sendQueueBytesMax }: TcpLimits): number {
  return isUrgent(message) ? sendQueueBytesMax + reservedBytes : sendQueueBytesMax;
}

/**
 * Whether a dial to a port without a listener met itself: the system may pick that very port to dial from. It
 * would then keep the peer from ever binding it.
 */
function isOwnEcho(socket: Socket): boolean {
  return socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress;
}
