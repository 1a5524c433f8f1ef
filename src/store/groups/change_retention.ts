/** Decides how long this node keeps compacted changes for watchers. See `RetainedChanges` for what they are. */
import type { Millis } from "../../raft/mod.ts";
import type { KeyValueStore } from "../mod.ts";
import { PageHolds } from "./compactor.ts";

/** A watcher must ask for its next page within this time. Milliseconds. */
const holdMs = 30_000;
/** Even a watcher that keeps reading must finish within this time after the compaction. Milliseconds. */
const ageMsMax = 600_000;
const checkIntervalMs = 1000;
/** How many versions one turn frees. */
const freedMax = 16_384;

export class ChangeRetention {
  /** When {@link tick} has something to do next. */
  deadline: Millis = Infinity;
  private readonly holds = new PageHolds(holdMs);
  private readonly firstSeenAt = new WeakMap<object, Millis>();
  private newestHold = { revision: 0, at: -Infinity };

  constructor(private readonly store: KeyValueStore) {}

  /** A watcher has read the changes from `revision` on. */
  onRead(revision: number, now: Millis): void {
    // Most reads follow each other closely, and the earlier hold covers them.
    if (revision >= this.newestHold.revision && now - this.newestHold.at < checkIntervalMs) return;
    this.newestHold = { revision, at: now };
    this.holds.renew(revision, now);
  }

  beforeCompaction(now: Millis): void {
    this.store.retained.heldRevision = this.holds.oldest(now);
    if (this.store.retained.heldRevision < Infinity) this.deadline = Math.min(this.deadline, now + checkIntervalMs);
  }

  /** The node needs the memory or the disk space. The watchers then fail with COMPACTED. */
  releaseAll(now: Millis): void {
    this.store.retained.expire(() => true);
    this.deadline = now;
  }

  tick(now: Millis): void {
    if (now < this.deadline) return;
    const { retained } = this.store;
    const heldRevision = this.holds.oldest(now);
    for (const run of retained.runs) if (!this.firstSeenAt.has(run)) this.firstSeenAt.set(run, now);
    retained.expire((run) => run.span.lastRevision < heldRevision || now - (this.firstSeenAt.get(run) ?? 0) > ageMsMax);
    if (retained.hasExpired) retained.freeExpired(freedMax);
    const mayHaveRuns = retained.runs.length > 0 || this.store.isApplying;
    this.deadline = retained.hasExpired ? now + 1 : mayHaveRuns ? now + checkIntervalMs : Infinity;
  }
}
