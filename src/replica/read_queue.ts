/** Reads that wait: first for an index at which they are linearizable, all that arrive together, then for that index to be applied. */
import { assert } from "../lib/assert.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import type { QueryContinuation } from "./machine.ts";
import type { Index, Millis, ReadState } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";
import type { ReadOutcome, RefusalReason } from "./outcomes.ts";

/** One client request: `count` queries back to back. */
export interface ReadRequest {
  readonly queries: Uint8Array;
  readonly count: number;
  readonly done: (outcome: ReadOutcome) => void;
}

interface ReadGroup {
  readonly index: Index;
  readonly requests: readonly ReadRequest[];
}

export class ReadQueue {
  /** Reads of this turn that trust a lease. */
  private leased: ReadRequest[] = [];
  /** The others, perhaps of some turns before, too. */
  private arrived: ReadRequest[] = [];
  /** How many of them were there in the turn before; and since when the first waits. */
  private arrivedSeen = 0;
  private arrivedFrom: Millis = 0;
  /** How many the last index was for. */
  private askedLast = 0;
  /** Reads whose index was asked for, by token. */
  private readonly asked = new Map<number, readonly ReadRequest[]>();
  /** Reads whose index is not applied yet, in no special order: there are few, and seldom any. */
  private confirmed: ReadGroup[] = [];
  /** Long reads that continue in a later turn. */
  private readonly begun = new RingQueue<{ readonly request: ReadRequest; readonly begun: QueryContinuation }>();
  private token = 0;
  /** All that wait, and the bytes of their queries. */
  private count = 0;
  private bytes = 0;

  /** Whether more would only wait longer. */
  isFull({ waitingReadsMax, waitingReadBytesMax }: ReplicaLimits): boolean {
    return this.count >= waitingReadsMax || this.bytes >= waitingReadBytesMax;
  }

  add(request: ReadRequest, { lease }: { readonly lease: boolean }): void {
    (lease ? this.leased : this.arrived).push(request);
    this.remember(request);
  }

  /**
   * Whether those that arrived should wait for the next turn, in which this is to be called again. Of many reads that come at the same
   * time a turn finds some, and confirming each handful costs every node a message and a turn. Where the last
   * index was for few, none waits.
   */
  waitsForMore(now: Millis, { readsDelayedMin, readDelayMs }: ReplicaLimits): boolean {
    const { length } = this.arrived;
    if (this.arrivedSeen === 0) this.arrivedFrom = now;
    if (length <= this.arrivedSeen || this.askedLast < readsDelayedMin) return false;
    if (now >= this.arrivedFrom + readDelayMs) return false;
    this.arrivedSeen = length;
    return true;
  }

  /** Tokens under which an index is to be asked for, for all that arrived since the last call: at most one with a lease and one without. */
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

  /** The core decided a token: its reads can be answered at an index, or must be refused. Returns those to refuse. */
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

  /** Takes out the reads that can be answered once everything up to `appliedIndex` is applied. */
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

  /** Lets a read wait until `index` is applied, without asking for a leader. */
  addConfirmed(request: ReadRequest, index: Index): void {
    this.confirmed.push({ index, requests: [request] });
    this.remember(request);
  }

  /** Takes in a read that is answered in part: {@link takeBegun} gives them back one by one. */
  addBegun(request: ReadRequest, begun: QueryContinuation): void {
    this.begun.push({ request, begun });
    this.remember(request);
  }

  takeBegun(): { readonly request: ReadRequest; readonly begun: QueryContinuation } | null {
    const first = this.begun.shift();
    if (first === undefined) return null;
    this.forget([first.request]);
    return first;
  }

  /** Takes out the reads that wait for more than what is committed: without a leader it may never come. */
  takeBeyond(commitIndex: Index): readonly ReadRequest[] {
    if (this.confirmed.length === 0) return [];
    const requests = this.confirmed.filter(({ index }) => index > commitIndex).flatMap((group) => group.requests);
    this.confirmed = this.confirmed.filter(({ index }) => index <= commitIndex);
    this.forget(requests);
    return requests;
  }

  /** Refuses all that wait. */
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

  /** They wait no longer. */
  private forget(requests: readonly ReadRequest[]): void {
    this.count -= requests.length;
    for (const { queries } of requests) this.bytes -= queries.length;
  }
}
