/** Backpressure for a large request: its client sends the rest only once the memory budget has room for the whole. */
import { dataBytesOf, type Reservation } from "../../lib/memory/mod.ts";

/**
 * A client that sends less than `bytesPerCheck` on average gives its memory back, and waits again with the complete
 * request. Counting checks instead of time does not blame the client for a busy node.
 */
const transfer = { checkMs: 50, freeChecks: 3, bytesPerCheck: 150 * 1024 };

/** A request of at most this size never waits. Bytes. */
export const smallUploadBytesMax = 16 * 1024;

export class Upload {
  private heldBytes = 0;
  private hasBegun = false;
  private cancelTimer: (() => void) | null = null;

  constructor(
    readonly memory: Reservation,
    private readonly receivedBytes: () => number,
  ) {}

  /** Resolves when the client may continue; with false at `deadline`, or if the reservation was closed. */
  async begin(bytes: number, deadline = Infinity): Promise<boolean> {
    if (!(await this.memory.take(bytes, deadline))) return false;
    this.onBegun(bytes);
    return true;
  }

  /** Like {@link begin}, when the request is complete. The reservation then keeps `bytes`. */
  async complete(bytes: number, deadline = Infinity): Promise<boolean> {
    if (this.tryComplete(bytes)) return true;
    if (this.hasBegun && this.heldBytes === 0) {
      // Work that holds memory goes first. Otherwise late requests would pile up while further ones begin.
      this.heldBytes = dataBytesOf("write", bytes);
      this.memory.add(this.heldBytes);
    }
    if (!(await this.memory.take(bytes - this.heldBytes, deadline))) return false;
    this.heldBytes = bytes;
    return true;
  }

  /** Like {@link begin}, if that needs no wait or has happened before. */
  tryBegin(bytes: number): boolean {
    if (!this.hasBegun && this.memory.tryTake(bytes)) this.onBegun(bytes);
    return this.hasBegun;
  }

  /** Like {@link complete}, if that needs no wait. */
  tryComplete(bytes: number): boolean {
    this.cancel();
    if (bytes < this.heldBytes) this.memory.add(bytes - this.heldBytes);
    if (bytes > this.heldBytes && !this.memory.tryTake(bytes - this.heldBytes)) return false;
    this.heldBytes = bytes;
    return true;
  }

  cancel(): void {
    this.cancelTimer?.();
  }

  private onBegun(bytes: number): void {
    this.hasBegun = true;
    this.heldBytes = bytes;
    this.expect(this.receivedBytes() - (transfer.freeChecks - 1) * transfer.bytesPerCheck);
  }

  private expect(bytesMin: number): void {
    const { clock } = this.memory;
    this.cancelTimer = clock.at(clock.now() + transfer.checkMs, () => {
      if (this.receivedBytes() >= bytesMin) return this.expect(bytesMin + transfer.bytesPerCheck);
      this.memory.add(-this.heldBytes);
      this.heldBytes = 0;
    });
  }
}
