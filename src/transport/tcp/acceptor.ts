/**
 * The connections that peers, and unknown hosts, make to us: read, and only acknowledged now and then. One that sends
 * anything but frames for us is closed; one that sends nothing may stay as long as there is room: followers have nothing to
 * tell each other until there is an election, and then no time to connect.
 */
import { createServer, type Socket } from "node:net";
import { assert } from "../../lib/assert.ts";
import { CorruptError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Message, NodeId } from "../../raft/mod.ts";
import { FrameReader, type DecodedFrame, type FrameReceiver } from "../../wire/mod.ts";
import type { TcpAddress } from "./address.ts";
import { listenError } from "./errors.ts";
import { AcceptorHandshake, type HandshakeOptions } from "./handshake.ts";
import type { PeerTls } from "../../net/tls/peer_tls.ts";
import { sweepMs, type TcpLimits } from "./limits.ts";
import type { TransportCounters } from "../transport.ts";

export interface AcceptorOptions {
  readonly receiver: FrameReceiver;
  /** Others may speak, but do not take the room of peers. */
  readonly peers: ReadonlyMap<NodeId, { readonly peer: TcpAddress }>;
  /** What peers have to show in their certificates; null without TLS. */
  readonly tls: PeerTls | null;
  /** What both ends have to prove; null where the cluster has no key. */
  readonly proof: HandshakeOptions | null;
  /** Asked when listening begins. */
  readonly address: () => TcpAddress;
  readonly limits: TcpLimits;
  readonly logger: Logger;
  readonly counters: TransportCounters;
  /** Called in the event that brought the bytes; what it throws is not caught. */
  readonly onMessage: (message: Message) => void;
}

interface Inbound {
  /** With TLS, from the end of its handshake on, what carries the messages in it. */
  socket: Socket;
  readonly address: string;
  readonly host: string;
  readonly reader: FrameReader;
  /** The node that sends here: null until the first frame, then never another. */
  sender: NodeId | null;
  /** Null once both ends have proved that they know the cluster key, and where there is none. */
  handshake: AcceptorHandshake | null;
  /** The node that proved it. */
  proven: NodeId | null;
  /**
   * For how many sweeps we have waited for the end of the handshake or for the rest of a frame. Not for how long: while this process does not
   * get to run, nobody reads what the peer has sent.
   */
  sweepsWaited: number;
  /** Whether something arrived that was not acknowledged. */
  owesSign: boolean;
}

/** Says that what was sent has come; what it says does not matter. */
const sign = Uint8Array.of(0);

/** When the system begins to ask whether a silent peer is still there. Milliseconds. */
const keepAliveMs = 10_000;

/** Hosts of other clusters that are reported. */
const otherClustersMax = 64;

export class Acceptor {
  private readonly server = createServer((socket) => this.accept(socket));
  /** In the order in which they came. */
  private readonly inbounds = new Set<Inbound>();
  /** Whether hostile bytes were reported since the last sweep: they can come faster than a log should grow. */
  private warned = false;
  /** Hosts from which frames of another cluster came: they go on until the configuration is corrected, and are reported once. */
  private readonly otherClusters = new Set<string>();
  private closed = false;
  /** Settles {@link listen}, which nothing else would if we are closed meanwhile. */
  private endListen: () => void = () => undefined;

  constructor(private readonly options: AcceptorOptions) {}

  /** Resolves once the port is bound, or when closed before that. Rejects with a `ProaError`. */
  listen(): Promise<"bound" | "closed"> {
    const { logger } = this.options;
    const address = this.options.address();
    return new Promise((resolve, reject) => {
      this.endListen = () => resolve("closed");
      this.server.on("error", (error) => {
        logger.log("error", "listening failed", { address: `${address.host}:${address.port}`, reason: error.message });
        reject(listenError(error, address));
      });
      this.server.listen({ host: address.host, port: address.port, exclusive: true }, () => resolve("bound"));
    });
  }

  /** Called every {@link sweepMs}. */
  sweep(): void {
    this.warned = false;
    const { limits } = this.options;
    const sweepsMax = limits.silenceTimeoutMs / sweepMs(limits);
    for (const inbound of this.inbounds) {
      const isWaiting = inbound.handshake !== null || inbound.reader.partial;
      if (isWaiting && ++inbound.sweepsWaited > sweepsMax) this.refuse(inbound, "silent");
      else if (inbound.owesSign) this.give(inbound);
    }
  }

  close(): void {
    this.closed = true;
    this.endListen();
    this.server.close();
    for (const inbound of this.inbounds) inbound.socket.destroy();
    this.inbounds.clear();
  }

  private accept(socket: Socket): void {
    const { receiver, limits, counters, proof, tls } = this.options;
    socket.on("error", () => undefined); // "close" follows
    if (this.closed) {
      socket.destroy();
      return;
    }
    const inbound: Inbound = {
      socket,
      address: `${socket.remoteAddress}:${socket.remotePort}`,
      host: String(socket.remoteAddress),
      reader: new FrameReader(receiver, limits.frameBytesMax),
      sender: null,
      handshake: proof === null ? null : new AcceptorHandshake(proof),
      proven: null,
      sweepsWaited: 0,
      owesSign: false,
    };
    counters.connectionsAccepted++;
    socket.on("close", () => this.inbounds.delete(inbound));
    socket.setKeepAlive(true, keepAliveMs);
    this.makeRoom();
    this.inbounds.add(inbound);
    if (tls === null) this.listenTo(inbound);
    else tls.accept(socket, (unwrapped, problem) => this.unwrap(inbound, unwrapped, problem));
  }

  /** The handshake of TLS is over, or the peer speaks without it. */
  private unwrap(inbound: Inbound, socket: Socket, problem: string | null): void {
    if (socket !== inbound.socket) socket.on("error", () => undefined); // "close" of the connection follows
    inbound.socket = socket;
    if (problem === null) {
      this.listenTo(inbound);
      socket.resume();
    } else {
      this.options.counters.framesForeign++;
      this.cutOffStranger(inbound, "peer refused", problem);
    }
  }

  private listenTo(inbound: Inbound): void {
    inbound.socket.on("data", (chunk) => {
      assert(typeof chunk !== "string", "no text encoding was asked for");
      this.onData(inbound, chunk);
    });
  }

  /**
   * A flood of connections must not keep a peer out: the newcomer stays, since a peer speaks at once, and of those
   * that have not yet identified themselves the oldest goes, or else the oldest that is no peer of ours (yet).
   */
  private makeRoom(): void {
    const { peers } = this.options;
    // Room for peers that reconnect faster than their old connections are noticed to be dead, and for unknown connections until they identify themselves.
    if (this.inbounds.size < 4 * peers.size + 16) return;
    const inbounds = [...this.inbounds];
    const dispensable =
      inbounds.find(({ sender }) => sender === null) ??
      inbounds.find(({ sender }) => sender === null || !peers.has(sender));
    if (dispensable !== undefined) this.refuse(dispensable, "too many connections");
  }

  private onData(inbound: Inbound, chunk: Uint8Array): void {
    if (!this.inbounds.has(inbound)) return; // closed, and these bytes were in flight
    const { reader } = inbound;
    const wasPartial = reader.partial;
    this.options.counters.bytesReceived += chunk.length;
    inbound.owesSign = true;
    const { handshake } = inbound;
    const bytes = handshake === null ? chunk : this.prove(inbound, handshake, chunk);
    if (bytes === null || bytes.length === 0) return;
    reader.push(bytes);
    let frames = 0;
    for (let next = this.read(inbound); next !== null; next = this.read(inbound)) {
      frames++;
      if (next !== "newer") this.deliver(inbound, next);
    }
    if (frames > 0 || !wasPartial) inbound.sweepsWaited = 0;
  }

  /** What follows the handshake; null as long as it is not over. */
  private prove(inbound: Inbound, handshake: AcceptorHandshake, chunk: Uint8Array): Uint8Array | null {
    const step = handshake.receive(chunk);
    if (step.kind === "refused") {
      this.options.counters.framesForeign++;
      this.cutOffStranger(inbound, "foreign connection", "it has another cluster key, or belongs to another cluster");
      return null;
    }
    if (step.reply !== null) inbound.socket.write(step.reply);
    if (step.kind === "more") return null;
    inbound.handshake = null;
    inbound.proven = step.peer;
    return step.rest;
  }

  /**
   * The next message of `inbound`; null when there is none or no more will be read there. `newer` stands for one that a newer program
   * has sent and this one does not know (rule X4): what comes after it may well be understood.
   */
  private read(inbound: Inbound): Message | "newer" | null {
    const { counters } = this.options;
    if (!this.inbounds.has(inbound)) return null; // closed by what the last message caused
    let decoded: DecodedFrame | null;
    try {
      decoded = inbound.reader.next();
    } catch (error) {
      if (!(error instanceof CorruptError)) throw error;
      counters.framesCorrupt++;
      this.cutOff(inbound, "corrupt frame", error.message);
      return null;
    }
    if (decoded === null) return null;
    if (
      decoded.kind === "message" &&
      (inbound.sender ?? inbound.proven ?? decoded.message.from) === decoded.message.from
    )
      return decoded.message;
    counters.framesForeign++;
    if (decoded.kind === "foreign" && decoded.reason === "newer") {
      this.warn(inbound, "foreign frame", "it was sent by a newer proa");
      return "newer";
    }
    const reason = decoded.kind === "foreign" ? decoded.reason : "sender";
    if (reason === "cluster") this.cutOffStranger(inbound, "foreign frame", reason);
    else this.cutOff(inbound, "foreign frame", reason);
    return null;
  }

  private deliver(inbound: Inbound, message: Message): void {
    if (inbound.sender === null && !this.identify(inbound, message.from)) return;
    this.options.counters.messagesReceived++;
    this.options.onMessage(message);
  }

  /**
   * A peer has one connection to us: an older one is dead, and its end did not reach us. False for a sender whose certificate is
   * of another node. One that is not known yet may have joined while this node was away.
   */
  private identify(inbound: Inbound, sender: NodeId): boolean {
    const { peers, tls } = this.options;
    const known = peers.get(sender);
    const problem =
      known !== undefined && tls?.names(inbound.socket, known.peer.host) === false
        ? `it claims to be node ${sender}, but its certificate does not name ${known.peer.host}`
        : (tls?.memberProblem(inbound.socket, sender) ?? null);
    if (problem !== null) {
      this.options.counters.framesForeign++;
      this.cutOffStranger(inbound, "peer refused", problem);
      return false;
    }
    for (const other of this.inbounds) {
      if (other.sender === sender) this.drop(other);
    }
    inbound.sender = sender;
    this.give(inbound); // at once: from now on it notices when the connection is cut
    return true;
  }

  /** A sign, unless the last one has not left yet. To peers only: others do not know what it is. */
  private give(inbound: Inbound): void {
    if (inbound.sender === null || inbound.socket.writableLength > 0) return;
    inbound.owesSign = false;
    inbound.socket.write(sign);
  }

  /** Cuts off a node of another cluster, and says so once for each host, of so many hosts at most that they cannot fill the log. */
  private cutOffStranger(inbound: Inbound, event: string, reason: string): void {
    const { otherClusters } = this;
    if (otherClusters.has(inbound.host) || otherClusters.size >= otherClustersMax) return this.drop(inbound);
    otherClusters.add(inbound.host);
    this.cutOff(inbound, event, reason);
  }

  private cutOff(inbound: Inbound, event: string, reason: string): void {
    this.warn(inbound, event, reason);
    this.drop(inbound);
  }

  /** Seldom enough that hostile bytes cannot fill the log. */
  private warn(inbound: Inbound, event: string, reason: string): void {
    this.options.logger.log(this.warned ? "debug" : "warn", event, { address: inbound.address, reason });
    this.warned = true;
  }

  private refuse(inbound: Inbound, reason: string): void {
    this.options.counters.connectionsRefused++;
    this.options.logger.log("debug", "connection refused", { address: inbound.address, reason });
    this.drop(inbound);
  }

  private drop(inbound: Inbound): void {
    this.inbounds.delete(inbound);
    inbound.socket.destroy();
  }
}
