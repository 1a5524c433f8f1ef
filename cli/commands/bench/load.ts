/** The connections of a load and their requests in flight. Counts outcomes; loops.ts decides when to send. */
import type { Frame, FrameBuilder } from "./frames.ts";
import { type FrameOutcome, Lane } from "./lane.ts";
import type { BenchPlan, Operation } from "./plan.ts";
import type { Route } from "./route.ts";
import type { Counters, StartTimes } from "./tally.ts";

/** The approximate size limit of a frame in bytes. Nodes reject frames above their message limit. */
const frameBytesMax = 256 * 1024;
/** The maximum number of requests per frame. With more, the first would wait too long for the last. */
const frameRequestsMax = 512;
/** The approximate size of a request without its value, in bytes. */
const requestOverheadBytes = 64;

export class Load {
  readonly lanes: readonly Lane[];
  /** The most requests in one frame. */
  readonly requestsMax: number;
  stopped = false;
  private inFlight = 0;
  private frames = 0;
  private onIdle: (() => void) | null = null;

  constructor(
    readonly plan: BenchPlan,
    private readonly dependencies: {
      readonly route: Route;
      readonly frames: FrameBuilder;
      readonly counters: Counters;
    },
  ) {
    const { connections, inFlight, consistency, valueBytes } = plan;
    this.lanes = Array.from({ length: connections }, (_, number) => {
      const window = Math.floor(inFlight / connections) + (number < inFlight % connections ? 1 : 0);
      return new Lane({ number, window, route: dependencies.route, frames: dependencies.frames, consistency });
    });
    const requestsPerFrame = Math.max(1, Math.floor(frameBytesMax / (valueBytes + requestOverheadBytes)));
    this.requestsMax = Math.min(requestsPerFrame, frameRequestsMax);
  }

  /** The operation of the next frame. A mixed load alternates puts and gets. */
  nextOperation(): Operation {
    const { op } = this.plan;
    if (op !== "mixed") return op;
    return ++this.frames % 2 === 0 ? "get" : "put";
  }

  /** Sends `count` requests of the plan; `done` is called once they have ended, perhaps before this returns. */
  submit(
    lane: Lane,
    requests: { readonly op: Operation; readonly count: number } & StartTimes,
    done: (outcome: FrameOutcome) => void,
  ): void {
    this.send(lane, this.dependencies.frames.frame(requests.op, requests.count), (outcome) => {
      this.dependencies.counters.record(outcome, requests);
      done(outcome);
    });
  }

  /** Puts `count` keys, starting at number `first`, without measuring them. */
  fill(
    lane: Lane,
    { first, count }: { readonly first: number; readonly count: number },
    done: (outcome: FrameOutcome) => void,
  ) {
    this.send(lane, this.dependencies.frames.fill(first, count), done);
  }

  /** Stops sending, and waits until all requests in flight have completed or timed out. */
  async stop(): Promise<void> {
    this.stopped = true;
    if (this.inFlight > 0) await new Promise<void>((resolve) => (this.onIdle = resolve));
    for (const lane of this.lanes) lane.close();
    this.dependencies.route.close();
  }

  private send(lane: Lane, frame: Frame, done: (outcome: FrameOutcome) => void): void {
    this.inFlight += frame.count;
    lane.send(frame, (outcome) => {
      this.inFlight -= frame.count;
      done(outcome);
      if (this.inFlight === 0) this.onIdle?.();
    });
  }
}
