/** Received bytes that a parser has not consumed yet. The total copying is linear however the input is split. */

const empty: Uint8Array = new Uint8Array(0);

export class InputBuffer {
  /** The unconsumed bytes. Consumed bytes are never overwritten, so views of them stay valid. */
  bytes = empty;
  /** Unused capacity directly after `bytes`. Zero while `bytes` is a view of a caller's chunk. */
  private spareBytes = 0;
  /** Whether `bytes` is in a buffer that this class allocated, and of which it has handed out no part. */
  private isUnshared = false;

  get length(): number {
    return this.bytes.length;
  }

  /**
   * Appends `chunk` and takes ownership of it. `expectedBytes` is the final length, if the sender has declared one.
   * The capacity grows with the bytes that have arrived, so a false declaration reserves no memory.
   */
  push(chunk: Uint8Array, expectedBytes?: number): void {
    const held = this.bytes;
    const length = held.length + chunk.length;
    if (held.length === 0) {
      this.bytes = chunk;
      return;
    }
    if (chunk.length <= this.spareBytes) {
      this.bytes = new Uint8Array(held.buffer, held.byteOffset, length);
      this.spareBytes -= chunk.length;
    } else {
      const capacity = expectedBytes === undefined ? length + held.length : capacityFor(length, expectedBytes);
      this.bytes = new Uint8Array(capacity).subarray(0, length);
      this.bytes.set(held);
      this.spareBytes = capacity - length;
      this.isUnshared = true;
    }
    this.bytes.set(chunk, held.length);
  }

  /** Removes the first `length` bytes and returns a view of them. */
  take(length = this.length): Uint8Array {
    const { bytes } = this;
    this.skip(length);
    return length === bytes.length ? bytes : bytes.subarray(0, length);
  }

  /** Removes all bytes, and returns them as a whole buffer that the caller may free. Copies them only if it must. */
  takeOwned(): Uint8Array {
    const isExact = this.isUnshared && this.spareBytes === 0;
    const bytes = this.take();
    return isExact ? bytes : new Uint8Array(bytes);
  }

  /** Copies the bytes if they are a small part of a large buffer, which they would keep alive while they wait. */
  trim(): void {
    if (this.bytes === empty || (this.length + this.spareBytes) * 2 >= this.bytes.buffer.byteLength) return;
    this.bytes = new Uint8Array(this.bytes);
    this.spareBytes = 0;
  }

  skip(length = this.length): void {
    this.isUnshared = false;
    if (length >= this.bytes.length) {
      this.bytes = empty;
      this.spareBytes = 0;
    } else if (length > 0) this.bytes = this.bytes.subarray(length);
  }
}

/** Capacities are the final length divided by powers of eight, so at most a seventh of it is copied a second time. */
function capacityFor(length: number, expectedBytes: number): number {
  let capacity = Math.max(length, expectedBytes);
  while (capacity >= 8 * length) capacity = Math.ceil(capacity / 8);
  return capacity;
}
