/** Detects when a long-running command should stop: on a signal or at `--timeout`. It stops nothing itself. */
import type { Context } from "../context.ts";
import { exitOfSignal, type StopSignal, StopSignals } from "./stop_signals.ts";
import { sleep } from "../../src/lib/sleep.ts";

export class StopCondition {
  private reached = false;
  private signal: StopSignal | null = null;
  private readonly ended: Promise<null>;

  constructor({ globals, deadline }: Pick<Context, "globals" | "deadline">) {
    const signalled = new StopSignals().first.then((signal) => {
      this.signal = signal;
    });
    const timedOut = globals.timeoutMs === null ? [] : [sleep(Math.max(0, deadline - performance.now()))];
    this.ended = Promise.race([signalled, ...timedOut]).then(() => {
      this.reached = true;
      return null;
    });
  }

  /** Whether the command should stop. */
  isReached(): boolean {
    return this.reached;
  }

  /** Whether a signal requested the stop. */
  get isSignalled(): boolean {
    return this.signal !== null;
  }

  /** The result of `work`, or null if the stop comes first. */
  before<T>(work: Promise<T>): Promise<T | null> {
    return Promise.race([work, this.ended]);
  }

  /** If a signal was received, exits with the status for that signal. */
  exitIfSignalled(): void {
    if (this.signal !== null) process.exit(exitOfSignal[this.signal]);
  }
}
