/**
 * Limits how many snapshots the spaces of a node write and send at once, and thus the memory of their buffers. The
 * storage limits the descriptors itself.
 *
 * Writing has its own queues, and so has each follower. The holder of a slot never waits for another slot, on this node
 * or on a peer, so the queues cannot deadlock. Receiving takes no slot, because the senders limit it.
 */
import { assert } from "../lib/assert.ts";
import type { NodeId, RaftState } from "../raft/mod.ts";

/**
 * Each size has its own queue, so that a snapshot never waits for a much larger one. A small snapshot spends its time
 * on syncs and round trips, so more of them run at once. A large snapshot buffers about 1.5 MiB.
 */
const sizeClasses = [
  { bytesMax: 128 * 1024, slots: 32 },
  { bytesMax: 8 * 1024 * 1024, slots: 4 },
  { bytesMax: Infinity, slots: 2 },
];

/** The follower that is sent a snapshot, or the disk for a snapshot that is written. */
type Destination = NodeId | "disk";

/** The queues of one node. */
export class SnapshotSlots {
  private readonly queues = new Map<Destination, readonly SlotQueue[]>();

  constructor(private readonly slotsMax: number) {}

  queueFor(destination: Destination, bytes: number): SlotQueue {
    const queues =
      this.queues.get(destination) ?? sizeClasses.map(({ slots }) => new SlotQueue(Math.min(slots, this.slotsMax)));
    this.queues.set(destination, queues);
    const queue = queues[sizeClasses.findIndex(({ bytesMax }) => bytes <= bytesMax)];
    assert(queue !== undefined, "a snapshot has no size class");
    return queue;
  }
}

interface Claim {
  readonly queue: SlotQueue;
  readonly wake: () => void;
  /**
   * - `granted`: the group has a slot, and has been woken.
   * - `offered`: a turn of the group has begun since. The slot is passed on unless that turn uses it.
   */
  state: "waiting" | "granted" | "offered" | "used";
}

/** The slots that one group holds or waits for. */
export class SlotClaims {
  private readonly claims = new Map<Destination, Claim>();

  /** Without `slots`, the group never waits. */
  constructor(
    private readonly slots: SnapshotSlots | undefined,
    private readonly wake: () => void,
  ) {}

  /** Whether a snapshot of about `bytes` may begin now. If not, the group is woken when it may ask again. */
  take(destination: Destination, bytes: number): boolean {
    if (this.slots === undefined) return true;
    // A transfer that restarts queues again, so that repeated failures cannot keep the slot.
    if (this.claims.get(destination)?.state === "used") this.release(destination);
    let claim = this.claims.get(destination);
    if (claim === undefined) {
      claim = { queue: this.slots.queueFor(destination, bytes), wake: this.wake, state: "waiting" };
      this.claims.set(destination, claim);
      claim.queue.add(claim);
    }
    if (claim.state === "waiting") return false;
    claim.state = "used";
    return true;
  }

  onTurnStart(): void {
    if (this.claims.size === 0) return; // as in most turns
    for (const claim of this.claims.values()) if (claim.state === "granted") claim.state = "offered";
  }

  /** Passes on the slots of work that has ended, or is no longer wanted. With `isDelayed`, a snapshot cannot begin yet. */
  releaseUnused(
    { role }: Readonly<RaftState>,
    { isTaking, isDelayed }: { readonly isTaking: boolean; readonly isDelayed: boolean },
  ): void {
    if (this.claims.size === 0) return;
    for (const [to, { state }] of this.claims) {
      if (state === "waiting" || state === "granted") continue;
      const isNeeded =
        to === "disk"
          ? isTaking || (isDelayed && state === "offered")
          : role.kind === "leader" && (role.progress.get(to)?.sending ?? null) !== null;
      if (!isNeeded) this.release(to);
    }
  }

  close(): void {
    for (const destination of this.claims.keys()) this.release(destination);
  }

  private release(destination: Destination): void {
    const claim = this.claims.get(destination);
    this.claims.delete(destination);
    claim?.queue.delete(claim);
  }
}

/** Grants its slots in the order of the claims. Invariant: no claim waits while a slot is free. */
class SlotQueue {
  private readonly waiting = new Set<Claim>();

  constructor(private freeSlots: number) {}

  add(claim: Claim): void {
    if (this.freeSlots === 0) return void this.waiting.add(claim);
    this.freeSlots--;
    claim.state = "granted";
  }

  delete(claim: Claim): void {
    if (this.waiting.delete(claim)) return;
    const [next] = this.waiting;
    if (next === undefined) {
      this.freeSlots++;
      return;
    }
    this.waiting.delete(next);
    next.state = "granted";
    next.wake();
  }
}
