/** The bytes of many keys, one after the other in one buffer, each after its length. */

import { assert } from "../../lib/assert.ts";
import { release } from "../../lib/release.ts";

/** The length of a key takes so many bytes. */
const lengthBytes = 2;
const capacityMin = 1024;
/** Nothing is wasted below this. Bytes. */
const wasteMin = 64 * 1024;
/** Places are signed 32-bit integers. The memory alarm stops writes before the buffer is this large. */
const capacityMax = 2 ** 31 - 1;

export class KeyBytes {
  private buffer: Uint8Array;
  private view: DataView;
  private used = 0;
  /** How many of those used belong to deleted keys. */
  private wasted = 0;

  /** With room for so many bytes, and more when it is needed. */
  constructor(capacity = 0) {
    this.buffer = new Uint8Array(Math.max(capacity, capacityMin));
    this.view = new DataView(this.buffer.buffer);
  }

  /** Bytes of keys that are there. */
  get needed(): number {
    return this.used - this.wasted;
  }

  /** Bytes used. */
  get held(): number {
    return this.used;
  }

  /** Whether deleted keys take so much room that the other keys should be copied to a new buffer. */
  get isWasteful(): boolean {
    const share = this.used > 0.75 * capacityMax ? 1 / 16 : 1 / 2;
    return this.wasted > wasteMin && this.wasted > share * this.used;
  }

  /** Where all keys lie; elsewhere after {@link add}, and no longer here. */
  get bytes(): Uint8Array {
    return this.buffer;
  }

  /** Writes a key and returns its place. */
  add(key: Uint8Array): number {
    const place = this.used;
    const { length } = key;
    this.reserve(lengthBytes + length);
    const { buffer } = this;
    buffer[place] = length >> 8;
    buffer[place + 1] = length;
    buffer.set(key, place + lengthBytes);
    this.used += lengthBytes + length;
    return place;
  }

  /** Writes the key at `place` of `from`, and returns its place here. */
  copy(from: KeyBytes, place: number): number {
    const copied = this.used;
    const length = lengthBytes + from.lengthAt(place);
    this.reserve(length);
    const { buffer } = this;
    const source = from.buffer;
    for (let at = 0; at < length; at++) buffer[copied + at] = source[place + at] ?? 0; // most are too short for a call
    this.used += length;
    return copied;
  }

  /** Gives back the memory. Nothing can be read here afterwards. */
  release(): void {
    release(this.buffer);
  }

  /** The key at `place` was deleted. Its bytes stay. */
  delete(place: number): void {
    this.wasted += lengthBytes + this.lengthAt(place);
  }

  lengthAt(place: number): number {
    return ((this.buffer[place] ?? 0) << 8) + (this.buffer[place + 1] ?? 0);
  }

  /** Where the first byte of the key at `place` lies. */
  startAt(place: number): number {
    return place + lengthBytes;
  }

  /** The key at `place`, as a view. */
  viewAt(place: number): Uint8Array {
    return this.buffer.subarray(place + lengthBytes, place + lengthBytes + this.lengthAt(place));
  }

  /** Whether the key that lies at `place` is `key` from `start` up to `end`, without `end`. */
  isAt(place: number, key: Uint8Array, start: number, end: number): boolean {
    const { buffer } = this;
    const length = end - start;
    if (this.lengthAt(place) !== length) return false;
    const first = place + lengthBytes;
    for (let at = 0; at < length; at++) if (buffer[first + at] !== key[start + at]) return false;
    return true;
  }

  /** Orders the keys at two places. Neighbouring keys share long prefixes, which are skipped four bytes at a time. */
  compare(first: number, second: number): number {
    const { buffer, view } = this;
    const firstLength = view.getUint16(first);
    const secondLength = view.getUint16(second);
    const end = lengthBytes + Math.min(firstLength, secondLength);
    let at = lengthBytes;
    while (at + 4 <= end && view.getInt32(first + at, true) === view.getInt32(second + at, true)) at += 4;
    for (; at < end; at++) {
      const difference = (buffer[first + at] ?? 0) - (buffer[second + at] ?? 0);
      if (difference !== 0) return difference;
    }
    return firstLength - secondLength;
  }

  private reserve(bytes: number): void {
    const needed = this.used + bytes;
    if (needed <= this.buffer.length) return;
    assert(needed <= capacityMax, "the key names of one space exceed 2 GiB");
    const grown = new Uint8Array(Math.min(capacityMax, Math.max(needed, Math.ceil(this.buffer.length * 1.5))));
    grown.set(this.buffer.subarray(0, this.used));
    release(this.buffer);
    this.buffer = grown;
    this.view = new DataView(grown.buffer);
  }
}
