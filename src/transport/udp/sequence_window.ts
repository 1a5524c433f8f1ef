/** A fixed-size sliding window that records which of the latest few thousand sequence numbers have arrived. */
import { assert } from "../../lib/assert.ts";

/** How far below the highest number one may be and still count as new. */
const windowSize = 4096;

export class SequenceWindow {
  private readonly bits = new Uint32Array(windowSize / 32);
  /** The highest number received; 0 before the first. */
  highest = 0;

  /** Records `number`, which must be positive. Returns false if it is a duplicate, or too old to rule that out. */
  add(number: number): boolean {
    assert(number > 0, "numbers begin at 1");
    if (number > this.highest) {
      this.forget(this.highest + 1, number);
      this.highest = number;
    } else if (this.isDuplicateOrStale(number)) {
      return false;
    }
    const slot = number % windowSize;
    this.bits[slot >>> 5] = (this.bits[slot >>> 5] ?? 0) | (1 << (slot & 31));
    return true;
  }

  /** Whether {@link add} would reject `number`. */
  isDuplicateOrStale(number: number): boolean {
    return number <= this.highest && (this.highest - number >= windowSize || this.bit(number));
  }

  has(number: number): boolean {
    return number > 0 && number <= this.highest && this.highest - number < windowSize && this.bit(number);
  }

  /**
   * How many consecutive numbers directly below `number` have arrived, up to `countMax`. `countMax` must be below the window
   * size.
   */
  runBelow(number: number, countMax: number): number {
    let run = 0;
    while (run < countMax) {
      const slot = (number - 1 - run) % windowSize;
      if (slot < 0) break; // below the first
      const inWord = (slot & 31) + 1; // this slot and the lower slots of its word
      const word = (this.bits[slot >>> 5] ?? 0) << (32 - inWord);
      const set = Math.clz32(~word); // consecutive set bits, from this slot down
      run += set;
      if (set < inWord) break;
    }
    return Math.min(run, countMax);
  }

  private bit(number: number): boolean {
    const slot = number % windowSize;
    return ((this.bits[slot >>> 5] ?? 0) & (1 << (slot & 31))) !== 0;
  }

  /** Clears the slots of the numbers from `from` to `to`, which older ones have used. */
  private forget(from: number, to: number): void {
    if (to - from >= windowSize) {
      this.bits.fill(0);
      return;
    }
    for (let number = from; number <= to; number++) {
      const slot = number % windowSize;
      this.bits[slot >>> 5] = (this.bits[slot >>> 5] ?? 0) & ~(1 << (slot & 31));
    }
  }
}
