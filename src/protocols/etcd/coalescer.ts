/** Decides how long calls wait for others to go to the store with them: together they cost the cluster hardly more than one alone. */
import type { Clock } from "../../node/mod.ts";

/** The longest wait. Milliseconds. */
const waitMsMax = 4;
/** A shorter one costs more than it brings: a timer and a turn. Milliseconds. */
const waitMsMin = 0.5;
/** Of the callers that were seen lately, so many are company enough: the others may have turned to another node. */
const enough = 0.9;
/** What is left of their number with each request, so that those that are gone are not waited for. */
const memory = 0.8;

/**
 * Most clients send their next call once the last one is answered. So where many were answered together, as many will follow soon, and the
 * first of them waits for the others: for half the time that the store takes at most, and not at all where one client is alone.
 */
export class Company {
  /** Calls that are with the store. */
  private underway = 0;
  /** The most calls that there were at a time, lately. */
  private callers = 0;
  /** How long the store takes. Milliseconds. */
  private storeMs = 0;
  /** Whether those that wait leave at the end of this turn. */
  private isLeaving = false;
  private cancelTimer: (() => void) | null = null;

  /** `leave` sends what waits, if anything does. */
  constructor(
    private readonly clock: Clock,
    private readonly leave: () => void,
  ) {}

  /** One more call has come; `count` wait. */
  arrived(count: number): void {
    if (this.isLeaving) return;
    const { clock } = this;
    const waitMs = Math.min(waitMsMax, this.storeMs / 2);
    if (waitMs >= waitMsMin && count + this.underway < this.callers * enough) {
      this.cancelTimer ??= clock.at(clock.now() + waitMs, this.end);
      return;
    }
    this.isLeaving = true;
    clock.defer(this.end);
  }

  /** `count` calls leave. Returns what is to be called once they are answered. */
  left(count: number): () => void {
    const leftAt = this.clock.now();
    this.cancelTimer?.();
    this.cancelTimer = null;
    this.underway += count;
    this.callers = Math.max(this.callers * memory, this.underway);
    return () => {
      this.underway -= count;
      this.storeMs += (this.clock.now() - leftAt - this.storeMs) / 8;
    };
  }

  private readonly end = (): void => {
    this.isLeaving = false;
    this.leave();
  };
}
