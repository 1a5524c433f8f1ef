/** Pending reads. They wait in batches for a read index, and then for that index to be applied. */
import { assert } from "../lib/assert.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import type { QueryContinuation } from "./state_machine.ts";
import type { Index, Millis, ReadState } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";
import type { ReadOutcome, RefusalReason } from "./outcomes.ts";

/** One client request: `count` queries back to back. */
export interface ReadRequest {
  readonly queries: Uint8Array;
  readonly count: number;
  readonly done: (outcome: ReadOutcome) => void;
}

interface BegunRead {
  readonly request: ReadRequest;
  readonly begun: QueryContinuation;
}

interface ReadGroup {
  readonly index: Index;
  readonly requests: readonly ReadRequest[];
}

export class ReadQueue {
  /** This loop iteration's lease reads. */
  private leased: ReadRequest[] = [];
  /** The other reads, possibly including some from earlier iterations. */
  private arrived: ReadRequest[] = [];
  /** The length of `arrived` in the previous iteration, and when its first read arrived. */
  private arrivedSeen = 0;
  private arrivedFrom: Millis = 0;
  /** The number of reads in the last batch. */
  private askedLast = 0;
  /** Reads whose index was requested, by token. */
  private readonly asked = new Map<number, readonly ReadRequest[]>();
  /** Reads whose index is not yet applied. Unordered, because the list is short and usually empty. */
  private confirmed: ReadGroup[] = [];
  /** Long reads that continue in a later turn. */
  private readonly begun = new RingQueue<BegunRead>();
  /** The long read in progress. It precedes {@link begun}, so that only one read holds partial responses. */
  private running: BegunRead | null = null;
  private token = 0;
  /** The number of pending reads, and the size of their queries. */
  private count = 0;
  private bytes = 0;

  /** Whether the queue has reached a limit. */
  isFull({ waitingReadsMax, waitingReadBytesMax }: ReplicaLimits): boolean {
    return this.count >= waitingReadsMax || this.bytes >= waitingReadBytesMax;
  }

  add(request: ReadRequest, { lease }: { readonly lease: boolean }): void {
    (lease ? this.leased : this.arrived).push(request);
    this.remember(request);
  }

  /**
   * Whether to hold the new reads until the next loop iteration, which must call this again. A burst of reads is spread
   * over several iterations, and confirming each small batch costs every node a message and an iteration. Reads are not
   * held if the last batch was small.
   */
  waitsForMore(now: Millis, { readsDelayedMin, readDelayMs }: ReplicaLimits): boolean {
    const { length } = this.arrived;
    if (this.arrivedSeen === 0) this.arrivedFrom = now;
    if (length <= this.arrivedSeen || this.askedLast < readsDelayedMin) return false;
    if (now >= this.arrivedFrom + readDelayMs) return false;
    this.arrivedSeen = length;
    return true;
  }

  /** Batches the reads since the last call and returns a token per batch: at most one with a lease and one without. */
  takeArrived({
    leasedOnly,
  }: {
    readonly leasedOnly: boolean;
  }): readonly { readonly token: number; readonly lease: boolean }[] {
    const requests: { readonly token: number; readonly lease: boolean }[] = [];
    if (this.leased.length > 0) {
      this.asked.set(++this.token, this.leased);
      requests.push({ token: this.token, lease: true });
      this.leased = [];
    }
    if (this.arrived.length > 0 && !leasedOnly) {
      this.askedLast = this.arrived.length;
      this.arrivedSeen = 0;
      this.asked.set(++this.token, this.arrived);
      requests.push({ token: this.token, lease: false });
      this.arrived = [];
    }
    return requests;
  }

  /** The core resolved a token: its reads either have an index or have failed. Returns the failed reads. */
  onDecided(state: ReadState): readonly ReadRequest[] {
    const requests = this.asked.get(state.token);
    assert(requests !== undefined, "a read was decided twice");
    this.asked.delete(state.token);
    if (state.index !== null) {
      this.confirmed.push({ index: state.index, requests });
      return [];
    }
    this.forget(requests);
    return requests;
  }

  /** Removes and returns the reads that can be served at `appliedIndex`. */
  takeAnswerable(appliedIndex: Index): readonly ReadRequest[] {
    if (this.confirmed.length === 0) return [];
    const answerable: ReadRequest[] = [];
    const later: ReadGroup[] = [];
    for (const group of this.confirmed) {
      if (group.index > appliedIndex) later.push(group);
      else for (const request of group.requests) answerable.push(request);
    }
    this.confirmed = later;
    this.forget(answerable);
    return answerable;
  }

  /** Queues a read until `index` is applied, without contacting a leader. */
  addConfirmed(request: ReadRequest, index: Index): void {
    this.confirmed.push({ index, requests: [request] });
    this.remember(request);
  }

  /** Queues a partly served read. {@link takeBegun} returns such reads one at a time. */
  addBegun(request: ReadRequest, begun: QueryContinuation, { isRunning = false } = {}): void {
    if (isRunning) this.running = { request, begun };
    else this.begun.push({ request, begun });
    this.remember(request);
  }

  /** Whether a long read has paused until the next turn. */
  get hasRunning(): boolean {
    return this.running !== null;
  }

  takeBegun(): BegunRead | null {
    const first = this.running ?? this.begun.shift();
    this.running = null;
    if (first === undefined) return null;
    this.forget([first.request]);
    return first;
  }

  /** Removes and returns the reads that wait for an uncommitted index, which may never commit without a leader. */
  takeBeyond(commitIndex: Index): readonly ReadRequest[] {
    if (this.confirmed.length === 0) return [];
    const requests = this.confirmed.filter(({ index }) => index > commitIndex).flatMap((group) => group.requests);
    this.confirmed = this.confirmed.filter(({ index }) => index <= commitIndex);
    this.forget(requests);
    return requests;
  }

  /** Rejects all pending reads. */
  refuseAll(reason: RefusalReason): void {
    for (let read = this.takeBegun(); read !== null; read = this.takeBegun())
      read.request.done({ kind: "notApplied", reason, leader: null });
    const groups = [
      this.leased,
      this.arrived,
      ...this.asked.values(),
      ...this.confirmed.map((group) => group.requests),
    ];
    this.leased = [];
    this.arrived = [];
    this.arrivedSeen = 0;
    this.asked.clear();
    this.confirmed = [];
    this.count = 0;
    this.bytes = 0;
    for (const request of groups.flat()) request.done({ kind: "notApplied", reason, leader: null });
  }

  private remember(request: ReadRequest): void {
    this.count++;
    this.bytes += request.queries.length;
  }

  /** Removes `requests` from the totals. */
  private forget(requests: readonly ReadRequest[]): void {
    this.count -= requests.length;
    for (const { queries } of requests) this.bytes -= queries.length;
  }
}
