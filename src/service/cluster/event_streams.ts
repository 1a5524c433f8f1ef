/**
 * Streams this node's events to clients. Each client reads the retained events at its own pace and is notified of gaps.
 */
import { eventJson, type EventKind, type EventLog, type NodeEvent } from "../../events/mod.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Clock, NodeService } from "../../store/groups/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import { refusalError } from "../errors.ts";
import { groupZero } from "../group.ts";
import type { ServiceLimits } from "../limits.ts";

export interface EventStreamsOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly limits: ServiceLimits;
  /** The group whose events are streamed. Defaults to that of `default`. */
  readonly group?: GroupId;
}

export interface EventWish {
  readonly kinds: ReadonlySet<EventKind>;
  /** The id of the last event that the client has seen; null where it has seen none. */
  readonly seen: EventId | null;
  /** The maximum number of retained events to send; null for all. */
  readonly last: number | null;
  /** Whether the stream continues with new events. */
  readonly follows: boolean;
  /** Runs before each chunk. The stream ends with the error that it returns. */
  readonly guard?: () => ProaError | null;
}

export interface EventId {
  readonly boot: number;
  readonly number: number;
}

/** The maximum number of events per chunk. */
const eventsAtOnceMax = 128;

/**
 * The minimum interval between chunks once a client has caught up. Faster updates are imperceptible, and each chunk
 * costs both sides CPU time. Milliseconds.
 */
const gatherMs = 100;

/** The interval of keep-alive comments while nothing happens. Milliseconds. */
const quietMs = 3000;

export class EventStreams {
  private readonly streams = new Set<EventStream>();
  /** The reason why streaming has stopped; null while streams are accepted. */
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

  /** Ends all streams with `reason`. The default reason is that the node is stopping. */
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
  /** The last event that was examined for this client. */
  private place: number;
  /** The id after which a gap would begin. Null until the client has seen an event; no gap is reported before that. */
  private seen: EventId | null;
  private ending: ProaError | null = null;
  /** The earliest time for the next chunk. */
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

  /** Produces data as the client reads. Calls `onClose` when the stream ends or the client disconnects. */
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

  /** The next chunk; null at the end of the stream. */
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

  /** Waits until `deadline` or the end of the stream. With `untilNews`, a new event also ends the wait. */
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

/** Reports a gap between two events: the events in it are no longer retained, or the node has restarted. */
function missedText(after: EventId, before: EventId): string {
  const data = { after: `${after.boot}-${after.number}`, before: `${before.boot}-${before.number}` };
  return `event: missed\ndata: ${JSON.stringify(data)}\n\n`;
}

function errorText(error: ProaError): string {
  return `event: error\ndata: ${JSON.stringify(error)}\n\n`;
}
