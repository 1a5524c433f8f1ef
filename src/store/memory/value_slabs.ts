/**
 * Stores the values of all versions in slabs, grouped by size, and reuses freed slots. A buffer per value would cost
 * every put an extra object and fresh memory that the system has to zero.
 */
import { assert } from "../../lib/assert.ts";
import { release } from "../../lib/release.ts";
import { type Row, type RowData, type Rows, noRow } from "./rows.ts";
import { type SizeClass, Slab, classOf, newSizeClasses, slotBytesMax } from "./size_classes.ts";

/** The size of a slab. The first slabs of a size class are smaller. Bytes. */
const slabBytes = 64 * 1024;
const slabBytesMin = 4 * 1024;
/** A slab is shortened if more than this would remain after its last slot. Bytes. */
const unusableBytesMax = 4 * 1024;
/** How many empty slabs are kept for reuse: 1 MiB. */
const spareSlabsMax = 16;
/**
 * The share of a size class's slots that may be free before scattered slots are reused. Below this share, an empty slab
 * is opened, so that consecutive values are adjacent. Copying a value to an isolated slot costs a cache miss.
 */
const freeShareMax = 1 / 8;
/** Above this many free bytes in total, memory matters more and the lower share applies. */
const ampleFreeBytes = 16 * 1024 * 1024;
const scarceShareMax = 1 / 16;
/** How far a size class's free memory may exceed its used memory before slabs are evacuated. Bytes. */
const freeBytesMax = 1024 * 1024;
/** The most slabs evacuated at a time, which keeps the pause short: 4 MiB. */
const emptiedSlabsMax = 64;

/** How much of a value is worth prefetching. The CPU's own prefetcher loads the rest. */
const prefetchedBytesMax = 512;
const cacheLineBytes = 64;

/** The location of a value. */
export type ValuePlace = Pick<RowData, "slab" | "offset" | "length">;

export class ValueSlabs {
  private readonly classes = newSizeClasses();
  /** The slab for empty values. */
  private readonly empty = new Slab(0, 0, new Uint8Array(0));
  /** Indexed by slab number. Unused numbers hold {@link empty}. */
  private readonly slabs: Slab[] = [this.empty];
  private readonly freeNumbers: number[] = [];
  private readonly spare: Uint8Array<ArrayBuffer>[] = [];
  /** The memory of all slabs, including spares. */
  private held = 0;

  /** `rows` is updated when values move. */
  constructor(private readonly rows: Rows) {}

  /** Allocated memory. Bytes. */
  get heldBytes(): number {
    return this.held;
  }

  /** The memory of free slots in slabs that are in use. Bytes. */
  get freeBytes(): number {
    let free = 0;
    for (const { places, used, slotBytes } of this.classes) free += (places - used) * slotBytes;
    return free;
  }

  /** Returns a slab. Its contents are valid until the next put or {@link tidy}. */
  slab(number: number): { readonly bytes: Uint8Array } {
    return this.slabs[number] ?? this.empty;
  }

  /** Prefetches the first bytes of a value. The result only keeps the reads from being optimised away. */
  prefetch(number: number, offset: number, length: number): number {
    const { bytes } = this.slab(number);
    const end = offset + Math.min(length, prefetchedBytesMax);
    let seen = 0;
    for (let at = offset; at < end; at += cacheLineBytes) seen |= bytes[at] ?? 0;
    return seen;
  }

  /** Copies the value of `row` into a slab and stores its location in `place`. */
  put(row: Row, value: Uint8Array, place: ValuePlace): void {
    const { length } = value;
    place.length = length;
    place.offset = 0;
    if (length === 0) place.slab = this.empty.number;
    else if (length > slotBytesMax) this.putLarge(value, place);
    else {
      const size = this.classes[classOf(length)];
      assert(size !== undefined, "no size class for this length");
      const slab = this.slabWithRoom(size);
      place.slab = slab.number;
      place.offset = slab.take(row) * size.slotBytes;
      size.used++;
      slab.bytes.set(value, place.offset);
    }
  }

  /** Frees a value's slot for reuse. */
  release({ slab: number, offset, length }: Readonly<ValuePlace>): void {
    const slab = this.slabs[number];
    assert(slab !== undefined && (length === 0 || slab !== this.empty), "value released twice");
    if (length > slotBytesMax) this.giveBack(slab);
    else if (length > 0) this.leave(slab, offset);
  }

  /** Defragments the size classes in which most slots are free. */
  tidy(): void {
    let left = emptiedSlabsMax;
    for (const size of this.classes) {
      const placesMax = freeBytesMax / size.slotBytes;
      while (left > 0 && size.places - 2 * size.used > placesMax && this.emptyOne(size)) left--;
    }
  }

  private putLarge(value: Uint8Array, place: ValuePlace): void {
    const slab = this.newSlab(value.length, new Uint8Array(value.length));
    slab.bytes.set(value);
    place.slab = slab.number;
  }

  /** The slab into which the next value of `size` goes. */
  private slabWithRoom(size: SizeClass): Slab {
    if (size.open?.hasRoom === true) return size.open;
    const shareMax = this.freeBytes <= ampleFreeBytes ? freeShareMax : scarceShareMax;
    const isFull = size.places - size.used <= size.places * shareMax;
    size.open = (isFull ? null : size.popSparse()) ?? this.openSlab(size);
    return size.open;
  }

  private openSlab(size: SizeClass): Slab {
    const { slotBytes } = size;
    const wanted = Math.max(slotBytes, size.nextBytes(slabBytesMin, slabBytes));
    const unusable = wanted % slotBytes;
    const bytes = unusable > unusableBytesMax ? wanted - unusable : wanted;
    const spare = bytes === slabBytes ? this.spare.pop() : undefined;
    if (spare !== undefined) this.held -= slabBytes; // newSlab counts it again
    const slab = this.newSlab(slotBytes, spare ?? new Uint8Array(bytes));
    size.places += slab.slots;
    return slab;
  }

  private newSlab(slotBytes: number, memory: Uint8Array<ArrayBuffer>): Slab {
    const slab = new Slab(this.freeNumbers.pop() ?? this.slabs.length, slotBytes, memory);
    this.slabs[slab.number] = slab;
    this.held += memory.length;
    return slab;
  }

  /** Frees the slot at `offset`, and the slab too if it is now empty and not open. */
  private leave(slab: Slab, offset: number): void {
    const size = this.classes[classOf(slab.slotBytes)];
    assert(size !== undefined, "no size class for this slab");
    slab.leave((offset / slab.slotBytes) | 0);
    size.used--;
    if (slab === size.open) return;
    if (slab.used > 0) size.addPartial(slab);
    else this.close(size, slab);
  }

  private close(size: SizeClass, slab: Slab): void {
    size.removePartial(slab);
    size.places -= slab.slots;
    this.giveBack(slab);
    if (slab.bytes.length !== slabBytes || this.spare.length >= spareSlabsMax) return release(slab.bytes);
    this.spare.push(slab.bytes);
    this.held += slabBytes;
  }

  private giveBack(slab: Slab): void {
    this.slabs[slab.number] = this.empty;
    this.freeNumbers.push(slab.number);
    this.held -= slab.bytes.length;
  }

  /** Evacuates a sparse slab. Returns false if there is none. */
  private emptyOne(size: SizeClass): boolean {
    const slab = size.popSparse();
    if (slab === null) return false;
    for (let slot = 0; slot < slab.slots; slot++) {
      const row = slab.owner(slot);
      if (row === noRow) continue;
      const target = this.slabWithRoom(size);
      const offset = target.take(row) * size.slotBytes;
      target.bytes.set(slab.bytes.subarray(slot * size.slotBytes, (slot + 1) * size.slotBytes), offset);
      this.rows.setPlace(row, { slab: target.number, offset });
    }
    this.close(size, slab);
    return true;
  }
}
