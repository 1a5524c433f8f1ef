/** Renews one lease until stopped. If renewals fail, reports the lease as lost before the store can expire it. */
import type { Timers } from "../../lib/deadlines.ts";
import { ProaError } from "../../lib/errors.ts";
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
  /** Why the cluster denied a renewal since the last confirmed one, such as an expired token; empty if it did not. */
  private denial = "";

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
    if (now >= validity.lostAt)
      this.lose(
        `no renewal of its lease was confirmed for ${Math.round(validity.unconfirmedMs(now))} ms${this.denial}`,
      );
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
      const denied = [error.message, ...error.tried].find((text) => error.exit === 8 || text.includes("token"));
      if (denied !== undefined) this.denial = ` (${denied})`;
      if (error.code === "LEASE_NOT_FOUND") this.lose("its lease has ended");
      else if (error.code === "NO_SPACE") this.lose("its space was removed");
      else if (isOtherHistory(error)) this.lose(otherHistoryText, error);
      else if (!this.ended) this.renewAt(timers.now() + validity.ttlMs * retryDelayFraction);
      return;
    }
    if (this.ended) return;
    this.denial = "";
    validity.confirm(sentAt);
    if (!this.check()) return; // the response was delayed while this process was suspended
    this.watchForLoss();
    this.options.onRenewed();
    this.renewAt(validity.renewAt);
  }
}

/** Whether a revocation failed only because the lease does not exist any more. */
export function hasLeaseEnded(error: unknown): boolean {
  return (error instanceof ProaError && error.code === "LEASE_NOT_FOUND") || isOtherHistory(error);
}
