/**
 * One heartbeat per node replaces the heartbeats of all its quiescent groups. Each node sends it to every other node,
 * and detects peers that fall silent or restart. Used only in clusters with spaces other than `default`.
 */
import type { DirectoryNumber, Message, Millis, NodeId, Pulse } from "../../raft/mod.ts";
import type { Clock } from "../../driver/mod.ts";

export interface PulsesPorts {
  readonly self: NodeId;
  readonly boot: number;
  readonly directory: DirectoryNumber;
  readonly clock: Clock;
  /** The approximate heartbeat interval. Milliseconds. */
  readonly intervalMs: Millis;
  /** The current timeout after which a silent peer counts as lost. Milliseconds. */
  readonly silenceMs: () => Millis;
  /** The other nodes. */
  readonly peers: () => readonly NodeId[];
  readonly send: (messages: readonly Message[]) => void;
  /** A peer has fallen silent or restarted, so it no longer leads any of its groups. */
  readonly onLost: (peer: NodeId) => void;
  /** A peer has appeared or has a new incarnation, so it may be missing entries. */
  readonly onBack: (peer: NodeId) => void;
}

interface Peer {
  /** 0 before the first heartbeat. */
  boot: number;
  heardAt: Millis;
  isLost: boolean;
}

export class Pulses {
  private readonly heard = new Map<NodeId, Peer>();
  private cancelTimer: () => void = () => undefined;
  /** The time of the next check, regardless of messages sent until then; Infinity before {@link start}. */
  private deadline: Millis = Infinity;
  /** From this time on, heartbeats are piggybacked on the next outgoing messages. */
  private dueFrom: Millis = Infinity;

  constructor(private readonly ports: PulsesPorts) {}

  /** Starts sending and expecting heartbeats. Idempotent. */
  start(): void {
    if (this.deadline === Infinity) this.look();
  }

  /** Whether a heartbeat from the node arrived recently. */
  isThere(id: NodeId): boolean {
    const peer = this.heard.get(id);
    return peer !== undefined && peer.boot > 0 && !peer.isLost;
  }

  /** Whether a node has been reported as silent and has not been heard since. */
  isLost(id: NodeId): boolean {
    return this.heard.get(id)?.isLost === true;
  }

  stop(): void {
    this.cancelTimer();
  }

  /** Piggybacks due heartbeats on the outgoing `messages`, which saves a wake-up on the sender and on the receivers. */
  joining(messages: readonly Message[], now: Millis): readonly Message[] {
    if (now < this.dueFrom) return messages;
    this.allowForLateness(now);
    return [...messages, ...this.take(now)];
  }

  receive({ from, boot }: Pulse): void {
    const now = this.ports.clock.now();
    const peer = this.peer(from, now);
    if (boot < peer.boot) return; // of an earlier incarnation
    const isBack = peer.isLost || boot > peer.boot;
    const isNew = boot > peer.boot && peer.boot > 0;
    peer.boot = boot;
    peer.heardAt = now;
    peer.isLost = false;
    if (isNew) this.ports.onLost(from);
    if (isBack) this.ports.onBack(from);
  }

  /** An unknown peer counts as heard just now, because it may lead a group that has just quiesced. */
  private peer(id: NodeId, now: Millis): Peer {
    const known = this.heard.get(id);
    if (known !== undefined) return known;
    const peer = { boot: 0, heardAt: now, isLost: false };
    this.heard.set(id, peer);
    return peer;
  }

  private look(): void {
    const now = this.ports.clock.now();
    this.allowForLateness(now);
    this.findSilent(now);
    const pulses = this.take(now);
    if (pulses.length > 0) this.ports.send(pulses);
  }

  /** Returns one heartbeat for each peer. */
  private take(now: Millis): readonly Message[] {
    const { self, boot, directory, intervalMs, peers } = this.ports;
    const others = peers().filter((id) => id !== self);
    for (const id of others) this.peer(id, now);
    this.dueFrom = now + (3 / 4) * intervalMs;
    this.lookAt(Math.min(now + 2 * intervalMs, this.silentFrom(now)));
    const pulse = { kind: "Pulse", group: 0, from: self, term: 0, directory, boot } as const;
    return others.map((to) => ({ ...pulse, to }));
  }

  private lookAt(deadline: Millis): void {
    this.cancelTimer();
    this.deadline = deadline;
    this.cancelTimer = this.ports.clock.at(deadline, () => this.look());
  }

  /** Heartbeats that arrived while this node was stalled may not have been read yet (rule X2). */
  private allowForLateness(now: Millis): void {
    const lateMs = now - this.deadline;
    if (lateMs >= this.ports.intervalMs) for (const peer of this.heard.values()) peer.heardAt += lateMs;
  }

  /** The earliest time at which a live peer times out, unless its heartbeat arrives first. */
  private silentFrom(now: Millis): Millis {
    const silenceMs = this.ports.silenceMs();
    let first = Infinity;
    for (const { isLost, heardAt } of this.heard.values()) if (!isLost) first = Math.min(first, heardAt + silenceMs);
    return Math.max(first, now);
  }

  private findSilent(now: Millis): void {
    const silenceMs = this.ports.silenceMs();
    for (const [id, peer] of this.heard) {
      if (peer.isLost || now < peer.heardAt + silenceMs) continue;
      peer.isLost = true;
      this.ports.onLost(id);
    }
  }
}
