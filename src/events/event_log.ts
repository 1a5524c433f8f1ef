/**
 * The latest events of a node, in bounded memory. Per-entry events have their own ring buffer, so that load cannot
 * evict elections. They are also rate-limited, with one summary event per second for the omitted ones.
 */
import { type EventContent, type EventKind, isFlowKind, type NodeEvent } from "./event.ts";
import { RingQueue } from "../lib/ring_queue.ts";

/** The capacity of each ring. On a quiet cluster, the ring of rare events covers weeks. */
const eventsMax = 4096;
/** The limit of per-entry events in one second. Interactive use stays below it. */
const flowPerSecondMax = 200;
/** The lower limit after a second that exceeded the limit, so that sustained load is cheap for listeners. */
const flowUnderLoadMax = 20;

export interface EventLogOptions {
  readonly node: number;
  readonly boot: number;
  readonly space: string;
  /** Milliseconds since 1970. */
  readonly timeOfDay: () => number;
  /** The capacity of each of the two rings. Default: 4,096. */
  readonly max?: number;
}

export interface EventQuery {
  readonly after: number;
  readonly wanted: ReadonlySet<EventKind>;
  readonly max: number;
}

/** The events after a given sequence number, in order. */
export interface EventPage {
  readonly events: readonly NodeEvent[];
  /** The number of the newest event scanned. The next page begins after it. */
  readonly next: number;
  /** Whether some of the requested events have already been evicted. */
  readonly hasGap: boolean;
}

interface Skipped {
  count: number;
  firstIndex: number;
  lastIndex: number;
}

export class EventLog {
  private readonly rare: EventRing;
  private readonly flow: EventRing;
  private readonly listeners = new Set<(event: NodeEvent) => void>();
  private newest = 0;
  /** The current window of the rate limit, in seconds since 1970. */
  private second = 0;
  private flowInSecond = 0;
  private flowMaxInSecond = flowPerSecondMax;
  /** The number of events omitted in this window and the entries that they covered; null if none were omitted. */
  private skipped: Skipped | null = null;
  private commitIndex = 0;

  constructor(private readonly options: EventLogOptions) {
    const { max = eventsMax } = options;
    this.rare = new EventRing({ max, isFlow: false });
    this.flow = new EventRing({ max, isFlow: true });
  }

  get boot(): number {
    return this.options.boot;
  }

  /** The number of the newest event; 0 before the first. */
  get last(): number {
    return this.newest;
  }

  addAll(contents: readonly EventContent[]): void {
    for (const content of contents) this.add(content);
  }

  add(content: EventContent): void {
    if (!isFlowKind(content.kind)) this.keep(this.rare, content, this.options.timeOfDay());
    else this.addFlow(content);
  }

  private addFlow(content: EventContent): void {
    if (content.kind === "committed") this.commitIndex = content.facts.last;
    const time = this.options.timeOfDay();
    this.enter(time, content.term);
    if (this.flowInSecond++ < this.flowMaxInSecond) this.keep(this.flow, content, time);
    else if ("last" in content.facts) this.skip(content.facts);
  }

  private skip({ first, last }: { readonly first: number; readonly last: number }): void {
    this.skipped ??= { count: 0, firstIndex: first, lastIndex: last };
    const { skipped } = this;
    skipped.count++;
    if (first < skipped.firstIndex) skipped.firstIndex = first;
    if (last > skipped.lastIndex) skipped.lastIndex = last;
  }

  /** Emits the summary of omitted events once their window has ended. Must be called periodically. */
  settle(term: number): void {
    if (this.skipped !== null) this.enter(this.options.timeOfDay(), term);
  }

  private enter(time: number, term: number): void {
    const second = Math.floor(time / 1000);
    if (second === this.second) return;
    this.second = second;
    this.flowInSecond = 0;
    const { skipped, commitIndex } = this;
    this.flowMaxInSecond = skipped === null ? flowPerSecondMax : flowUnderLoadMax;
    if (skipped === null) return;
    this.skipped = null;
    this.keep(this.flow, { kind: "flow-skipped", term, facts: { ...skipped, commitIndex } }, time);
  }

  private keep(ring: EventRing, content: EventContent, time: number): void {
    const { node, boot, space } = this.options;
    const event = { number: ++this.newest, time, node, boot, space, ...content };
    ring.push(event);
    for (const listener of [...this.listeners]) listener(event);
  }

  /** At most `max` events of the `wanted` kinds after event `after`, the oldest first. */
  read({ after, wanted, max }: EventQuery): EventPage {
    const rings = [this.rare, this.flow].filter(({ isFlow }) =>
      [...wanted].some((kind) => isFlowKind(kind) === isFlow),
    );
    const hasGap = rings.some(({ lost }) => lost > after);
    const places = rings.map((ring) => ({ ring, at: ring.placeAfter(after) }));
    const events: NodeEvent[] = [];
    while (events.length < max) {
      const next = firstOf(places);
      if (next === null) return { events, next: this.newest, hasGap };
      if (wanted.has(next.kind)) events.push(next);
    }
    return { events, next: events.at(-1)?.number ?? after, hasGap };
  }

  /** The number after which exactly the newest `count` events of the `wanted` kinds follow; 0 where there are fewer. */
  placeBefore(count: number, wanted: ReadonlySet<EventKind>): number {
    const { events } = this.read({ after: 0, wanted, max: Infinity });
    return events.at(-count - 1)?.number ?? 0;
  }

  /** Calls `listener` after each new event. Returns a function that unsubscribes. */
  onEvent(listener: (event: NodeEvent) => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }
}

interface Place {
  readonly ring: EventRing;
  at: number;
}

/** Returns the oldest event among the cursors and advances its cursor; null when all are exhausted. */
function firstOf(places: readonly Place[]): NodeEvent | null {
  let first: { readonly place: Place; readonly event: NodeEvent } | null = null;
  for (const place of places) {
    const event = place.ring.at(place.at);
    if (event !== null && (first === null || event.number < first.event.number)) first = { place, event };
  }
  if (first === null) return null;
  first.place.at++;
  return first.event;
}

/** A ring buffer of events. When it is full, a new event evicts the oldest. */
class EventRing {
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
