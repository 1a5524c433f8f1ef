/**
 * Limits the unsent output of all connections. Each protocol limits only its own connection.
 *
 * When the budget is exceeded, the connections that hold the most are closed. While three quarters of it are in use,
 * watchers wait for their turn to send more than 16 KiB. The budget counts encoded responses; building them takes
 * additional memory.
 */
import { eventLoop } from "../../lib/event_loop.ts";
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

/** Less output than this never waits for room. */
const exemptBytesMax = 16 * 1024;
const turnShare = 1 / 32;

export class OutputBudget {
  private readonly backlogs = new Map<OutputHolder, Backlog>();
  private totalBytes = 0;
  private isCheckScheduled = false;
  private isShedScheduled = false;
  private readonly waiting = new Set<() => void>();
  private isWakeScheduled = false;
  /** In this turn of the event loop. */
  private admittedBytes = 0;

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
    this.scheduleWake();
    if (this.totalBytes <= this.limits.totalBytesMax || this.isShedScheduled) return;
    this.isShedScheduled = true;
    queueMicrotask(this.shedExcess); // the caller is in the middle of a write
  }

  /**
   * Asks to send output that could also be produced later. If it is refused, discard it and call {@link whenRoom}. A turn
   * admits only a share of the budget, because output is counted after it is encoded, and encoding leaves garbage.
   */
  admit(bytes: number, { hasWaited }: { readonly hasWaited: boolean }): boolean {
    if (bytes <= exemptBytesMax) return true;
    const isTurnSpent = this.admittedBytes >= turnShare * this.limits.totalBytesMax;
    if (isTurnSpent || !this.hasRoom || (!hasWaited && this.waiting.size > 0)) return false;
    if (this.admittedBytes === 0) eventLoop.defer(() => (this.admittedBytes = 0));
    this.admittedBytes += bytes;
    return true;
  }

  /** Calls `callback` once there is room. Callers take turns, so that each one's output is counted. */
  whenRoom(callback: () => void): void {
    this.waiting.add(callback);
    this.scheduleWake();
  }

  get waitingCount(): number {
    return this.waiting.size;
  }

  /** The mark is above the share of stalled clients, so that they cannot hold up the others. */
  private get hasRoom(): boolean {
    return this.totalBytes <= (this.limits.stalledBytesMax + this.limits.totalBytesMax) / 2;
  }

  private scheduleWake(): void {
    if (this.waiting.size === 0 || this.isWakeScheduled || !this.hasRoom) return;
    this.isWakeScheduled = true;
    eventLoop.defer(this.wake);
  }

  private readonly wake = catchInternalErrors(() => {
    this.isWakeScheduled = false;
    const [first] = this.waiting;
    if (first === undefined || !this.hasRoom) return;
    this.waiting.delete(first);
    this.scheduleWake();
    first();
  });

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
