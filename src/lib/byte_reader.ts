/** Reads untrusted bytes in the format of {@link ByteWriter}. Malformed input throws {@link CorruptError}. */
import { CorruptError } from "./errors.ts";

/**
 * Avoids `DataView`. Creating one costs more than reading most messages, and once an offset has been a floating-point
 * number, JavaScriptCore deoptimizes at every read for the life of the process.
 */
export class ByteReader {
  private offset = 0;
  private end: number;

  constructor(private readonly source: Uint8Array) {
    this.end = source.length;
  }

  get position(): number {
    return this.offset;
  }

  get remaining(): number {
    return this.end - this.offset;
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

  /** A reader of the next `length` bytes, whose positions continue those of this one. Cheaper than a view. */
  section(length: number): ByteReader {
    const section = new ByteReader(this.source);
    section.offset = this.advance(length);
    section.end = this.offset;
    return section;
  }

  /** Whether the next bytes equal `expected`. Skips that many bytes either way. */
  skipIf(expected: Uint8Array): boolean {
    const { length } = expected;
    const start = this.advance(length);
    for (let i = 0; i < length; i++) if (this.source[start + i] !== expected[i]) return false;
    return true;
  }

  /** A reader of the remaining bytes, which does not advance this one. */
  peek(): ByteReader {
    return new ByteReader(this.source.subarray(this.offset, this.end));
  }

  /** Reads the remaining bytes, and returns a reader of a copy of them. */
  copy(): ByteReader {
    return new ByteReader(new Uint8Array(this.bytes(this.remaining)));
  }

  /** Skips the next `length` bytes. */
  skip(length: number): void {
    this.advance(length);
  }

  /** Skips `bytes` and returns their start offset. */
  private advance(bytes: number): number {
    const start = this.offset;
    const end = start + bytes;
    if (end > this.end) throw new CorruptError("truncated");
    this.offset = end >>> 0; // keeps the offset an integer for the JIT, even if `bytes` is a float
    return start;
  }
}

/** Reads the u32 at `offset` without a reader. Missing bytes count as 0. */
export function u32At(bytes: Uint8Array, offset: number): number {
  const low = ((bytes[offset + 1] ?? 0) << 16) | ((bytes[offset + 2] ?? 0) << 8) | (bytes[offset + 3] ?? 0);
  const high = bytes[offset] ?? 0;
  // Use separate paths, so that large checksums do not make the JIT treat every length as a float.
  return high < 0x80 ? (high << 24) | low : high * 0x100_0000 + low;
}
