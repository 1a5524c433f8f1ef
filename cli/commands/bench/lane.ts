/** One connection of `proa bench`. Follows the leader, pauses while there is none, and never resends a frame. */
import { RpcConnection } from "../../../src/client/rpc/connection.ts";
import type { RpcOutcome } from "../../../src/client/rpc/connection.ts";
import { systemClock } from "../../../src/runtime/system_clock.ts";
import type { Frame, FrameMaker } from "./frames.ts";
import type { Consistency } from "./plan.ts";
import type { Route } from "./route.ts";

/** The common outcome of the requests of a frame. */
export type FrameEnd = "ok" | "notApplied" | "unknown";

/** How long a request may take before its outcome counts as unknown. Milliseconds. */
const requestMs = 5000;
const connectMs = 1000;
/** The backoff after a rejection, in milliseconds. An immediate retry would add to an overload. */
const pauseMs = 10;

/** A connection and its number of frames in flight. */
interface Way {
  readonly endpoint: string;
  readonly connection: RpcConnection;
  unanswered: number;
}

export class Lane {
  /** Requests in flight. */
  inFlight = 0;
  /** The end of the backoff, on `performance.now()`. */
  pausedUntil = 0;
  private waking = false;
  private current: Way | null = null;

  constructor(
    private readonly options: {
      readonly number: number;
      readonly window: number;
      readonly route: Route;
      readonly frames: FrameMaker;
      readonly consistency: Consistency;
    },
  ) {}

  /** How many more requests may be sent. */
  get room(): number {
    return this.options.window - this.inFlight;
  }

  /** The maximum number of requests in flight. */
  get window(): number {
    return this.options.window;
  }

  /** Calls `resume` when the backoff ends. Calls during one backoff are coalesced. */
  afterPause(resume: () => void): void {
    if (this.waking) return;
    this.waking = true;
    setTimeout(
      () => {
        this.waking = false;
        resume();
      },
      Math.max(1, this.pausedUntil - performance.now()),
    );
  }

  /** Sends `frame`; `done` is called once, perhaps before this returns. */
  send(frame: Frame, done: (end: FrameEnd) => void): void {
    const { op, count, body } = frame;
    const way = this.open();
    this.inFlight += count;
    way.unanswered++;
    way.connection.request(
      {
        kind: op === "put" ? "write" : "read",
        consistency: op === "put" ? "linearizable" : this.options.consistency,
        hops: 0,
        group: 0,
        timeoutMs: requestMs,
        count,
        body,
      },
      (outcome) => {
        this.inFlight -= count;
        way.unanswered--;
        if (way !== this.current && way.unanswered === 0) way.connection.close();
        done(this.endOf(frame, outcome));
      },
    );
  }

  close(): void {
    this.current?.connection.close();
  }

  /**
   * The connection to the current target. An old one is closed only after its requests end, which can take long on a
   * partitioned leader.
   */
  private open(): Way {
    const endpoint = this.options.route.endpointOf(this.options.number);
    if (this.current?.endpoint === endpoint) return this.current;
    if (this.current?.unanswered === 0) this.current.connection.close();
    const { space } = this.options.route;
    const connection = new RpcConnection({ endpoint, timers: systemClock, connectTimeoutMs: connectMs, space });
    this.current = { endpoint, connection, unanswered: 0 };
    return this.current;
  }

  private endOf(frame: Frame, outcome: RpcOutcome): FrameEnd {
    if (outcome.kind === "done") {
      this.options.frames.readAnswers(frame, outcome.response.body);
      return "ok";
    }
    this.pausedUntil = performance.now() + pauseMs;
    this.options.route.onTrouble(outcome);
    const end = endWithoutAnswer(outcome);
    for (const record of frame.recorded) {
      if (end === "unknown") record.lost();
      else record.refused();
    }
    return end;
  }
}

function endWithoutAnswer(outcome: Exclude<RpcOutcome, { kind: "done" }>): FrameEnd {
  switch (outcome.kind) {
    case "notSent":
      return "notApplied";
    case "lost":
      return "unknown";
    case "refused":
      if (outcome.response.status === "invalid") throw outcome.error;
      return outcome.error.applied === "no" ? "notApplied" : "unknown";
  }
}
