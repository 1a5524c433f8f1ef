/** Adapts the key-value store to the driver, and adds the leader's own work: lease expiry, compaction and times. */
import {
  type CursorRange,
  type LongRead,
  WorkBudget,
  type RangeCursor,
  type ReadOptions,
  type KeyValueStore,
} from "../mod.ts";
import { assert } from "../../lib/assert.ts";
import type { ByteWriter } from "../../lib/byte_writer.ts";
import type { Entry, Index, Millis } from "../../raft/mod.ts";
import type {
  ImageSink,
  ImageSource,
  ReplicatedMachine,
  MachineContext,
  PayloadFormat,
  Propose,
  QueryResult,
  InPlaceRestore,
} from "../../driver/mod.ts";
import {
  compactionIn,
  payloadHeaderBytes,
  unsupportedPayloadReason,
  payloadStamp,
  resultsEnd,
  writePayloadHeader,
  featureLevels,
} from "../../wire/mod.ts";
import { LeaseExpiryManager } from "./lease_expiry.ts";
import type { NodeLimits } from "./options.ts";
import { TimeRecorder } from "./time_recorder.ts";
import { Compactor } from "./compactor.ts";

/** The layout of the store's log entries. */
export const storeFormat: PayloadFormat = {
  headerBytes: payloadHeaderBytes,
  writeHeader: writePayloadHeader,
  check: unsupportedPayloadReason,
  resultsEnd,
};

/** The smallest slice of a group that shares a turn with many others. Keys. */
const sliceKeysMin = 128;

/** The oldest access policy under which a replica may be served. Each change produces a new object. */
export interface PolicyFloor {
  /** The policy revision that authorized the latest write; null after a snapshot, which does not record it. */
  readonly revision: number | null;
}

export interface StoreMachineContext extends MachineContext {
  /** Milliseconds since 1970. It reaches the state only through the log. */
  readonly wallTime: () => number;
  /** The feature level that this node has applied in `default`. */
  readonly clusterLevel: () => number;
}

export class StoreMachine implements ReplicatedMachine {
  readonly format = storeFormat;
  readonly leases: LeaseExpiryManager;
  readonly compactor: Compactor;
  /** Called after each turn that changed the revision. */
  readonly revisionListeners = new Set<() => void>();
  /** Called for each page of a listing except the last, with the listing's revision. */
  readonly pageListeners = new Set<(revision: number) => void>();
  /** Called before an entry compacts the history, with the target revision. */
  readonly compactionListeners = new Set<(revision: number) => void>();
  /** Called after each entry has been applied completely. */
  onApplied: (entry: Entry) => void = () => undefined;
  onReleased: () => void = () => undefined;
  policyFloor: PolicyFloor = { revision: 0 };
  private readonly timeRecorder: TimeRecorder;
  private readonly onPage: (revision: number) => void;
  private announcedRevision = 0;
  /** This group's budget in the current turn, for applying and for each of the two kinds of reads. Keys. */
  private sliceKeys = 0;
  private applyCostBeforeTurn = 0;
  private readonly newReads = new WorkBudget();
  private readonly longReads = new WorkBudget();

  constructor(
    readonly store: KeyValueStore,
    private readonly limits: NodeLimits,
    context: StoreMachineContext,
  ) {
    assert(limits.applyKeysMax > 0, "applyKeysMax must be positive");
    // With the current stamp, the leader's own commands can share an entry with client commands.
    const propose: Propose = (request, done) => context.propose({ ...request, stamp: store.rules.stamp }, done);
    this.compactor = new Compactor(store, limits, { propose, wallTime: context.wallTime });
    this.timeRecorder = new TimeRecorder(store, {
      ...context,
      isAgreed: () => Math.max(store.level, context.clusterLevel()) >= featureLevels.time,
    });
    this.leases = new LeaseExpiryManager(store, { propose, now: context.now });
    this.onPage = (revision) => {
      this.compactor.holds.renew(revision, context.now());
      for (const listener of this.pageListeners) listener(revision);
    };
    this.onTurnStart(1);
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

  onTurnStart(groupCount: number): void {
    const { applyKeysMax } = this.limits;
    this.sliceKeys = Math.min(applyKeysMax, Math.max(sliceKeysMin, Math.floor(applyKeysMax / groupCount)));
    this.applyCostBeforeTurn = this.store.applyCost;
    this.newReads.begin(this.sliceKeys);
    this.longReads.begin(this.sliceKeys);
  }

  apply(entry: Entry, results: ByteWriter | null): boolean {
    // Each call gets a whole slice, so that ordinary batches are not split. A turn thus spends up to two slices.
    if (this.store.applyCost - this.applyCostBeforeTurn >= this.sliceKeys) return false;
    if (this.compactionListeners.size > 0 && entry.kind === "commands" && !this.isApplying) {
      const revision = compactionIn(entry.payload);
      if (revision > 0) for (const listener of this.compactionListeners) listener(revision);
    }
    const stamp = entry.kind === "commands" ? payloadStamp(entry.payload) : 0;
    if (stamp !== 0 && stamp !== this.policyFloor.revision) this.policyFloor = { revision: stamp };
    const isComplete = this.store.applySlice(entry, results, this.sliceKeys);
    if (isComplete) this.onApplied(entry);
    return isComplete;
  }

  query(queries: Uint8Array, responses: ByteWriter): QueryResult {
    const end = this.store.read(queries, responses, this.readOptions(this.newReads));
    if (end !== "unfinished") return end === "needsClock" ? "needsLeader" : end;
    // The partial responses are dropped, so that reads hold no memory while they wait for their turn.
    const read = this.store.longRead(queries);
    return (nextResponses) => this.continueRead(read, nextResponses);
  }

  private continueRead(read: LongRead, responses: ByteWriter): QueryResult {
    const end = read.step(responses, this.readOptions(this.longReads));
    if (end === "unfinished") return (nextResponses) => this.continueRead(read, nextResponses);
    if (end === "answered") return { servedAt: read.index };
    return end === "needsClock" ? "needsLeader" : end;
  }

  private readOptions(budget: WorkBudget): ReadOptions {
    const clock = this.leases.isLeading ? this.leases : null;
    return { clock, responsesBytesMax: this.limits.responseBytesMax, onPage: this.onPage, budget };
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

  readonly inPlace: InPlaceRestore = {
    verify: (index) => this.store.verify(index),
    release: () => {
      this.store.release();
      this.onReleased();
    },
  };

  onSnapshotInstalled(): void {
    this.policyFloor = { revision: null };
  }

  get deadline(): Millis {
    return this.leases.deadline;
  }

  tick(now: Millis): void {
    this.leases.run(now);
    this.timeRecorder.tick();
  }

  beforeWrite(stamp: number): void {
    this.timeRecorder.beforeWrite(stamp);
  }

  onLeadershipChange(isLeader: boolean, now: Millis): void {
    this.leases.onLeadershipChange(isLeader);
    this.timeRecorder.onLeadershipChange(isLeader);
    if (isLeader) this.compactor.onLeadershipWon(now);
  }

  onAppliedAsLeader(now: Millis): void {
    const { store } = this;
    // One time without a write, after an upgrade: otherwise the state before the next write could not be read by time.
    if (store.times.newestSecond === null && store.revision > 1 && !store.isApplying)
      this.beforeWrite(store.rules.stamp);
    this.compactor.run(now);
  }

  onTurnEnd(): void {
    this.timeRecorder.onTurnEnd();
    if (this.revision === this.announcedRevision) return;
    this.announcedRevision = this.revision;
    this.timeRecorder.onNewRevision();
    for (const listener of [...this.revisionListeners]) listener();
  }
}
