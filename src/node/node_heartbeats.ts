/**
 * One sign of life a node for all of its groups that rest: each node sends it to every other, and notices which of them fall silent or
 * begin anew. Only clusters with more spaces than `default` have it.
 */
import type { DirectoryNumber, Message, Millis, NodeId, Pulse } from "../raft/mod.ts";
import type { Clock } from "../replica/mod.ts";

export interface PulsesPorts {
  readonly self: NodeId;
  readonly boot: number;
  readonly directory: DirectoryNumber;
  readonly clock: Clock;
  /** How often a pulse is sent, more or less. Milliseconds. */
  readonly intervalMs: Millis;
  /** How long a node may be silent now. Milliseconds. */
  readonly silenceMs: () => Millis;
  /** The other nodes. */
  readonly peers: () => readonly NodeId[];
  readonly send: (messages: readonly Message[]) => void;
  /** A node has fallen silent, or begun anew: it leads nothing that it led. */
  readonly onLost: (peer: NodeId) => void;
  /** A node is there that was not before, or is another incarnation: it may lack something. */
  readonly onBack: (peer: NodeId) => void;
}

interface Peer {
  /** 0 before the first pulse. */
  boot: number;
  heardAt: Millis;
  isLost: boolean;
}

export class Pulses {
  private readonly heard = new Map<NodeId, Peer>();
  private cancelTimer: () => void = () => undefined;
  /** When this node looks again, whatever it sends until then; Infinity before {@link start}. */
  private deadline: Millis = Infinity;
  /** From then on pulses leave with the next message. */
  private dueFrom: Millis = Infinity;

  constructor(private readonly ports: PulsesPorts) {}

  /** Begins to send and to expect pulses; does nothing where that was done. */
  start(): void {
    if (this.deadline === Infinity) this.look();
  }

  /** Whether a node has been heard lately. */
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

  /** `messages` are about to be sent, and pulses with them where they are due: so they wake neither this node nor those that get both. */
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

  /** One that was never heard counts as heard now: it may lead a group that has begun to rest. */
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

  /** One for each of the others. */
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

  /** Pulses that came while this node stood still may not have been read yet (rule X2). */
  private allowForLateness(now: Millis): void {
    const lateMs = now - this.deadline;
    if (lateMs >= this.ports.intervalMs) for (const peer of this.heard.values()) peer.heardAt += lateMs;
  }

  /** When the first of the peers that are there counts as silent, if it is not heard before. */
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
