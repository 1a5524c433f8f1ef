/** Starts leadership transfers and reports their outcomes to the requesting clients. */
import type { Millis, NodeId, Raft, SoftState, Term } from "../raft/mod.ts";
import type { TransferOutcome } from "./outcomes.ts";
import { rejectAsNonLeader } from "./rejections.ts";

interface PendingTransfer {
  readonly term: Term;
  readonly deadline: Millis;
  readonly done: (outcome: TransferOutcome) => void;
}

export class Transfers {
  private waiting: PendingTransfer[] = [];

  constructor(private readonly raft: Raft) {}

  /** Starts a transfer to `to`, or to the most caught-up voter if it is null. */
  start(to: NodeId | null, now: Millis, done: (outcome: TransferOutcome) => void): void {
    const { term } = this.raft.view;
    const start = this.raft.transferLeader(to, now);
    if (start.ok) {
      // The core gives up after one timeout; the target may by then be in an election that takes another.
      this.waiting.push({ term, deadline: now + 2 * this.raft.view.campaignMs, done });
    } else if (start.reason === "notLeader") done(rejectAsNonLeader(this.raft.view));
    else done({ kind: "refused", reason: start.reason });
  }

  /** When the next transfer times out. */
  get deadline(): Millis {
    return this.waiting.reduce((earliest, transfer) => Math.min(earliest, transfer.deadline), Infinity);
  }

  /** Completes the pending transfers once a later term has a leader. */
  onChange(softState: SoftState): void {
    this.end((transfer) =>
      softState.leader !== null && softState.term > transfer.term
        ? { kind: "transferred", leader: softState.leader, term: softState.term }
        : null,
    );
  }

  /** Fails the transfers that timed out. */
  failExpired(now: Millis, leader: NodeId | null): void {
    this.end((transfer) => (now >= transfer.deadline ? { kind: "timedOut", leader } : null));
  }

  rejectAll(): void {
    this.end(() => ({ kind: "notApplied", reason: "stopping", leader: null }));
  }

  private end(outcomeOf: (transfer: PendingTransfer) => TransferOutcome | null): void {
    const { waiting } = this;
    this.waiting = [];
    for (const transfer of waiting) {
      const outcome = outcomeOf(transfer);
      if (outcome === null) this.waiting.push(transfer);
      else transfer.done(outcome);
    }
  }
}
