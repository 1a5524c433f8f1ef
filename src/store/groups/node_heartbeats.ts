/**
 * One heartbeat per node replaces the heartbeats of all its quiescent groups. Each node sends it to every other node,
 * and detects peers that fall silent or restart. Used only in clusters with spaces other than `default`.
 */
import type { DirectoryNumber, Message, Millis, NodeId, Pulse } from "../../raft/mod.ts";
import type { Clock } from "../../driver/mod.ts";

export interface NodeHeartbeatsPorts {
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
  readonly onReturned: (peer: NodeId) => void;
}

interface Peer {
  /** 0 before the first heartbeat. */
  boot: number;
  lastHeartbeatAt: Millis;
  isLost: boolean;
}

export class NodeHeartbeats {
  private readonly peerStates = new Map<NodeId, Peer>();
  private cancelTimer: () => void = () => undefined;
  /** The time of the next check, regardless of messages sent until then; Infinity before {@link start}. */
  private deadline: Millis = Infinity;
  /** From this time on, heartbeats are piggybacked on the next outgoing messages. */
  private dueFrom: Millis = Infinity;

  constructor(private readonly ports: NodeHeartbeatsPorts) {}

  /** Starts sending and expecting heartbeats. Idempotent. */
  start(): void {
    if (this.deadline === Infinity) this.tick();
  }

  /** Whether a heartbeat from the node arrived recently. */
  isAlive(id: NodeId): boolean {
    const peer = this.peerStates.get(id);
    return peer !== undefined && peer.boot > 0 && !peer.isLost;
  }

  /** Whether a node has been reported as silent and has not been heard since. */
  isLost(id: NodeId): boolean {
    return this.peerStates.get(id)?.isLost === true;
  }

  stop(): void {
    this.cancelTimer();
  }

  /** Piggybacks due heartbeats on the outgoing `messages`, which saves a wake-up on the sender and on the receivers. */
  piggyback(messages: readonly Message[], now: Millis): readonly Message[] {
    if (now < this.dueFrom) return messages;
    this.compensateForStall(now);
    return [...messages, ...this.take(now)];
  }

  receive({ from, boot }: Pulse): void {
    const now = this.ports.clock.now();
    const peer = this.peer(from, now);
    if (boot < peer.boot) return; // of an earlier incarnation
    const hasReturned = peer.isLost || boot > peer.boot;
    const hasRestarted = boot > peer.boot && peer.boot > 0;
    peer.boot = boot;
    peer.lastHeartbeatAt = now;
    peer.isLost = false;
    if (hasRestarted) this.ports.onLost(from);
    if (hasReturned) this.ports.onReturned(from);
  }

  /** An unknown peer counts as heard just now, because it may lead a group that has just quiesced. */
  private peer(id: NodeId, now: Millis): Peer {
    const known = this.peerStates.get(id);
    if (known !== undefined) return known;
    const peer = { boot: 0, lastHeartbeatAt: now, isLost: false };
    this.peerStates.set(id, peer);
    return peer;
  }

  private tick(): void {
    const now = this.ports.clock.now();
    this.compensateForStall(now);
    this.detectTimeouts(now);
    const heartbeats = this.take(now);
    if (heartbeats.length > 0) this.ports.send(heartbeats);
  }

  /** Returns one heartbeat for each peer. */
  private take(now: Millis): readonly Message[] {
    const { self, boot, directory, intervalMs, peers } = this.ports;
    const others = peers().filter((id) => id !== self);
    for (const id of others) this.peer(id, now);
    this.dueFrom = now + (3 / 4) * intervalMs;
    this.scheduleTick(Math.min(now + 2 * intervalMs, this.nextTimeoutAt(now)));
    const heartbeat = { kind: "Pulse", group: 0, from: self, term: 0, directory, boot } as const;
    return others.map((to) => ({ ...heartbeat, to }));
  }

  private scheduleTick(deadline: Millis): void {
    this.cancelTimer();
    this.deadline = deadline;
    this.cancelTimer = this.ports.clock.at(deadline, () => this.tick());
  }

  /** Heartbeats that arrived while this node was stalled may not have been read yet (rule X2). */
  private compensateForStall(now: Millis): void {
    const lateMs = now - this.deadline;
    if (lateMs >= this.ports.intervalMs) for (const peer of this.peerStates.values()) peer.lastHeartbeatAt += lateMs;
  }

  /** The earliest time at which a live peer times out, unless its heartbeat arrives first. */
  private nextTimeoutAt(now: Millis): Millis {
    const silenceMs = this.ports.silenceMs();
    let first = Infinity;
    for (const { isLost, lastHeartbeatAt } of this.peerStates.values())
      if (!isLost) first = Math.min(first, lastHeartbeatAt + silenceMs);
    return Math.max(first, now);
  }

  private detectTimeouts(now: Millis): void {
    const silenceMs = this.ports.silenceMs();
    for (const [id, peer] of this.peerStates) {
      if (peer.isLost || now < peer.lastHeartbeatAt + silenceMs) continue;
      peer.isLost = true;
      this.ports.onLost(id);
    }
  }
}
