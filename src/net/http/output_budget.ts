/**
 * Limits the unsent output of all connections. Each protocol limits only its own connection.
 *
 * The output is a part of the memory budget, where it keeps large work from starting. Only closing a connection frees it:
 * the largest holders are closed when a limit is exceeded, and slow holders when work waits for them.
 */
import type { MemoryBudget } from "../../lib/memory/mod.ts";
import { catchInternalErrors } from "./failure_boundary.ts";
import { defaultOutputLimits, type OutputLimits } from "./limits.ts";

export interface OutputHolder {
  readonly client?: { readonly address: string };
  /** Changes whenever the client makes progress. */
  readonly sentBytes: number;
  destroy(): void;
}

interface Backlog {
  bytes: number;
  sentBytes: number;
  /** Consecutive checks without progress. Unlike elapsed time, this does not blame a client for a busy event loop. */
  stalledChecks: number;
  /** The checks since the speed of the client was last measured, and its progress at that time. */
  period: { checks: number; readonly sentBytes: number };
  /** Whether the client read less in its last period than it still has to read. */
  isSlow: boolean;
}

const stalledChecksMin = 8;
const unknownClient = { address: "" };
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
    private readonly memory: MemoryBudget | null = null,
  ) {}

  /** Records how many bytes a connection holds now. */
  update(holder: OutputHolder, bytes: number): void {
    const backlog = this.backlogs.get(holder);
    this.totalBytes += bytes - (backlog?.bytes ?? 0);
    this.memory?.setUnsent(holder.client ?? unknownClient, bytes);
    if (backlog !== undefined) backlog.bytes = bytes;
    else if (bytes > 0) {
      const { sentBytes } = holder;
      this.backlogs.set(holder, {
        bytes,
        sentBytes,
        stalledChecks: 0,
        period: { checks: 0, sentBytes },
        isSlow: false,
      });
    }
    if (backlog !== undefined && this.bytesOf(holder, backlog) === 0) this.backlogs.delete(holder);
    this.scheduleCheck();
    if (this.totalBytes <= this.limits.totalBytesMax || this.isShedScheduled) return;
    this.isShedScheduled = true;
    queueMicrotask(this.shedExcess); // the caller is in the middle of a write
  }

  /** With the responses that are encoded as the client reads. */
  private bytesOf(holder: OutputHolder, { bytes }: Backlog): number {
    return Math.max(bytes, this.memory?.outputOf(holder.client ?? unknownClient) ?? 0);
  }

  private scheduleCheck(): void {
    const bytes = Math.max(this.totalBytes, this.memory?.outputBytes ?? 0);
    if (bytes <= this.limits.stalledBytesMax || this.isCheckScheduled) return;
    this.isCheckScheduled = true;
    setTimeout(this.check, this.limits.stalledMs / stalledChecksMin).unref();
  }

  private readonly check = catchInternalErrors(() => {
    this.isCheckScheduled = false;
    this.scheduleCheck();
    for (const [holder, backlog] of this.backlogs) {
      const { sentBytes } = holder;
      const bytes = this.bytesOf(holder, backlog);
      if (bytes === 0) this.backlogs.delete(holder);
      backlog.stalledChecks = sentBytes === backlog.sentBytes && backlog.bytes > 0 ? backlog.stalledChecks + 1 : 0;
      backlog.sentBytes = sentBytes;
      if (++backlog.period.checks < stalledChecksMin) continue;
      backlog.isSlow = sentBytes - backlog.period.sentBytes < bytes;
      backlog.period = { checks: 0, sentBytes };
    }
    const stalled = [...this.backlogs].filter(([, { stalledChecks }]) => stalledChecks >= stalledChecksMin);
    this.shed(stalled, this.limits.stalledBytesMax);
    this.closeSlow();
  });

  /** Closes the largest slow holders, until the output no longer keeps work waiting. */
  private closeSlow(): void {
    const { memory } = this;
    if (memory === null) return;
    let excessBytes = memory.excessOutput.bytes;
    const slow = [...this.backlogs].filter(([, { isSlow, bytes }]) => isSlow && bytes > 0);
    for (const { holder, bytes } of this.largestFirst(slow)) {
      if (excessBytes <= 0 || bytes < memory.excessOutput.holderBytesMin) return;
      excessBytes -= bytes;
      this.close(holder);
    }
  }

  private readonly shedExcess = catchInternalErrors(() => {
    this.isShedScheduled = false;
    this.shed(
      [...this.backlogs].filter(([, { bytes }]) => bytes > 0),
      this.limits.totalBytesMax,
    );
  });

  /** Closes the largest holders until the rest fits. */
  private shed(candidates: [OutputHolder, Backlog][], bytesMax: number): void {
    const holders = this.largestFirst(candidates);
    let restBytes = holders.reduce((sum, { bytes }) => sum + bytes, 0);
    const connectionBytesMax = Math.max(connectionLimitBytesMin, 2 * this.limits.totalBytesMax);
    for (const { holder, bytes } of holders) {
      if (restBytes <= (restBytes === bytes ? connectionBytesMax : bytesMax)) return;
      restBytes -= bytes;
      this.close(holder);
    }
  }

  private largestFirst(backlogs: [OutputHolder, Backlog][]): { holder: OutputHolder; bytes: number }[] {
    const sized = backlogs.map(([holder, backlog]) => ({ holder, bytes: this.bytesOf(holder, backlog) }));
    return sized.sort((a, b) => b.bytes - a.bytes);
  }

  private close(holder: OutputHolder): void {
    holder.destroy();
    this.onClosed();
  }
}
