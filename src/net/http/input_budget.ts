/**
 * Limits the memory and the time that waiting input takes. When the budget is exceeded, the input that has made no
 * progress for the longest time is dropped, so a client cannot keep others out by holding the budget.
 *
 * Input counts from its arrival until a handler takes it; a declared length does not count. All protocols of a node
 * share it, as a part of the memory budget. An IP address that holds no more than an equal part of a budget loses nothing.
 */
import type { ClientConnection } from "./client_connection.ts";
import { catchInternalErrors } from "./failure_boundary.ts";

/** Incomplete input makes progress with each step of this size. A trickle of single bytes is no progress. */
const progressStepBytes = 4096;
const sweepMs = 5000;
/** Sweeps without progress before input is late. Unlike elapsed time, this does not blame a client for a busy node. */
const idleSweepsMax = 6;
/** The part of the budget that stays in use after input was dropped, so that the next bytes need no further search. */
const lowWatermarkFraction = 7 / 8;

/** `overloaded`: the memory was needed for other input. `late`: the client did not send the rest in time. */
export type DropReason = "overloaded" | "late";

/** The input of one request or connection. */
export interface InputHolder {
  readonly client: ClientConnection;
  /** Frees the input and fails its request or connection. The budget has already forgotten the holder. */
  drop(reason: DropReason): void;
}

interface Share {
  bytes: number;
  /** The size at the last progress. */
  progressBytes: number;
  idleSweeps: number;
  isIncomplete: boolean;
}

export class InputBudget {
  /** Ordered by the last progress, oldest first. */
  private readonly shares = new Map<InputHolder, Share>();
  private totalBytes = 0;
  private sweepTimer: ReturnType<typeof setTimeout> | null = null;

  constructor(readonly bytesMax: number) {}

  get bytesLeft(): number {
    return this.bytesMax - this.totalBytes;
  }

  /**
   * Records how many bytes `holder` has now. `incomplete` input waits for the client and has a deadline; `queued` input
   * waits for this node. May drop any holder, including this one.
   */
  hold(holder: InputHolder, bytes: number, state: "incomplete" | "queued"): void {
    const isIncomplete = state === "incomplete";
    const share = this.shares.get(holder);
    this.totalBytes += bytes - (share?.bytes ?? 0);
    if (share !== undefined && bytes < share.progressBytes + progressStepBytes) {
      share.bytes = bytes;
      share.isIncomplete = isIncomplete;
    } else {
      this.shares.delete(holder);
      this.shares.set(holder, { bytes, progressBytes: bytes, idleSweeps: 0, isIncomplete });
    }
    this.scheduleSweep();
    if (this.totalBytes > this.bytesMax) this.shed();
  }

  /** Forgets `holder`. A holder that completes a message calls this, and then holds the rest as new input. */
  release(holder: InputHolder): void {
    const share = this.shares.get(holder);
    if (share === undefined) return;
    this.totalBytes -= share.bytes;
    this.shares.delete(holder);
  }

  /** Drops late input. The budget calls this periodically. */
  sweep(): void {
    const late: InputHolder[] = [];
    for (const [holder, share] of this.shares)
      if (share.isIncomplete && ++share.idleSweeps > idleSweepsMax) late.push(holder);
    for (const holder of late) this.drop(holder, "late");
  }

  /** Cancels the next sweep if no input is held. A server calls this when it has stopped. */
  cancelIdleSweep(): void {
    if (this.sweepTimer === null || this.shares.size > 0) return;
    clearTimeout(this.sweepTimer);
    this.sweepTimer = null;
  }

  private scheduleSweep(): void {
    if (this.sweepTimer !== null || this.shares.size === 0) return;
    this.sweepTimer = setTimeout(() => {
      this.sweepTimer = null;
      this.sweep();
      this.scheduleSweep();
    }, sweepMs);
    this.sweepTimer.unref();
  }

  /** An address that holds no more than an equal part of the budget loses nothing. */
  private shed(): void {
    const held = [...this.shares].map(([holder, { bytes }]) => ({ holder, bytes, address: holder.client.address }));
    const bytesByAddress = new Map<string, number>();
    for (const { address, bytes } of held) bytesByAddress.set(address, (bytesByAddress.get(address) ?? 0) + bytes);
    const lowWatermarkBytes = this.bytesMax * lowWatermarkFraction;
    for (const { holder, bytes, address } of held) {
      if (this.totalBytes <= lowWatermarkBytes) return;
      const addressBytes = bytesByAddress.get(address) ?? 0;
      if (bytes === 0 || addressBytes <= lowWatermarkBytes / bytesByAddress.size) continue;
      bytesByAddress.set(address, addressBytes - bytes);
      this.drop(holder, "overloaded");
    }
  }

  /** The holder may belong to another connection than the caller, which its exception must not reach. */
  private readonly drop = catchInternalErrors((holder: InputHolder, reason: DropReason) => {
    if (!this.shares.has(holder)) return;
    this.release(holder);
    holder.drop(reason);
  });
}
