/** The interface to the other nodes. It may drop, duplicate and reorder messages. It never throws or blocks. */
import type { Message, NodeId } from "../raft/mod.ts";

/** Counters of the traffic between nodes. They only grow, and start at 0 with each start of the node. */
export interface TransportCounters {
  /** Raft messages sent to peers. */
  messagesSent: number;
  /** Raft messages received from peers. */
  messagesReceived: number;
  /** Bytes sent to peers. */
  bytesSent: number;
  /** Bytes received from peers. */
  bytesReceived: number;
  /** Messages that were not sent: the queue of the peer was full, the peer unreachable or unknown, or the frame too large. */
  messagesDropped: number;
  /** Frames in our format with a corrupt length, checksum or content. */
  framesCorrupt: number;
  /** Bytes that were not for us: another protocol, version, cluster or receiver, or an unknown sender. */
  framesForeign: number;
  /** Sessions established over UDP, or outbound connections over TCP. */
  connectionsOpened: number;
  /** Inbound connections over TCP. */
  connectionsAccepted: number;
  /** Inbound connections that this node closed because there were too many, or they were silent for too long. */
  connectionsRefused: number;
  /** UDP datagrams sent to peers. */
  datagramsSent: number;
  /** UDP datagrams received. */
  datagramsReceived: number;
  /** Datagrams that were not acknowledged in time, and whose contents were retransmitted. */
  datagramsLost: number;
  /** Datagrams that were duplicates, or too old to rule that out. */
  datagramsRepeated: number;
  /** Datagrams of an ended or unknown session: delayed, replayed or forged. */
  datagramsStale: number;
  /** Handshake requests without a session, whether genuine, replayed or forged. Responses to them are rate-limited. */
  greetingsReceived: number;
  /** Frames that could not be reassembled: too large, over the memory limit, or never completed. */
  framesUnfinished: number;
}

export interface Transport {
  /**
   * Sends each message to its `to`. Called once per loop iteration, so that the transport can batch. Payloads are
   * referenced until they are sent.
   */
  send(messages: readonly Message[]): void;
  /**
   * Called for each complete message to this node. Set by the driver; exceptions are not caught. The callee may keep
   * payloads: they are views of an immutable frame, and retain at most twice the frame's size.
   */
  onMessage: (message: Message) => void;
  /** Called when a peer closed its connection and refuses a new one, which suggests a crash. Set by the driver. */
  onPeerDown?: (peer: NodeId) => void;
  readonly counters: Readonly<TransportCounters>;
  /** Whether a connection to `peer` is up; always true for a transport without connections. */
  connected(peer: NodeId): boolean;
  /** The bytes queued for `peer`. Omitted by a transport without a queue. */
  queuedBytes?(peer: NodeId): number;
  /** Ends all delivery, in both directions. Messages sent afterwards are dropped. */
  close(): void;
}

/** Counters that start at zero. */
export function newTransportCounters(): TransportCounters {
  return {
    messagesSent: 0,
    messagesReceived: 0,
    bytesSent: 0,
    bytesReceived: 0,
    messagesDropped: 0,
    framesCorrupt: 0,
    framesForeign: 0,
    connectionsOpened: 0,
    connectionsAccepted: 0,
    connectionsRefused: 0,
    datagramsSent: 0,
    datagramsReceived: 0,
    datagramsLost: 0,
    datagramsRepeated: 0,
    datagramsStale: 0,
    greetingsReceived: 0,
    framesUnfinished: 0,
  };
}

/**
 * Whether `message` may overtake others. Messages that carry or probe the log stay in order: a probe of the end of the
 * window would be rejected if it arrived before the entries in that window.
 */
export function isUrgent(message: Message): boolean {
  const { kind } = message;
  return kind !== "AppendEntries" && kind !== "InstallSnapshot" && kind !== "Propose" && kind !== "Copy";
}
