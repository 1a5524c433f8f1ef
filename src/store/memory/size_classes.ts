/** Size classes for values. A slab is divided into slots of one size, and tracks which of them are free. */
import { assert } from "../../lib/assert.ts";
import { type Row, noRow } from "./rows.ts";

/**
 * Slot sizes grow by this step up to eight times the step, and then in eight steps per doubling, so that a larger value
 * wastes at most an eighth of its slot. Bytes.
 */
const smallStep = 16;
/** The largest slot. A longer value gets its own slab. Bytes. */
export const slotBytesMax = 16 * 1024;

/** log2 of the size up to which the step is constant. */
const smallBits = 7;
const stepBits = 3;

/** The smallest size class that holds `length` bytes, for lengths from 1 to {@link slotBytesMax}. */
export function classOf(length: number): number {
  if (length <= 1 << smallBits) return (length + smallStep - 1) >> 4;
  const bits = 31 - Math.clz32(length - 1); // log2 of the largest power of two below `length`
  const step = bits - stepBits;
  return ((bits - smallBits) << stepBits) + ((length - 1 - (1 << bits)) >> step) + 1 + (1 << stepBits);
}

/** The slot size of a class. Bytes. */
function slotBytesOf(number: number): number {
  if (number <= 1 << stepBits) return number * smallStep;
  const above = number - 1 - (1 << stepBits);
  const bits = smallBits + (above >> stepBits);
  return (1 << bits) + (((above & 7) + 1) << (bits - stepBits));
}

/** All size classes, indexed by number. */
export function newSizeClasses(): readonly SizeClass[] {
  return Array.from({ length: classOf(slotBytesMax) + 1 }, (_, number) => new SizeClass(slotBytesOf(number)));
}

/** A buffer divided into slots of one size. */
export class Slab {
  readonly slots: number;
  /** The index in the list of slabs with free slots; -1 if not listed. */
  partialIndex = -1;
  /**
   * The row that owns each used slot. Freed slots form a list: each holds the negated number of the slot freed before
   * it.
   */
  private readonly owners: Int32Array;
  private freeListHead = 0;
  private freeCount = 0;
  /** The first slot that was never used. */
  private nextUnused = 0;

  constructor(
    readonly number: number,
    readonly slotBytes: number,
    readonly bytes: Uint8Array<ArrayBuffer>,
  ) {
    this.slots = slotBytes === 0 ? 0 : Math.floor(bytes.length / slotBytes);
    this.owners = new Int32Array(this.slots);
  }

  get used(): number {
    return this.nextUnused - this.freeCount;
  }

  get hasRoom(): boolean {
    return this.freeCount > 0 || this.nextUnused < this.slots;
  }

  /** The row that owns `slot`, or `noRow` if the slot is free. */
  owner(slot: number): Row {
    return Math.max(noRow, this.owners[slot] ?? noRow);
  }

  /** Assigns a free slot to `row` and returns the slot's number. */
  allocate(row: Row): number {
    assert(this.hasRoom, "no free place in this slab");
    const slot = this.freeCount > 0 ? this.freeListHead : this.nextUnused++;
    if (this.freeCount > 0) {
      this.freeCount--;
      this.freeListHead = 0 - (this.owners[slot] ?? 0);
    }
    this.owners[slot] = row;
    return slot;
  }

  free(slot: number): void {
    assert(this.owner(slot) !== noRow, "place freed twice");
    this.owners[slot] = 0 - this.freeListHead;
    this.freeListHead = slot;
    this.freeCount++;
  }
}

/** How many slabs are sampled to find a sparse one. */
const sampleSize = 8;

export class SizeClass {
  /** The slab that receives the next value. */
  open: Slab | null = null;
  /** The number of slots in all slabs, and how many are in use. */
  slotCount = 0;
  used = 0;
  /** The other slabs with free slots. */
  private readonly partial: Slab[] = [];
  private cursor = 0;
  private slabBytes = 0;

  constructor(readonly slotBytes: number) {}

  /** The size of the next slab: twice the previous one, clamped to the limits. Bytes. */
  nextBytes(min: number, max: number): number {
    this.slabBytes = Math.min(max, Math.max(min, 2 * this.slabBytes));
    return this.slabBytes;
  }

  addPartial(slab: Slab): void {
    if (slab.partialIndex >= 0) return;
    slab.partialIndex = this.partial.length;
    this.partial.push(slab);
  }

  removePartial(slab: Slab): void {
    const { partialIndex } = slab;
    if (partialIndex < 0) return;
    const last = this.partial.pop();
    assert(last !== undefined, "listed slab is missing");
    slab.partialIndex = -1;
    if (last === slab) return;
    this.partial[partialIndex] = last;
    last.partialIndex = partialIndex;
  }

  /** Unlists and returns the emptiest of a sample of slabs with free slots. The sample rotates with each call. */
  popSparse(): Slab | null {
    let sparse: Slab | null = null;
    for (let i = 0; i < Math.min(sampleSize, this.partial.length); i++) {
      this.cursor = (this.cursor + 1) % this.partial.length;
      const slab = this.partial[this.cursor] ?? null;
      if (slab !== null && (sparse === null || slab.used < sparse.used)) sparse = slab;
    }
    if (sparse !== null) this.removePartial(sparse);
    return sparse;
  }
}
