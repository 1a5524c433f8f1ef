/**
 * Streams this node's events to clients. Each client reads the retained events at its own pace and is notified of gaps.
 */
import { eventJson, type EventKind, type EventLog, type NodeEvent } from "../../events/mod.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Clock, NodeService } from "../../store/groups/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import { rejectionError } from "../errors.ts";
import { groupZero } from "../group.ts";
import type { ServiceLimits } from "../limits.ts";
import { sliceWeightMax, spend } from "../slices.ts";

export interface EventStreamsOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly limits: ServiceLimits;
  /** The group whose events are streamed. Defaults to that of `default`. */
  readonly group?: GroupId;
}

export interface EventSubscription {
  readonly kinds: ReadonlySet<EventKind>;
  /** The id of the last event that the client has seen; null where it has seen none. */
  readonly lastSeen: EventId | null;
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
const eventsPerChunkMax = 128;

/**
 * The minimum interval between chunks once a client has caught up. Faster updates are imperceptible, and each chunk
 * costs both sides CPU time. Milliseconds.
 */
const batchDelayMs = 100;

/** The interval of keep-alive comments while nothing happens. Milliseconds. */
const keepAliveMs = 3000;

export class EventStreams {
  private readonly streams = new Set<EventStream>();
  /** The reason why streaming has stopped; null while streams are accepted. */
  private stopReason: ProaError | null = null;

  constructor(private readonly options: EventStreamsOptions) {}

  /** Throws STOPPING or OVERLOADED. */
  open(subscription: EventSubscription): ReadableStream<Uint8Array<ArrayBuffer>> {
    const { node, group = groupZero, clock, limits } = this.options;
    if (this.stopReason !== null) throw this.stopReason;
    if (this.streams.size >= limits.eventStreamsMax) {
      throw new ProaError(
        "OVERLOADED",
        `Cannot follow events: this node already serves ${limits.eventStreamsMax} event streams`,
        {
          hint: "try another node",
        },
      );
    }
    const stream = new EventStream(node.eventsOf(group), subscription, clock);
    this.streams.add(stream);
    return stream.open(() => this.streams.delete(stream));
  }

  /** Ends all streams with `reason`. The default reason is that the node is stopping. */
  stop(reason: ProaError = this.stopping()): void {
    this.stopReason = reason;
    for (const stream of [...this.streams]) stream.end(reason);
  }

  private stopping(): ProaError {
    const { node } = this.options;
    return rejectionError("read", { reason: "stopping", leader: node.view(groupZero).leader }, node);
  }
}

class EventStream {
  /** The last event that was examined for this client. */
  private position: number;
  /** The id after which a gap would begin. Null until the client has seen an event; no gap is reported before that. */
  private lastSeen: EventId | null;
  private stopReason: ProaError | null = null;
  /** The earliest time for the next chunk. */
  private readyAt = 0;
  private wake: () => void = () => undefined;

  constructor(
    private readonly events: EventLog,
    private readonly subscription: EventSubscription,
    private readonly clock: Clock,
  ) {
    const { lastSeen, last, kinds } = subscription;
    this.lastSeen = lastSeen;
    const resumeAfter = lastSeen?.boot === events.boot ? Math.min(lastSeen.number, events.last) : 0;
    this.position = last === null ? resumeAfter : Math.max(resumeAfter, events.numberBeforeLast(last, kinds));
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
          if (this.stopReason !== null) controller.enqueue(utf8.encode(errorText(this.stopReason)));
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
    this.stopReason = reason;
    this.wake();
  }

  /** The next chunk; null at the end of the stream. */
  private async next(): Promise<string | null> {
    const idleSince = this.clock.now() + keepAliveMs;
    if (this.subscription.follows && this.clock.now() < this.readyAt)
      await this.pause(this.readyAt, { untilEvent: false });
    if (this.events.last - this.position > eventsPerChunkMax) await spend(sliceWeightMax); // a backlog is bulk work
    for (;;) {
      const denial = this.subscription.guard?.() ?? null;
      if (denial !== null) {
        this.stopReason = denial;
        return null;
      }
      const text = this.read();
      if (text !== "") return text;
      if (this.stopReason !== null || !this.subscription.follows) return null;
      if (this.clock.now() >= idleSince) return ": nothing new\n\n";
      await this.pause(idleSince, { untilEvent: true });
    }
  }

  private read(): string {
    const { boot } = this.events;
    const after = this.position;
    const { events, next, hasGap } = this.events.read({
      after,
      wanted: this.subscription.kinds,
      max: eventsPerChunkMax,
    });
    const isRestarted = this.lastSeen !== null && this.lastSeen.boot !== boot;
    const gap =
      this.lastSeen !== null && (hasGap || isRestarted)
        ? missedText(this.lastSeen, { boot, number: events[0]?.number ?? next })
        : "";
    this.position = next;
    if (events.length > 0 && next === this.events.last) this.readyAt = this.clock.now() + batchDelayMs;
    if (this.lastSeen !== null || events.length > 0) this.lastSeen = { boot, number: next };
    return gap + events.map(eventText).join("");
  }

  /** Waits until `deadline` or the end of the stream. With `untilEvent`, a new event also ends the wait. */
  private pause(deadline: number, { untilEvent }: { readonly untilEvent: boolean }): Promise<void> {
    if (this.stopReason !== null) return Promise.resolve();
    return new Promise((resolve) => {
      const done = (): void => {
        stopListening();
        cancel();
        this.wake = () => undefined;
        resolve();
      };
      const stopListening = untilEvent ? this.events.onEvent(done) : () => undefined;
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
