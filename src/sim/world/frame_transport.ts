/** Connects a machine to the simulated network, frame by frame: the transport port of one incarnation. */
import { assert } from "../../lib/assert.ts";
import { CorruptError } from "../../lib/errors.ts";
import type { Message, NodeId } from "../../raft/mod.ts";
import { newTransportCounters, type Transport } from "../../transport/mod.ts";
import { decodeFrame, type FrameReceiver } from "../../wire/mod.ts";
import type { Packet, SimNetwork } from "./network.ts";
import { check } from "../run/violation.ts";

export interface SimTransportOptions {
  readonly self: NodeId;
  readonly clusterId: Uint8Array;
  readonly network: SimNetwork;
  /** Called before each message is sent; may throw to end the incarnation at that point. */
  readonly onSend: (message: Message) => void;
}

/** The transport of one incarnation, with an entry point for incoming packets. */
export interface SimTransport extends Transport {
  receive(packet: Packet): void;
}

/** Sends each message as a separate frame. */
export class SimFrames implements SimTransport {
  onMessage: (message: Message) => void = () => undefined;
  readonly counters = newTransportCounters();
  private closed = false;

  private readonly receiver: FrameReceiver;

  constructor(private readonly options: SimTransportOptions) {
    const { self, clusterId, network } = options;
    this.receiver = { self, clusterId, peers: new Set(network.ids) };
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      assert(!this.closed, "a node that is gone sends nothing");
      assert(message.from === this.options.self, "a node sends in its own name only");
      this.options.onSend(message);
      this.counters.messagesSent++;
      this.options.network.post(message);
    }
  }

  connected(_peer: NodeId): boolean {
    return true;
  }

  close(): void {
    this.closed = true;
  }

  /** Receives a frame. A corrupted frame must be dropped, or the run fails. */
  receive(packet: Packet): void {
    const message = this.decode(packet);
    check(message === null || !packet.corrupted, "L14", () => "a corrupt frame was accepted");
    if (message === null) {
      check(packet.corrupted, "L14", () => "an intact frame was rejected as corrupt");
      this.counters.framesCorrupt++;
      return;
    }
    this.counters.messagesReceived++;
    this.onMessage(message);
  }

  private decode({ bytes }: Packet): Message | null {
    try {
      const decoded = decodeFrame(bytes, this.receiver);
      return decoded.kind === "message" ? decoded.message : null;
    } catch (error) {
      if (error instanceof CorruptError) return null;
      throw error;
    }
  }
}
