/**
 * The monotonic clock of one machine. It starts at an arbitrary value, runs slightly fast or slow, and may jump
 * forward. It has no date. Due timers are passed to the machine, which may be paused.
 */
import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../store/groups/mod.ts";
import type { ScheduledEvent, Timeline } from "./timeline.ts";

/** Runs the callbacks of a clock. */
export interface ClockOwner {
  timer(callback: () => void): void;
  /** Runs a deferred callback after the pending input, possibly with a short delay. */
  turn(callback: () => void): void;
}

interface Timer {
  readonly deadline: number;
  readonly callback: () => void;
  scheduled: ScheduledEvent | null;
}

export class SimClock implements Clock {
  /** Local time is `localAt` at simulation time `realAt`, and advances `rate` times as fast. */
  private realAt: number;
  private localAt: number;
  private rate = 1;
  private readonly timers = new Set<Timer>();

  constructor(
    private readonly timeline: Timeline,
    private readonly owner: ClockOwner,
    options: { readonly offsetMs: number },
  ) {
    this.realAt = timeline.now;
    this.localAt = options.offsetMs;
  }

  now(): number {
    return this.localAt + (this.timeline.now - this.realAt) * this.rate;
  }

  at(deadline: number, callback: () => void): () => void {
    const timer: Timer = { deadline, callback, scheduled: null };
    this.timers.add(timer);
    this.arm(timer);
    return () => {
      timer.scheduled?.cancel();
      this.timers.delete(timer);
    };
  }

  defer(callback: () => void): void {
    this.owner.turn(callback);
  }

  /** From now on, this clock advances by `rate` seconds per second of simulation time. */
  setRate(rate: number): void {
    assert(rate > 0, "a clock never goes back");
    this.rebase(this.now());
    this.rate = rate;
    this.rearm();
  }

  jump(forwardMs: number): void {
    assert(forwardMs >= 0, "a clock never goes back");
    this.rebase(this.now() + forwardMs);
    this.rearm();
  }

  /** The timers that have neither fired nor been cancelled. */
  get timerCount(): number {
    return this.timers.size;
  }

  /** Cancels all timers, because the node that set them is gone. */
  clear(): void {
    for (const timer of this.timers) timer.scheduled?.cancel();
    this.timers.clear();
  }

  private rebase(localNow: number): void {
    this.realAt = this.timeline.now;
    this.localAt = localNow;
  }

  private rearm(): void {
    for (const timer of this.timers) {
      timer.scheduled?.cancel();
      this.arm(timer);
    }
  }

  private arm(timer: Timer): void {
    const waitMs = Math.max(0, (timer.deadline - this.now()) / this.rate);
    timer.scheduled = this.timeline.after(waitMs, () => {
      // Rounding must not make a timer fire early.
      if (this.now() < timer.deadline) this.rebase(timer.deadline);
      // The timer stays in the set while the machine is paused, so that it can still be cancelled.
      this.owner.timer(() => {
        if (this.timers.delete(timer)) timer.callback();
      });
    });
  }
}
