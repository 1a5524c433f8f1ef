/** The timeout of a call that waits for a lock, and the error that the call rejects with. */
import type { CallOptions } from "../calls.ts";
import { invalidCall, NotAppliedError, UnknownOutcomeError } from "../outcomes.ts";
import type { ClientClock } from "../rpc/router.ts";

export class WaitLimit {
  /** Aborted when the wait times out or the caller aborts it. */
  readonly signal: AbortSignal;
  private readonly clock: ClientClock;
  private readonly deadline: number;
  private readonly callerSignal: AbortSignal | undefined;
  private readonly timeout = new AbortController();
  private readonly cancelTimer: () => void;

  constructor(
    { timeoutMs = Infinity, signal }: CallOptions,
    { clock, name }: { readonly clock: ClientClock; readonly name: string },
  ) {
    if (!(timeoutMs > 0)) throw invalidCall(`Cannot wait for ${timeoutMs} ms: the timeout must be positive`);
    this.clock = clock;
    this.callerSignal = signal;
    this.deadline = clock.now() + timeoutMs;
    this.signal = AbortSignal.any(signal === undefined ? [this.timeout.signal] : [this.timeout.signal, signal]);
    this.cancelTimer =
      timeoutMs === Infinity
        ? () => undefined
        : clock.at(this.deadline, () => this.timeout.abort(lockTimeoutError(name, timeoutMs)));
  }

  /** Options for requests during the wait. They time out themselves, so that an unreachable cluster is reported. */
  get call(): CallOptions {
    const remainingMs = this.deadline - this.clock.now();
    if (remainingMs === Infinity) return { signal: this.callerSignal };
    return { signal: this.callerSignal, timeoutMs: Math.max(1, remainingMs) };
  }

  /** The error for a failure to join the queue. An entry that was created anyway expires with its lease. */
  reasonFor(error: unknown): unknown {
    if (this.callerSignal?.aborted === true) return this.callerSignal.reason;
    if (!(error instanceof UnknownOutcomeError)) return error;
    const { message, reason, attempts, tried } = error;
    return new NotAppliedError("NO_QUORUM", message, { reason, attempts, tried, cause: error });
  }

  /** Whether the timeout has ended the wait. */
  get hasTimedOut(): boolean {
    return this.timeout.signal.aborted && this.signal.reason === this.timeout.signal.reason;
  }

  end(): void {
    this.cancelTimer();
  }
}

function lockTimeoutError(name: string, timeoutMs: number): NotAppliedError {
  return new NotAppliedError("WAIT_TIMEOUT", `Cannot lock ${name}: it was still held after ${timeoutMs} ms`);
}
