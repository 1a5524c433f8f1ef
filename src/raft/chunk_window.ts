/**
 * Flow control for sending a snapshot to one follower. The window of chunks grows while they are acknowledged and
 * shrinks on a stall.
 */
import { assert } from "../lib/assert.ts";
import type { Millis, SnapshotInfo } from "./types.ts";

export class ChunkWindow {
  /** The number of contiguous snapshot bytes that the follower has. Never decreases. */
  received = 0;
  /** Everything between `received` and `next` is in flight. */
  private next = 0;
  /** Chunks allowed in flight: one initially and after a stall, doubling with each acknowledgement. */
  private window = 1;
  /** `received` at the last stall check. */
  private receivedAtLastCheck = 0;
  /** Stall checks without progress, and the count at which unacknowledged chunks are resent. */
  private stalledChecks = 0;
  private resendThreshold: number;
  private progressAt: Millis;

  constructor(
    readonly snapshot: SnapshotInfo,
    private readonly limits: {
      readonly chunkBytesMax: number;
      readonly inflightMax: number;
      /** {@link resendChecks} of the previous, stalled transfer; 1 for the first transfer. */
      readonly resendChecks: number;
      readonly now: Millis;
    },
  ) {
    this.resendThreshold = limits.resendChecks;
    this.progressAt = limits.now;
  }

  /** The next chunk to send; null if the window is full or everything was sent. */
  take(): { readonly offset: number; readonly length: number } | null {
    const { chunkBytesMax } = this.limits;
    const length = Math.min(chunkBytesMax, this.snapshot.bytes - this.next);
    if (length === 0 || this.next - this.received >= this.window * chunkBytesMax) return null;
    const offset = this.next;
    this.next += length;
    return { offset, length };
  }

  onReceived(received: number, now: Millis): void {
    if (received <= this.received) return;
    assert(received <= this.snapshot.bytes, "a follower acknowledged more than the snapshot holds");
    this.received = received;
    this.next = Math.max(this.next, received);
    this.window = Math.min(2 * this.window, this.limits.inflightMax);
    this.progressAt = now;
  }

  /**
   * Checks for a stall on a heartbeat response. Unacknowledged chunks may be lost, so they are resent with a window of
   * one. They may also just be on a slow connection where heartbeats overtake them. To avoid filling it with
   * duplicates, each resend waits twice as many checks as the last, and the next chunk gets twice as many checks as
   * this one took.
   */
  checkStall(): void {
    if (this.received !== this.receivedAtLastCheck) {
      this.receivedAtLastCheck = this.received;
      this.resendThreshold = Math.max(1, 2 * this.stalledChecks);
      this.stalledChecks = 0;
      return;
    }
    if (++this.stalledChecks < this.resendThreshold) return;
    this.resendThreshold *= 2;
    this.next = this.received;
    this.window = 1;
  }

  /** The number of heartbeat responses without progress after which unacknowledged chunks are resent. */
  get resendChecks(): number {
    return this.resendThreshold;
  }

  /** The time since the transfer last made progress. */
  stalledMs(now: Millis): Millis {
    return now - this.progressAt;
  }
}
