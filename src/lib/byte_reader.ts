/** Reads what {@link ByteWriter} wrote, from unchecked bytes: anything that does not fit is a {@link CorruptError}. */
import { CorruptError } from "./errors.ts";

/**
 * Has no `DataView`: to make one costs more than most messages take to read, and once an offset into one was computed as a
 * floating-point number, JavaScriptCore leaves its compiled code at every read, for the life of the process.
 */
export class ByteReader {
  private offset = 0;

  constructor(private readonly source: Uint8Array) {}

  get position(): number {
    return this.offset;
  }

  get remaining(): number {
    return this.source.length - this.offset;
  }

  u8(): number {
    return this.source[this.advance(1)] ?? 0;
  }

  u16(): number {
    const at = this.advance(2);
    return ((this.source[at] ?? 0) << 8) | (this.source[at + 1] ?? 0);
  }

  u32(): number {
    return u32At(this.source, this.advance(4));
  }

  /** An integer below 2^53; a greater one is corrupt (rule L14). */
  u53(): number {
    const at = this.advance(8);
    const high = u32At(this.source, at);
    const low = u32At(this.source, at + 4);
    if (high === 0) return low;
    if (high >= 0x20_0000) throw new CorruptError("an integer of 2^53 or more");
    return high * 0x1_0000_0000 + low;
  }

  /** A view of the next `length` bytes: no copy, so it lives as long as the source. */
  bytes(length: number): Uint8Array {
    return this.source.subarray(this.advance(length), this.offset);
  }

  /** Whether the next bytes are `expected`; passes over as many. */
  skipIf(expected: Uint8Array): boolean {
    const { length } = expected;
    const start = this.advance(length);
    for (let i = 0; i < length; i++) if (this.source[start + i] !== expected[i]) return false;
    return true;
  }

  /** Passes over the next `length` bytes. */
  skip(length: number): void {
    this.advance(length);
  }

  /** Passes over `bytes`, and returns where they begin. */
  private advance(bytes: number): number {
    const start = this.offset;
    const end = start + bytes;
    if (end > this.source.length) throw new CorruptError("truncated");
    this.offset = end >>> 0; // stays an integer for the compiler, whatever `bytes` was computed as
    return start;
  }
}

/** Four bytes of `bytes` from `offset` on, without a reader. A byte that is not there counts as 0. */
export function u32At(bytes: Uint8Array, offset: number): number {
  const low = ((bytes[offset + 1] ?? 0) << 16) | ((bytes[offset + 2] ?? 0) << 8) | (bytes[offset + 3] ?? 0);
  const high = bytes[offset] ?? 0;
  // Apart, so that checksums do not make floating-point numbers of all lengths.
  return high < 0x80 ? (high << 24) | low : high * 0x100_0000 + low;
}
