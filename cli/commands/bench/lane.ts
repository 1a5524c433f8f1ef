/** One connection of `proa bench`. Follows the leader, pauses while there is none, and never resends a frame. */
import type { Consistency } from "../../../src/client/operation.ts";
import { RpcConnection, type RpcOutcome } from "../../../src/client/rpc/connection.ts";
import { systemClock } from "../../../src/runtime/system_clock.ts";
import type { Frame, FrameBuilder } from "./frames.ts";
import type { Route } from "./route.ts";

/** The common outcome of the requests of a frame. */
export type FrameOutcome = "ok" | "notApplied" | "unknown";

/** How long a request may take before its outcome counts as unknown. Milliseconds. */
const requestTimeoutMs = 5000;
const connectTimeoutMs = 1000;
/** The backoff after a rejection, in milliseconds. An immediate retry would add to an overload. */
const backoffMs = 10;

/** A connection and its number of frames in flight. */
interface ActiveConnection {
  readonly endpoint: string;
  readonly connection: RpcConnection;
  framesInFlight: number;
}

export class Lane {
  /** Requests in flight. */
  inFlight = 0;
  /** The end of the backoff, on `performance.now()`. */
  pausedUntil = 0;
  private isResumeScheduled = false;
  private current: ActiveConnection | null = null;

  constructor(
    private readonly options: {
      readonly number: number;
      readonly window: number;
      readonly route: Route;
      readonly frames: FrameBuilder;
      readonly consistency: Consistency;
    },
  ) {}

  /** How many more requests may be sent. */
  get freeSlots(): number {
    return this.options.window - this.inFlight;
  }

  /** The maximum number of requests in flight. */
  get window(): number {
    return this.options.window;
  }

  /** Calls `resume` when the backoff ends. Calls during one backoff are coalesced. */
  afterPause(resume: () => void): void {
    if (this.isResumeScheduled) return;
    this.isResumeScheduled = true;
    setTimeout(
      () => {
        this.isResumeScheduled = false;
        resume();
      },
      Math.max(1, this.pausedUntil - performance.now()),
    );
  }

  /** Sends `frame`; `done` is called once, perhaps before this returns. */
  send(frame: Frame, done: (frameOutcome: FrameOutcome) => void): void {
    const { op, count, body } = frame;
    const active = this.open();
    this.inFlight += count;
    active.framesInFlight++;
    active.connection.request(
      {
        kind: op === "put" ? "write" : "read",
        consistency: op === "put" ? "linearizable" : this.options.consistency,
        hops: 0,
        group: 0,
        timeoutMs: requestTimeoutMs,
        count,
        body,
      },
      (outcome) => {
        this.inFlight -= count;
        active.framesInFlight--;
        if (active !== this.current && active.framesInFlight === 0) active.connection.close();
        done(this.handleOutcome(frame, outcome));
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
  private open(): ActiveConnection {
    const endpoint = this.options.route.endpointOf(this.options.number);
    if (this.current?.endpoint === endpoint) return this.current;
    if (this.current?.framesInFlight === 0) this.current.connection.close();
    const { access } = this.options.route;
    const connection = new RpcConnection({ ...access, endpoint, timers: systemClock, connectTimeoutMs });
    this.current = { endpoint, connection, framesInFlight: 0 };
    return this.current;
  }

  private handleOutcome(frame: Frame, outcome: RpcOutcome): FrameOutcome {
    if (outcome.kind === "done") {
      this.options.frames.readResponses(frame, outcome.response.body);
      return "ok";
    }
    this.pausedUntil = performance.now() + backoffMs;
    this.options.route.onFailure(outcome);
    const frameOutcome = outcomeOfFailure(outcome);
    for (const record of frame.recorded) {
      if (frameOutcome === "unknown") record.lost();
      else record.rejected();
    }
    return frameOutcome;
  }
}

function outcomeOfFailure(outcome: Exclude<RpcOutcome, { kind: "done" }>): FrameOutcome {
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
