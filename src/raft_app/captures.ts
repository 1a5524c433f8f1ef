/** Requests for the state between two log entries: a snapshot on disk, a backup, or a comparison with other replicas. */
import type { Group, ImageSource } from "../driver/mod.ts";
import type { Index } from "../raft/mod.ts";
import type { MachineAdapter } from "./machine_adapter.ts";

/** The state at one index. The receiver must close `source`. */
export interface Capture {
  readonly meta: NonNullable<ReturnType<Group["snapshotMeta"]>>;
  readonly sequence: number;
  readonly source: ImageSource;
  /** Whether no command is applied until `source` has ended. */
  readonly blocksApply: boolean;
}

interface Request {
  readonly index: Index;
  readonly kind: "snapshot" | "fingerprint";
  readonly done: (capture: Capture | null) => void;
}

export class Captures {
  private requests: readonly Request[] = [];
  private awaitingDisk: readonly { readonly index: Index; readonly done: (isStored: boolean) => void }[] = [];

  constructor(
    private readonly group: Group<MachineAdapter>,
    private readonly wake: () => void,
  ) {
    group.snapshotter.hasRoom = () => !group.machine.isIterating; // a live state has one reader at a time
  }

  /** The first index at which the state can still be captured. */
  get nextIndex(): Index {
    const { appliedIndex, isApplying } = this.group.machine;
    return appliedIndex + Number(isApplying);
  }

  /**
   * Captures the state once `index` is applied; later if a snapshot skips that index. `done` gets null if the replica stops
   * or has no state yet. Returns a function that cancels the request.
   */
  open(request: Request): () => void {
    this.setRequests([...this.requests, request]);
    return () => this.setRequests(this.requests.filter((other) => other !== request));
  }

  /** Writes a snapshot to disk, unless the latest one is current. `done` gets false if the replica stops. */
  store(done: (isStored: boolean) => void): void {
    const index = this.group.machine.appliedIndex;
    this.group.snapshotter.request(index);
    this.awaitingDisk = [...this.awaitingDisk, { index, done }];
    this.wake();
  }

  afterTurn(): void {
    const { machine, raft } = this.group;
    for (const request of this.requests) {
      if (request.index > machine.appliedIndex || machine.isApplying) continue;
      if (machine.isIterating) return this.wake();
      this.setRequests(this.requests.filter((other) => other !== request));
      const meta = this.group.snapshotMeta();
      const source = meta && machine[request.kind]();
      request.done(meta && source && { meta, source, sequence: machine.revision, blocksApply: machine.isIterating });
    }
    if (this.awaitingDisk.length === 0) return;
    const storedIndex = raft.view.snapshot?.index ?? 0;
    const stored = this.awaitingDisk.filter(({ index }) => index <= storedIndex);
    this.awaitingDisk = this.awaitingDisk.filter(({ index }) => index > storedIndex);
    for (const { done } of stored) done(true);
    if (this.awaitingDisk.length > 0) this.wake(); // the snapshot may have waited for another reader
  }

  stop(): void {
    for (const { done } of this.requests) done(null);
    for (const { done } of this.awaitingDisk) done(false);
    this.requests = this.awaitingDisk = [];
  }

  private setRequests(requests: readonly Request[]): void {
    this.requests = requests;
    this.group.machine.pauseAfter = requests.reduce((first, { index }) => Math.min(first, index), Infinity);
    this.wake();
  }
}
