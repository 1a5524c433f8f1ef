/**
 * Connects a machine to the simulated network through the UDP transport's endpoint, with its handshakes, fragmentation,
 * windows and retransmissions. The network loses, duplicates, reorders and corrupts each datagram independently.
 */
import { assert } from "../../lib/assert.ts";
import { silentLogger } from "../../lib/logger.ts";
import type { Random } from "../../lib/random.ts";
import type { Clock } from "../../store/groups/mod.ts";
import type { Message, NodeId } from "../../raft/mod.ts";
import { checksumSeal, DatagramEndpoint, type SendDatagrams, newTransportCounters } from "../../transport/mod.ts";
import { describeMessage } from "./describe.ts";
import type { Packet } from "./network.ts";
import type { DatagramPlan } from "../run/plan.ts";
import type { SimTransport, SimTransportOptions } from "./frame_transport.ts";
import type { Trace } from "../run/trace.ts";
import { check } from "../run/violation.ts";

export interface SimDatagramsOptions extends SimTransportOptions {
  readonly plan: DatagramPlan;
  /** The machine's clock. */
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
}

export class SimDatagrams implements SimTransport {
  onMessage: (message: Message) => void = () => undefined;
  readonly counters = newTransportCounters();
  private readonly endpoint: DatagramEndpoint;
  private corrupted = false;
  private closed = false;
  private cancel: () => void = () => undefined;

  constructor(private readonly options: SimDatagramsOptions) {
    const { self, clusterId, network, plan, clock, random } = options;
    this.endpoint = new DatagramEndpoint({
      self,
      clusterId,
      seal: checksumSeal,
      limits: plan.limits,
      counters: this.counters,
      logger: silentLogger,
      randomNumber: () => random.integer(1, 2 ** 50),
      onMessage: (message) => {
        check(!this.corrupted, "L14", () => "a damaged datagram brought a message");
        this.onMessage(message);
      },
    });
    for (const id of network.ids) if (id !== self) this.endpoint.addPeer(id, plan.path, clock.now());
    this.flush();
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      assert(!this.closed, "a node that is gone sends nothing");
      this.options.onSend(message);
      this.options.trace.note(message.term, () => `${describeMessage(message)} (in datagrams)`);
    }
    this.endpoint.send(messages, this.options.clock.now(), this.leave);
    this.flush();
  }

  connected(peer: NodeId): boolean {
    return this.endpoint.connected(peer);
  }

  /** Closes without notifying the peers. */
  close(): void {
    this.closed = true;
    this.cancel();
  }

  receive({ bytes, corrupted }: Packet): void {
    const before = { ...this.counters };
    this.corrupted = corrupted;
    this.endpoint.receive(bytes, this.options.clock.now());
    this.corrupted = false;
    const { framesCorrupt, framesForeign, datagramsRepeated, datagramsStale } = this.counters;
    const isRejected = framesCorrupt + framesForeign > before.framesCorrupt + before.framesForeign;
    // Repeated and stale datagrams are dropped before their seal is checked.
    const isSkipped = datagramsRepeated + datagramsStale > before.datagramsRepeated + before.datagramsStale;
    check(corrupted ? isRejected || isSkipped : !isRejected, "L14", () => {
      return `a datagram was ${corrupted ? "damaged and taken" : "whole and refused"}`;
    });
    this.flush();
  }

  private readonly leave: SendDatagrams = (to, datagrams) => {
    const { network, self } = this.options;
    for (const bytes of datagrams) network.transmit({ from: self, to }, bytes);
  };

  /** Sends handshakes and queued data, and schedules the next flush. */
  private flush(): void {
    const { clock } = this.options;
    if (this.closed) return;
    const now = clock.now();
    const deadline = this.endpoint.flush(now, this.leave);
    this.cancel();
    if (deadline < Infinity) this.cancel = clock.at(deadline, () => this.flush());
  }
}
