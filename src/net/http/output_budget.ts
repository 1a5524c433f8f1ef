/** Limits the unsent output of all connections. Each protocol limits only its own connection. */
import { catchInternalErrors } from "./failure_boundary.ts";
import { defaultOutputLimits, type OutputLimits } from "./limits.ts";

export interface OutputHolder {
  /** Changes whenever the client makes progress. */
  readonly sentBytes: number;
  destroy(): void;
}

interface Backlog {
  bytes: number;
  sentBytes: number;
  /** Consecutive checks without progress. Unlike elapsed time, this does not blame a client for a busy event loop. */
  stalledChecks: number;
}

const stalledChecksMin = 8;
/** A single connection may hold this much, or twice the whole budget if that is more. Every single response fits. */
const connectionLimitBytesMin = 128 * 1024 * 1024;

export class OutputBudget {
  private readonly backlogs = new Map<OutputHolder, Backlog>();
  private totalBytes = 0;
  private isCheckScheduled = false;
  private isShedScheduled = false;

  constructor(
    /** Called for each connection that the budget closes. */
    private readonly onClosed: () => void = () => undefined,
    private readonly limits: OutputLimits = defaultOutputLimits,
  ) {}

  /** Records how many bytes a connection holds now. */
  update(holder: OutputHolder, bytes: number): void {
    const backlog = this.backlogs.get(holder);
    this.totalBytes += bytes - (backlog?.bytes ?? 0);
    if (bytes === 0) this.backlogs.delete(holder);
    else if (backlog === undefined) this.backlogs.set(holder, { bytes, sentBytes: holder.sentBytes, stalledChecks: 0 });
    else backlog.bytes = bytes;
    this.scheduleCheck();
    if (this.totalBytes <= this.limits.totalBytesMax || this.isShedScheduled) return;
    this.isShedScheduled = true;
    queueMicrotask(this.shedExcess); // the caller is in the middle of a write
  }

  private scheduleCheck(): void {
    if (this.totalBytes <= this.limits.stalledBytesMax || this.isCheckScheduled) return;
    this.isCheckScheduled = true;
    setTimeout(this.check, this.limits.stalledMs / stalledChecksMin).unref();
  }

  private readonly check = catchInternalErrors(() => {
    this.isCheckScheduled = false;
    this.scheduleCheck();
    for (const [{ sentBytes }, backlog] of this.backlogs) {
      backlog.stalledChecks = sentBytes === backlog.sentBytes ? backlog.stalledChecks + 1 : 0;
      backlog.sentBytes = sentBytes;
    }
    const stalled = [...this.backlogs].filter(([, { stalledChecks }]) => stalledChecks >= stalledChecksMin);
    this.shed(stalled, this.limits.stalledBytesMax);
  });

  private readonly shedExcess = catchInternalErrors(() => {
    this.isShedScheduled = false;
    this.shed([...this.backlogs], this.limits.totalBytesMax);
  });

  /** Closes the largest holders until the rest fits. */
  private shed(candidates: [OutputHolder, Backlog][], bytesMax: number): void {
    let bytes = candidates.reduce((sum, [, backlog]) => sum + backlog.bytes, 0);
    const connectionBytesMax = Math.max(connectionLimitBytesMin, 2 * this.limits.totalBytesMax);
    for (const [holder, backlog] of candidates.sort(([, a], [, b]) => b.bytes - a.bytes)) {
      if (bytes <= (bytes === backlog.bytes ? connectionBytesMax : bytesMax)) return;
      bytes -= backlog.bytes;
      holder.destroy();
      this.onClosed();
    }
  }
}
