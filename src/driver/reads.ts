/** The reads of one group: obtains a read index for each, and serves the read once that index is applied. */
import { ByteWriter } from "../lib/byte_writer.ts";
import type { QueryContinuation, Machine } from "./state_machine.ts";
import type { Index, Millis, Raft, ReadState } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";
import { ReadQueue, type ReadRequest } from "./read_queue.ts";
import { refuse, refuseAsNonLeader } from "./refusals.ts";
import type { Consistency } from "./requests.ts";

export interface ReadsPorts {
  readonly raft: Raft;
  readonly machine: Machine;
  /** Called with the number of queries in each request served. */
  readonly onAnswered: (count: number) => void;
  /** Schedules another loop iteration, for work that no incoming request would trigger. */
  readonly wake: () => void;
}

/**
 * After this many response bytes, further reads wait for later turns, so that they cannot delay heartbeats for long.
 */
const turnBytesMax = 64 * 1024 * 1024;

/** The same limit for the reads that have waited. */
const longTurnBytesMax = 1024 * 1024;

export class Reads {
  private turnBytes = 0;
  private readonly queue = new ReadQueue();
  private readonly answers = new ByteWriter(4096);
  private readonly committedAtStart: Index;

  constructor(
    private readonly limits: ReplicaLimits,
    private readonly ports: ReadsPorts,
  ) {
    this.committedAtStart = ports.raft.view.log.commitIndex;
  }

  add(request: ReadRequest, consistency: Consistency): void {
    const hasRoom = request.count === 1 || this.turnBytes <= turnBytesMax;
    if (!hasRoom) this.ports.wake();
    if (consistency === "stale" && this.hasReplayed && hasRoom) this.answer(request);
    else if (this.queue.isFull(this.limits)) request.done(refuse(this.ports.raft.view, "overloaded"));
    else if (consistency === "stale") this.queue.addConfirmed(request, this.committedAtStart);
    else this.queue.add(request, { lease: consistency === "lease" });
  }

  /**
   * Whether everything known to be committed at startup is applied. Until then, even a stale read would miss data that
   * it must see.
   */
  get hasReplayed(): boolean {
    return this.ports.machine.appliedIndex >= this.committedAtStart;
  }

  /** `begun` continues a query from an earlier turn. */
  private answer(request: ReadRequest, begun: QueryContinuation | null = null): void {
    const { answers } = this;
    const { raft, machine, onAnswered, wake } = this.ports;
    answers.reset();
    const end = begun === null ? (machine.query?.(request.queries, answers) ?? "answered") : begun(answers);
    this.turnBytes += answers.length;
    if (end === "answered" || typeof end === "object") {
      onAnswered(request.count);
      const appliedIndex = end === "answered" ? machine.appliedIndex : end.answeredAt;
      return request.done({ kind: "answered", answers: answers.peek(), appliedIndex });
    }
    switch (end) {
      case "needsLeader":
        return request.done(refuseAsNonLeader(raft.view));
      case "unsettled":
        return this.queue.addConfirmed(request, machine.appliedIndex + 1);
      case "tooLarge":
        return request.done({ ...refuse(raft.view, "overloaded"), isTooLarge: true });
      default:
        if (begun === null && this.queue.isFull(this.limits)) return request.done(refuse(raft.view, "overloaded"));
        this.queue.addBegun(request, end, { isRunning: begun !== null });
        wake();
    }
  }

  /** Requests a read index for the new reads, unless it is worth waiting for more. */
  submit(now: Millis): void {
    const leasedOnly = this.queue.waitsForMore(now, this.limits);
    if (leasedOnly) this.ports.wake(); // check for more reads in the next loop iteration
    this.requestIndex(now, { leasedOnly });
  }

  /** Requests a read index for all new reads, or only for the lease reads. */
  requestIndex(now: Millis, which: { readonly leasedOnly: boolean }): void {
    for (const request of this.queue.takeArrived(which)) this.ports.raft.requestRead(request, now);
  }

  onDecided(read: ReadState): void {
    const refusal = refuseAsNonLeader(this.ports.raft.view);
    for (const request of this.queue.onDecided(read)) request.done(refusal);
  }

  /** Serves the reads whose index is applied. */
  onApplied(): void {
    const { machine, wake } = this.ports;
    for (const request of this.queue.takeAnswerable(machine.appliedIndex)) {
      if (this.turnBytes <= turnBytesMax) this.answer(request);
      else {
        this.queue.addBegun(request, (answers) => machine.query?.(request.queries, answers) ?? "answered");
        wake();
      }
    }
  }

  /** Continues the long reads in order, until one of them pauses. Call once per loop iteration. */
  goOn(): void {
    const { queue } = this;
    this.turnBytes = 0;
    for (let first = queue.takeBegun(); first !== null; first = queue.takeBegun()) {
      this.answer(first.request, first.begun);
      this.ports.wake(); // more may be queued
      if (queue.hasRunning || this.turnBytes > longTurnBytesMax) return;
    }
  }

  /**
   * While no leader is known, rejects reads that wait for an uncommitted index. They could wait forever: a node that
   * was removed without being notified receives no more entries (rule R3).
   */
  refuseLeaderless(): void {
    const { view } = this.ports.raft;
    if (view.leader !== null) return;
    for (const request of this.queue.takeBeyond(view.log.commitIndex)) request.done(refuseAsNonLeader(view));
  }

  stop(): void {
    this.queue.refuseAll("stopping");
  }
}
