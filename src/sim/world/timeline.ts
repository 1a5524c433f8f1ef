/** Virtual time: a queue of opaque events, ordered by time and then by the order in which they were scheduled. */
import { assert } from "../../lib/assert.ts";

/** A scheduled event. */
export class ScheduledEvent {
  /** `run` is null once the event is cancelled. */
  constructor(
    readonly time: number,
    readonly order: number,
    public run: (() => void) | null,
  ) {}

  cancel(): void {
    this.run = null;
  }
}

export class Timeline {
  /** Milliseconds since the run began. */
  now = 0;
  /** The number of events that have run. */
  count = 0;
  /** A binary heap with the next event first. */
  private readonly heap: ScheduledEvent[] = [];
  private scheduledCount = 0;

  /** Schedules `run` for `time`, or for now if that has passed. */
  at(time: number, run: () => void): ScheduledEvent {
    assert(!Number.isNaN(time), "a time must be a number");
    const event = new ScheduledEvent(Math.max(time, this.now), this.scheduledCount++, run);
    this.insert(event);
    return event;
  }

  after(delayMs: number, run: () => void): ScheduledEvent {
    return this.at(this.now + delayMs, run);
  }

  /** Runs the next event, unless it is later than `until`. Returns false if no event ran. */
  step(until: number): boolean {
    for (let next = this.heap[0]; next !== undefined && next.time <= until; next = this.heap[0]) {
      this.removeFirst();
      if (next.run === null) continue;
      this.now = next.time;
      this.count++;
      next.run();
      return true;
    }
    this.now = Math.max(this.now, until);
    return false;
  }

  private insert(event: ScheduledEvent): void {
    const { heap } = this;
    let position = heap.length;
    heap.push(event);
    while (position > 0) {
      const parent = (position - 1) >> 1;
      const parentEvent = heap[parent];
      if (parentEvent === undefined || isBefore(parentEvent, event)) break;
      heap[position] = parentEvent;
      position = parent;
    }
    heap[position] = event;
  }

  private removeFirst(): void {
    const { heap } = this;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let position = 0;
    for (;;) {
      const left = heap[2 * position + 1];
      const right = heap[2 * position + 2];
      const useRight = right !== undefined && left !== undefined && isBefore(right, left);
      const child = useRight ? right : left;
      if (child === undefined || isBefore(last, child)) break;
      heap[position] = child;
      position = 2 * position + (useRight ? 2 : 1);
    }
    heap[position] = last;
  }
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.time < b.time || (a.time === b.time && a.order < b.order);
}
