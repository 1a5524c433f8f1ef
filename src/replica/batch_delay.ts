/** Decides whether a small batch waits for more commands before it is proposed: an entry costs every node a message and a write, whatever it holds. */
import type { Millis } from "../raft/mod.ts";
import type { Batcher, BatchPart } from "./batcher.ts";
import type { ReplicaLimits } from "./limits.ts";

/** So many commands in one request come from as many clients. */
const gatheredMin = 8;
/** More requests than this were gathered by nobody. */
const gatherersMax = 8;

/**
 * More commands can be expected in two cases. While an entry is not committed, its commit brings a turn, which will find more than
 * there is now; small batches wait for it, but only for a bounded time. And right after a commit, the clients that it answers mostly send
 * their next command at once: without them, clients would fall into groups that take turns, each with a commit of its own.
 */
export class BatchDelay {
  /** When to ask again although nothing has happened meanwhile; Infinity: never. */
  deadline: Millis = Infinity;
  /** Since when commands have waited for a commit; Infinity: none do. */
  private since: Millis = Infinity;
  /** Uncommitted entries at the last call of {@link waits}. */
  private underway = 0;
  /** Requests in the newest proposal. */
  private proposedRequests = 0;
  /** How many requests are to be expected after the last commit, and until when. */
  private expectedRequests = 0;
  private expectedUntil: Millis = -Infinity;
  /** When the newest proposal was made, until it is committed; and how long that takes. */
  private proposedAt: Millis | null = null;
  private commitMs = 0;
  /**
   * Whether each request of it held the commands of many clients, as those of the nodes' etcd ports do. Such a request comes back when the
   * last of its clients does, and then a commit is saved that all of them would have waited for.
   */
  private areGathered = false;

  constructor(private readonly limits: ReplicaLimits) {}

  /** An entry with these requests was proposed. */
  onProposed(requests: readonly Pick<BatchPart, "count">[], now: Millis): void {
    this.proposedRequests = requests.length;
    this.proposedAt = now;
    this.areGathered = requests.length <= gatherersMax && requests.every(({ count }) => count >= gatheredMin);
  }

  /** How long a small batch waits. */
  private get delayMs(): Millis {
    const { writeDelayMs, writeDelayMsMax } = this.limits;
    return this.areGathered ? Math.max(writeDelayMs, Math.min(writeDelayMsMax, this.commitMs)) : writeDelayMs;
  }

  /** Whether what is in `batcher` goes on waiting, while `underway` entries of a leader are not committed. */
  waits(now: Millis, { batcher, underway }: { readonly batcher: Batcher; readonly underway: number }): boolean {
    if (underway < this.underway) {
      if (underway === 0 && this.proposedAt !== null) {
        this.commitMs += (now - this.proposedAt - this.commitMs) / 8;
        this.proposedAt = null;
      }
      this.expectedRequests = this.proposedRequests + batcher.openRequests;
      this.expectedUntil = now + this.delayMs;
    }
    this.underway = underway;
    this.deadline = Infinity;
    const isFew = batcher.openRequests > 0 && batcher.isSmall(this.limits.batchBytesMin);
    const waits = isFew && (underway > 0 ? this.waitsForCommit(now, underway) : this.waitsForReturn(now, batcher));
    if (!waits) this.since = this.deadline = Infinity;
    return waits;
  }

  private waitsForCommit(now: Millis, underway: number): boolean {
    this.since = Math.min(this.since, now);
    if (underway >= this.limits.uncommittedProposalsMax) return true;
    this.deadline = this.since + this.delayMs;
    return now < this.deadline;
  }

  private waitsForReturn(now: Millis, { openRequests }: Batcher): boolean {
    this.deadline = this.expectedUntil;
    return openRequests < this.expectedRequests && now < this.expectedUntil;
  }
}
