/** Adapts the key-value store to the driver, and adds the leader's background work: lease expiry and compaction. */
import type { CursorRange, LongRead, RangeCursor, StateMachine } from "../kv/mod.ts";
import { assert } from "../lib/assert.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import type { Entry, Index, Millis } from "../raft/mod.ts";
import type {
  ImageSink,
  ImageSource,
  Machine,
  MachineContext,
  PayloadFormat,
  Propose,
  QueryResult,
} from "../replica/mod.ts";
import { payloadHeaderBytes, payloadProblem, resultsEnd, writePayloadHeader, compactionIn } from "../wire/mod.ts";
import { Housekeeping } from "./housekeeping.ts";
import { LeaseKeeper } from "./lease_keeper.ts";
import type { NodeLimits } from "./options.ts";
import { PageHolds } from "./page_holds.ts";

/** The layout of the store's log entries. */
export const storeFormat: PayloadFormat = {
  headerBytes: payloadHeaderBytes,
  writeHeader: writePayloadHeader,
  check: payloadProblem,
  resultsEnd,
};

export class StoreMachine implements Machine {
  readonly format = storeFormat;
  readonly leases: LeaseKeeper;
  /** Called after each turn that changed the revision. */
  readonly revisionListeners = new Set<() => void>();
  /** Called for each page of a listing except the last, with the listing's revision. */
  readonly pageListeners = new Set<(revision: number) => void>();
  /** Called before an entry compacts the history, with the target revision. */
  readonly compactionListeners = new Set<(revision: number) => void>();
  /** Called after each entry has been applied completely. */
  onApplied: (entry: Entry) => void = () => undefined;
  private readonly housekeeping: Housekeeping;
  private readonly onPage: (revision: number) => void;
  private announcedRevision = 0;

  constructor(
    readonly store: StateMachine,
    private readonly limits: NodeLimits,
    context: MachineContext,
  ) {
    assert(limits.applyKeysMax > 0, "applyKeysMax must be positive");
    // With the current stamp, the leader's own commands can share an entry with client commands.
    const propose: Propose = (request, done) => context.propose({ ...request, stamp: store.rules.stamp }, done);
    const holds = new PageHolds(limits.pageHoldMs);
    this.housekeeping = new Housekeeping(store, { propose, holds });
    this.leases = new LeaseKeeper(store, { propose, now: context.now });
    this.onPage = (revision) => {
      holds.renew(revision, context.now());
      for (const listener of this.pageListeners) listener(revision);
    };
  }

  get appliedIndex(): Index {
    return this.store.appliedIndex;
  }

  get isApplying(): boolean {
    return this.store.isApplying;
  }

  get revision(): number {
    return this.store.revision;
  }

  apply(entry: Entry, results: ByteWriter | null): boolean {
    if (this.compactionListeners.size > 0 && entry.kind === "commands" && !this.isApplying) {
      const revision = compactionIn(entry.payload);
      if (revision > 0) for (const listener of this.compactionListeners) listener(revision);
    }
    const isComplete = this.store.applySlice(entry, results, this.limits.applyKeysMax);
    if (isComplete) this.onApplied(entry);
    return isComplete;
  }

  query(queries: Uint8Array, answers: ByteWriter, begun: LongRead | null = null): QueryResult {
    const end = this.store.read(queries, answers, {
      clock: this.leases.isLeading ? this.leases : null,
      answersBytesMax: this.limits.answerBytesMax,
      onPage: this.onPage,
      keysMax: this.limits.applyKeysMax,
      begun,
    });
    if (typeof end !== "string") return (nextAnswers) => this.query(queries, nextAnswers, end);
    return end === "needsClock" ? "needsLeader" : end;
  }

  openRange(range: CursorRange): RangeCursor | null {
    return this.store.openRange(range, this.onPage);
  }

  snapshot(): ImageSource {
    return this.store.image();
  }

  restore(index: Index): ImageSink {
    return this.store.restore(index);
  }

  get deadline(): Millis {
    return this.leases.deadline;
  }

  tick(now: Millis): void {
    this.leases.run(now);
  }

  onLeadershipChange(isLeader: boolean, now: Millis): void {
    this.leases.onLeadershipChange(isLeader);
    if (isLeader) this.housekeeping.onLeadershipWon(now + this.limits.firstPageHoldMs);
  }

  onAppliedAsLeader(now: Millis): void {
    if (this.limits.autoCompaction !== false) this.housekeeping.run(now);
  }

  onTurnEnd(): void {
    if (this.revision === this.announcedRevision) return;
    this.announcedRevision = this.revision;
    for (const listener of [...this.revisionListeners]) listener();
  }
}
