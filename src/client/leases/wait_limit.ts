/** The one timeout of a call that sends several requests to start a session, and the error that the call rejects with. */
import { ProaError } from "../../lib/errors.ts";
import { closedError } from "../call_errors.ts";
import type { CallOptions } from "../calls.ts";
import { invalidCall, NotAppliedError, outcomeError, UnknownOutcomeError } from "../outcomes.ts";
import type { LeaseSessions } from "./session.ts";

export class WaitLimit {
  readonly timeoutMs: number;
  readonly deadline: number;
  readonly signal: AbortSignal | undefined;

  constructor(
    { timeoutMs = Infinity, signal }: CallOptions,
    private readonly sessions: Pick<LeaseSessions, "clock" | "closing">,
  ) {
    if (!(timeoutMs > 0)) throw invalidCall(`Cannot wait for ${timeoutMs} ms: the timeout must be positive`);
    this.timeoutMs = timeoutMs;
    this.signal = signal;
    this.deadline = sessions.clock.now() + timeoutMs;
  }

  /** Options for requests during the wait. They time out themselves, so that an unreachable cluster is reported. */
  get call(): CallOptions {
    const remainingMs = this.deadline - this.sessions.clock.now();
    if (remainingMs === Infinity) return { signal: this.signal };
    return { signal: this.signal, timeoutMs: Math.max(1, remainingMs) };
  }

  /** The error for a failed request. A key that was created anyway expires with its lease. */
  reasonFor(error: unknown, action: string): unknown {
    if (this.signal?.aborted === true) return this.signal.reason;
    if (this.sessions.closing.aborted && error instanceof ProaError) return outcomeError(closedError(action));
    if (!(error instanceof UnknownOutcomeError)) return error;
    if (error.cause instanceof ProaError && error.cause.exit === 8) return outcomeError(error.cause); // a retry was denied
    const { message, reason, attempts, tried } = error;
    return new NotAppliedError("NO_QUORUM", message, { reason, attempts, tried, cause: error });
  }
}
