/** Renews one lease until stopped. If renewals fail, reports the lease as lost before the store can expire it. */
import type { Timers } from "../../lib/deadlines.ts";
import { attemptText, ProaError } from "../../lib/errors.ts";
import type { LeaseValidity } from "./validity.ts";
import { isOtherHistory, otherHistoryText } from "../history_pin.ts";
import { mark } from "../../lib/simulation.ts";

export interface KeepAliveOptions {
  readonly validity: LeaseValidity;
  readonly timers: Timers;
  /**
   * Renews the lease within `timeoutMs`. Rejects with LEASE_NOT_FOUND if the lease has ended, and with NO_SPACE if its
   * space was removed.
   */
  renew(timeoutMs: number): Promise<unknown>;
  /** Called after each confirmed renewal. */
  onRenewed(): void;
  /** Called at most once, as the last callback. `reason` is worded to follow a colon. */
  onLost(reason: string, cause?: ProaError): void;
}

/** The pause after a failed renewal, as a fraction of the TTL. */
const retryDelayFraction = 1 / 20;

export class KeepAlive {
  private readonly options: KeepAliveOptions;
  private cancelRenewal: (() => void) | null = null;
  private cancelLoss: (() => void) | null = null;
  private ended = false;
  /** Why the cluster denied a renewal since the last confirmed one, such as an expired token. */
  private denial: { readonly text: string; readonly error: ProaError } | null = null;

  /** Starts renewing a lease that has already been granted. */
  constructor(options: KeepAliveOptions) {
    this.options = options;
    this.watchForLoss();
    this.renewAt(options.validity.renewAt);
  }

  /** Ends the renewals; no callback follows. */
  stop(): void {
    this.ended = true;
    this.cancelRenewal?.();
    this.cancelLoss?.();
  }

  /** Whether the lease is still valid. If not, reports it as lost: timers fire late in a suspended process. */
  check(): boolean {
    const { timers, validity } = this.options;
    const now = timers.now();
    if (now >= validity.lostAt) {
      const denial = this.denial === null ? "" : ` (${this.denial.text})`;
      const unconfirmedMs = Math.round(validity.unconfirmedMs(now));
      this.lose(`no renewal of its lease was confirmed for ${unconfirmedMs} ms${denial}`, this.denial?.error);
    }
    return !this.ended;
  }

  /** Reports the lease as lost, unless it was stopped before. */
  lose(reason: string, cause?: ProaError): void {
    if (this.ended) return;
    this.stop();
    mark("client: lease lost");
    this.options.onLost(reason, cause);
  }

  private renewAt(time: number): void {
    this.cancelRenewal = this.options.timers.at(time, () => {
      void this.renew();
    });
  }

  private watchForLoss(): void {
    const { timers, validity } = this.options;
    this.cancelLoss?.();
    this.cancelLoss = timers.at(validity.lostAt, () => {
      this.check();
    });
  }

  private async renew(): Promise<void> {
    const { timers, validity } = this.options;
    const sentAt = timers.now();
    const timeoutMs = validity.lostAt - sentAt;
    if (timeoutMs <= 0) return; // the other timer reports the loss
    try {
      await this.options.renew(timeoutMs);
    } catch (error) {
      if (!(error instanceof ProaError)) throw error;
      const text = denialIn(error);
      if (text !== undefined) this.denial = { text, error };
      if (error.code === "LEASE_NOT_FOUND") this.lose("its lease has ended");
      else if (error.code === "NO_SPACE") this.lose("its space was removed");
      else if (isOtherHistory(error)) this.lose(otherHistoryText, error);
      else if (!this.ended) this.renewAt(timers.now() + validity.ttlMs * retryDelayFraction);
      return;
    }
    if (this.ended) return;
    this.denial = null;
    validity.confirm(sentAt);
    if (!this.check()) return; // the response was delayed while this process was suspended
    this.watchForLoss();
    this.options.onRenewed();
    this.renewAt(validity.renewAt);
  }
}

/** Describes the refused certificate or the rejected credential behind a failed renewal, if there is one. */
function denialIn(error: ProaError): string | undefined {
  const denial = [error, error.cause].find(
    (each) => each instanceof ProaError && (each.exit === 8 || each.reason === "token_unconfirmed"),
  );
  if (denial instanceof ProaError) return denial.message;
  return error.attempts.filter(({ cause }) => cause === "denied" || cause === "certificate").map(attemptText)[0];
}

/** The error for the arguments of `onLost`, with the facts of the failed renewal. */
export function lossError(
  code: "LEASE_LOST" | "LOCK_LOST",
  action: string,
  problem: string,
  cause?: ProaError,
): ProaError {
  const { reason, attempts = [], hint } = cause?.detail ?? {};
  const isDenied = cause?.exit === 8;
  return new ProaError(
    code,
    { action, problem },
    { applied: "unknown", reason, attempts, tried: [], cause, ...(isDenied && { hint }) },
  );
}

/** Whether a revocation failed only because the lease does not exist any more. */
export function hasLeaseEnded(error: unknown): boolean {
  return (error instanceof ProaError && error.code === "LEASE_NOT_FOUND") || isOtherHistory(error);
}
