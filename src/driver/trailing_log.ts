/** Decides how much of the log is kept before a snapshot, for the followers that lag. */
import type { Entry, Index, Raft } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";
import { type LogSpan, LogSampler } from "./log_sampler.ts";

interface TakenSnapshot {
  readonly index: Index;
  /** Its size as it is sent. */
  readonly bytes: number;
  /** The part of the log that it covers and the previous snapshot does not. */
  readonly covered: LogSpan;
  /** Whether no trailing entries are kept. */
  readonly isUrgent: boolean;
}

/** For responsive followers that lag, at least this multiple of the usual trailing log is retained. */
const trailingFactorMax = 4;
/** What an entry costs in a message and on disk, besides its payload. Bytes. */
const entryOverheadBytes = 32;

export class TrailingLog {
  private readonly trailingSpanMax: LogSpan;
  private readonly logSampler: LogSampler;
  /** The size of the log between the snapshots that were taken since it was last compacted, oldest first. */
  private spans: readonly { readonly after: Index; readonly bytes: number }[] = [];

  /** Knows nothing of the log up to `start`. */
  constructor(
    private readonly limits: ReplicaLimits,
    start: Index,
  ) {
    this.trailingSpanMax = {
      entries: trailingFactorMax * limits.trailingEntries,
      bytes: trailingFactorMax * limits.trailingBytes,
    };
    this.logSampler = new LogSampler(this.trailingSpanMax, start);
  }

  add(applied: Entry): void {
    this.logSampler.add(applied);
  }

  /** Returns the last entry to drop. Call it before the core learns of the snapshot. */
  onSnapshot(raft: Raft, snapshot: TakenSnapshot): Index {
    const { index, covered, isUrgent } = snapshot;
    const span = { after: raft.view.snapshot?.index ?? 0, bytes: covered.bytes + entryOverheadBytes * covered.entries };
    this.spans = [...this.spans, span];
    const compacted = isUrgent ? index : this.compactTo(raft, snapshot);
    const first = this.spans.findLastIndex(({ after }) => after <= compacted);
    this.spans = this.spans.slice(Math.max(0, first));
    return compacted;
  }

  /**
   * The index up to which the log is needed neither to recover from the snapshot at `index` nor by lagging followers.
   */
  private compactTo(raft: Raft, { index, bytes }: TakenSnapshot): Index {
    const { trailingEntries, trailingBytes } = this.limits;
    const trailing = this.logSampler.oldestWithin({ entries: trailingEntries, bytes: trailingBytes });
    const oldest = this.isWorthSending(raft, bytes) ? 0 : this.logSampler.oldestWithin(this.trailingSpanMax);
    const target = Math.min(index, trailing, Math.max(raft.neededIndex, oldest));
    return Math.max(target, raft.view.log.compacted.index);
  }

  /**
   * Whether the slowest responsive follower should continue from the log, which may grow to the size of a snapshot for it.
   * A transfer therefore ends whenever the link is faster than the writes, however many snapshots are taken meanwhile.
   */
  private isWorthSending({ neededIndex, view }: Raft, imageBytes: number): boolean {
    const first = this.spans.findLastIndex(({ after }) => after <= neededIndex);
    if (first === -1 || neededIndex < view.log.compacted.index) return false;
    const bytes = this.spans.slice(first).reduce((sum, span) => sum + span.bytes, 0);
    return bytes <= imageBytes;
  }
}
