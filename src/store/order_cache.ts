/**
 * The memory that all stores of a node share for orders by creation. An order is only a shortcut, so the cache may refuse
 * or drop any of them. It never drops an order that is in use for the sake of another: ranges that are read in turn and do
 * not fit together would otherwise be sorted again for every query.
 */
import { mark } from "../lib/simulation.ts";
import type { Millis } from "../raft/mod.ts";

export interface CachedOrder {
  /** The bounds of its range, with one byte for each character. */
  readonly name: string;
  /** The number of keys. */
  readonly size: number;
  /** The revision whose keys the order is still collecting; null once it has them all. */
  readonly unfinishedRevision: number | null;
  /** The store must forget the order. */
  onDropped(): void;
}

/** An order yields to another after the first time without a query, and is dropped after the second. Milliseconds. */
export const unusedOrderMs = { yields: 2000, dropped: 10_000 };

export class OrderCache {
  /** Invariant: at most {@link bytesMax}. */
  bytes = 0;
  /** The least recently used first. */
  private readonly uses = new Map<CachedOrder, { readonly bytes: number; readonly at: Millis }>();

  /** The default size lasts until the node has measured its memory. */
  constructor(
    private readonly now: () => Millis,
    private limitBytes = 8 * 1024 * 1024,
  ) {}

  get bytesMax(): number {
    return this.limitBytes;
  }

  get orders(): Iterable<CachedOrder> {
    return this.uses.keys();
  }

  /** Records a use of `order`, and its current size. Drops it and returns false if there is no room. */
  keep(order: CachedOrder, bytes: number): boolean {
    const at = this.now();
    this.release(order);
    const othersBytesMax = this.limitBytes - bytes;
    if (othersBytesMax >= 0)
      this.dropOldestWhile((usedAt) => this.bytes > othersBytesMax && at - usedAt >= unusedOrderMs.yields);
    if (this.bytes > othersBytesMax) {
      mark("store: no room for the order of a queue");
      order.onDropped();
      return false;
    }
    this.uses.set(order, { bytes, at });
    this.bytes += bytes;
    return true;
  }

  /** Sets the limit, and drops the orders that exceed it or are unused. Call it regularly. */
  trimTo(bytesMax: number): void {
    const now = this.now();
    this.limitBytes = bytesMax;
    this.dropOldestWhile((usedAt) => this.bytes > bytesMax || now - usedAt >= unusedOrderMs.dropped);
  }

  drop(order: CachedOrder): void {
    this.release(order);
    order.onDropped();
  }

  private dropOldestWhile(mustDrop: (usedAt: Millis) => boolean): void {
    for (const [order, { at }] of this.uses) {
      if (!mustDrop(at)) return;
      this.drop(order);
    }
  }

  private release(order: CachedOrder): void {
    this.bytes -= this.uses.get(order)?.bytes ?? 0;
    this.uses.delete(order);
  }
}
