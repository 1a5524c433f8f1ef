/** Shares the event loop between connections, so that a flood of small requests delays no timer and no other client. */
import { RingQueue } from "../../lib/ring_queue.ts";
import type { ClientConnection } from "./client_connection.ts";
import { catchInternalErrors } from "./failure_boundary.ts";
import { eventLoop } from "../../lib/event_loop.ts";

/** After this much of an event-loop turn, each connection may work only for {@link connectionMsMin}. */
const turnMsMax = 10;
const connectionMsMin = 0.5;
/** Timing a turn costs a callback, so the timing starts only with every eighth piece of work. */
const untimedCallsMax = 8;

/** The turn that is being timed; null if there is none. */
let turn: { readonly startedAt: number } | null = null;
let untimedCalls = 0;

const slices = new WeakMap<ClientConnection, TimeSlice>();

/** The time of one connection in the current turn, which all of its streams share. */
export class TimeSlice {
  private turn: typeof turn = null;
  private startedAt = 0;
  private readonly deferred = new RingQueue<() => void>();
  private isScheduled = false;

  static of(client: ClientConnection): TimeSlice {
    let slice = slices.get(client);
    if (slice === undefined) slices.set(client, (slice = new TimeSlice()));
    return slice;
  }

  /** Whether further work must be deferred. Call it between pieces of work. The first call in a turn returns false. */
  isSpent(): boolean {
    if (turn === null && ++untimedCalls < untimedCallsMax) return false;
    const current = timeTurn();
    const now = eventLoop.now();
    if (this.turn !== current) {
      this.turn = current;
      this.startedAt = now;
    }
    return now - current.startedAt > turnMsMax && now - this.startedAt > connectionMsMin;
  }

  /** Runs `work` in a later turn, after the work that was deferred before. */
  defer(work: () => void): void {
    this.deferred.push(work);
    this.schedule();
  }

  /** Resolves in a later turn. */
  next(): Promise<void> {
    return new Promise((resolve) => this.defer(resolve));
  }

  private schedule(): void {
    if (this.isScheduled || this.deferred.length === 0) return;
    this.isScheduled = true;
    eventLoop.defer(() => {
      timeTurn();
      for (let left = this.deferred.length; left > 0 && !this.isSpent(); left--) run(this.deferred.shift());
      this.isScheduled = false;
      this.schedule();
    });
  }
}

const run = catchInternalErrors((work: (() => void) | undefined) => work?.());

function timeTurn(): NonNullable<typeof turn> {
  if (turn !== null) return turn;
  untimedCalls = 0;
  eventLoop.defer(() => (turn = null));
  return (turn = { startedAt: eventLoop.now() });
}
