/** Clients that listen to the events of this node: each reads what is kept at its own speed, and is told what it missed. */
import { eventJson, type EventKind, type EventLog, type NodeEvent } from "../../events/mod.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Clock, NodeService } from "../../node/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import { refusalError } from "../errors.ts";
import { groupZero } from "../group.ts";
import type { ServiceLimits } from "../limits.ts";

export interface EventStreamsOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly limits: ServiceLimits;
  /** The group whose events they are; without it that of the space `default`. */
  readonly group?: GroupId;
}

export interface EventWish {
  readonly kinds: ReadonlySet<EventKind>;
  /** The id of the last event that the client has seen; null where it has seen none. */
  readonly seen: EventId | null;
  /** At most so many of those that are kept; null for all. */
  readonly last: number | null;
  /** Whether the stream goes on with what happens from now on. */
  readonly follows: boolean;
  /** Runs before each chunk. The stream ends with the error that it returns. */
  readonly guard?: () => ProaError | null;
}

export interface EventId {
  readonly boot: number;
  readonly number: number;
}

/** How many events leave in one piece. */
const eventsAtOnceMax = 128;

/** Between the beginnings of two pieces, once a client has all: nobody sees more often what changes, and each piece costs both ends. Milliseconds. */
const gatherMs = 100;

/** The interval of keep-alive comments while nothing happens. Milliseconds. */
const quietMs = 3000;

export class EventStreams {
  private readonly streams = new Set<EventStream>();
  /** Why there are no streams any more; null while there are. */
  private ending: ProaError | null = null;

  constructor(private readonly options: EventStreamsOptions) {}

  /** Throws STOPPING or OVERLOADED. */
  open(wish: EventWish): ReadableStream<Uint8Array<ArrayBuffer>> {
    const { node, group = groupZero, clock, limits } = this.options;
    if (this.ending !== null) throw this.ending;
    if (this.streams.size >= limits.eventStreamsMax) {
      throw new ProaError(
        "OVERLOADED",
        `Cannot follow events: this node already serves ${limits.eventStreamsMax} event streams`,
        {
          hint: "try another node",
        },
      );
    }
    const stream = new EventStream(node.eventsOf(group), wish, clock);
    this.streams.add(stream);
    return stream.open(() => this.streams.delete(stream));
  }

  /** Ends all of them with `reason`; by default because the node stops. */
  stop(reason: ProaError = this.stopping()): void {
    this.ending = reason;
    for (const stream of [...this.streams]) stream.end(reason);
  }

  private stopping(): ProaError {
    const { node } = this.options;
    return refusalError("read", { reason: "stopping", leader: node.view(groupZero).leader }, node);
  }
}

class EventStream {
  /** The last event that was looked at for this client. */
  private place: number;
  /** The id that a gap begins after; null while the client has seen nothing, so that it misses nothing. */
  private seen: EventId | null;
  private ending: ProaError | null = null;
  /** When the next piece may leave. */
  private readyAt = 0;
  private wake: () => void = () => undefined;

  constructor(
    private readonly events: EventLog,
    private readonly wish: EventWish,
    private readonly clock: Clock,
  ) {
    const { seen, last, kinds } = wish;
    this.seen = seen;
    const seenHere = seen?.boot === events.boot ? Math.min(seen.number, events.last) : 0;
    this.place = last === null ? seenHere : Math.max(seenHere, events.placeBefore(last, kinds));
  }

  /** Written as the client reads. `onClose` is called when it has ended or gone away. */
  open(onClose: () => void): ReadableStream<Uint8Array<ArrayBuffer>> {
    return new ReadableStream(
      {
        pull: async (controller) => {
          const text = await this.next();
          if (text !== null) {
            controller.enqueue(utf8.encode(text));
            return;
          }
          if (this.ending !== null) controller.enqueue(utf8.encode(errorText(this.ending)));
          onClose();
          controller.close();
        },
        cancel: () => {
          this.wake();
          onClose();
        },
      },
      { highWaterMark: 0 },
    );
  }

  /** The client gets `reason` as the last event. */
  end(reason: ProaError): void {
    this.ending = reason;
    this.wake();
  }

  /** The next piece of the stream; null at its end. */
  private async next(): Promise<string | null> {
    const quietFrom = this.clock.now() + quietMs;
    if (this.wish.follows && this.clock.now() < this.readyAt) await this.pause(this.readyAt, { untilNews: false });
    for (;;) {
      const denial = this.wish.guard?.() ?? null;
      if (denial !== null) {
        this.ending = denial;
        return null;
      }
      const text = this.read();
      if (text !== "") return text;
      if (this.ending !== null || !this.wish.follows) return null;
      if (this.clock.now() >= quietFrom) return ": nothing new\n\n";
      await this.pause(quietFrom, { untilNews: true });
    }
  }

  private read(): string {
    const { boot } = this.events;
    const after = this.place;
    const { events, next, hasGap } = this.events.read({ after, wanted: this.wish.kinds, max: eventsAtOnceMax });
    const isRestarted = this.seen !== null && this.seen.boot !== boot;
    const gap =
      this.seen !== null && (hasGap || isRestarted)
        ? missedText(this.seen, { boot, number: events[0]?.number ?? next })
        : "";
    this.place = next;
    if (events.length > 0 && next === this.events.last) this.readyAt = this.clock.now() + gatherMs;
    if (this.seen !== null || events.length > 0) this.seen = { boot, number: next };
    return gap + events.map(eventText).join("");
  }

  /** Waits until `deadline`, for the end, or also for the next event of this node. */
  private pause(deadline: number, { untilNews }: { readonly untilNews: boolean }): Promise<void> {
    if (this.ending !== null) return Promise.resolve();
    return new Promise((resolve) => {
      const done = (): void => {
        stopListening();
        cancel();
        this.wake = () => undefined;
        resolve();
      };
      const stopListening = untilNews ? this.events.onEvent(done) : () => undefined;
      const cancel = this.clock.at(deadline, done);
      this.wake = done;
    });
  }
}

const utf8 = new TextEncoder();

function eventText(event: NodeEvent): string {
  return `id: ${event.boot}-${event.number}\ndata: ${JSON.stringify(eventJson(event))}\n\n`;
}

/** Says between which events others may be missing: they are no longer kept, or the node was restarted. */
function missedText(after: EventId, before: EventId): string {
  const data = { after: `${after.boot}-${after.number}`, before: `${before.boot}-${before.number}` };
  return `event: missed\ndata: ${JSON.stringify(data)}\n\n`;
}

function errorText(error: ProaError): string {
  return `event: error\ndata: ${JSON.stringify(error)}\n\n`;
}
