/** The reads of one group: finds the index at which each may be answered, and answers it once that is applied. */
import { ByteWriter } from "../lib/byte_writer.ts";
import type { QueryContinuation, Machine } from "./machine.ts";
import type { Index, Millis, Raft, ReadState } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";
import { ReadQueue, type ReadRequest } from "./read_queue.ts";
import { refuse, refuseAsNonLeader } from "./refusals.ts";
import type { Consistency } from "./requests.ts";

export interface ReadsPorts {
  readonly raft: Raft;
  readonly machine: Machine;
  /** Called with the number of queries of each request that was answered. */
  readonly onAnswered: (count: number) => void;
  /** Called when there is something to do in a next turn that no request brought. */
  readonly wake: () => void;
}

/** After this many response bytes, further reads wait for later turns, so that they cannot delay heartbeats for long. */
const turnBytesMax = 64 * 1024 * 1024;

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

  /** Whether all is applied that was known to be committed at the start: before, even a stale read would miss what it must have. */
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
    switch (end) {
      case "answered":
        onAnswered(request.count);
        return request.done({ kind: "answered", answers: answers.peek(), appliedIndex: machine.appliedIndex });
      case "needsLeader":
        return request.done(refuseAsNonLeader(raft.view));
      case "unsettled":
        return this.queue.addConfirmed(request, machine.appliedIndex + 1);
      case "tooLarge":
        return request.done({ ...refuse(raft.view, "overloaded"), isTooLarge: true });
      default:
        this.queue.addBegun(request, end);
        wake();
    }
  }

  /** Asks the core for an index for all that arrived, unless it is worth waiting for more. */
  submit(now: Millis): void {
    const leasedOnly = this.queue.waitsForMore(now, this.limits);
    if (leasedOnly) this.ports.wake(); // the next turn shows whether more have come
    this.requestIndex(now, { leasedOnly });
  }

  /** Asks the core for an index for all that arrived, or for those alone that trust a lease. */
  requestIndex(now: Millis, which: { readonly leasedOnly: boolean }): void {
    for (const request of this.queue.takeArrived(which)) this.ports.raft.requestRead(request, now);
  }

  onDecided(read: ReadState): void {
    const refusal = refuseAsNonLeader(this.ports.raft.view);
    for (const request of this.queue.onDecided(read)) request.done(refusal);
  }

  /** Answers those whose index is applied. */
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

  /** Takes one more step of a long read, if there is one: to be called once in each turn. */
  goOn(): void {
    this.turnBytes = 0;
    const first = this.queue.takeBegun();
    if (first === null) return;
    this.answer(first.request, first.begun);
    this.ports.wake(); // more may be queued
  }

  /**
   * Refuses those that wait for more than what is committed while no leader is known. They might wait for ever: a node that was removed
   * and never told so gets no more of the log (rule R3).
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
