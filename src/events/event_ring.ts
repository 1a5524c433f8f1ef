/** A ring buffer of events. When it is full, a new event evicts the oldest. */
import { RingQueue } from "../lib/ring_queue.ts";
import type { NodeEvent } from "./event.ts";

export class EventRing {
  readonly isFlow: boolean;
  /** The number of the newest evicted event; 0 if none was evicted. */
  lost = 0;
  private readonly max: number;
  private readonly events = new RingQueue<NodeEvent>();

  constructor({ max, isFlow }: { readonly max: number; readonly isFlow: boolean }) {
    this.max = max;
    this.isFlow = isFlow;
  }

  push(event: NodeEvent): void {
    if (this.events.length === this.max) this.lost = this.events.shift()?.number ?? 0;
    this.events.push(event);
  }

  /** The event at a position; null at the end. */
  at(place: number): NodeEvent | null {
    return place < this.events.length ? this.events.at(place) : null;
  }

  /** The position of the first event whose number is greater than `number`. */
  placeAfter(number: number): number {
    let low = 0;
    let high = this.events.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.events.at(middle).number <= number) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
