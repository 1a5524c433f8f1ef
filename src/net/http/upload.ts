/** Backpressure for a large request: its client sends the rest only once the memory budget has room for the whole. */
import type { Reservation } from "../../lib/memory/mod.ts";

/** A slower client gives its memory back, and waits again with the complete request. Milliseconds. */
const transferMsMax = 250;

/** A request of at most this size never waits. Bytes. */
export const smallUploadBytesMax = 16 * 1024;

export class Upload {
  private heldBytes = 0;
  private cancelTimer: (() => void) | null = null;

  constructor(private readonly memory: Reservation) {}

  /** Resolves when the client may continue; with false at `deadline`, or if the reservation was closed. */
  async begin(bytes: number, deadline = Infinity): Promise<boolean> {
    const { clock } = this.memory.budget.ports;
    if (!(await this.memory.take(bytes, deadline))) return false;
    this.heldBytes = bytes;
    this.cancelTimer = clock.at(clock.now() + transferMsMax, () => {
      this.memory.give(this.heldBytes);
      this.heldBytes = 0;
    });
    return true;
  }

  /** Like {@link begin}, when the request is complete. The reservation then keeps `bytes`. */
  complete(bytes: number, deadline = Infinity): Promise<boolean> {
    this.cancel();
    this.memory.give(this.heldBytes - bytes);
    return bytes <= this.heldBytes ? Promise.resolve(true) : this.memory.take(bytes - this.heldBytes, deadline);
  }

  cancel(): void {
    this.cancelTimer?.();
  }
}
