/**
 * How long the owner of a lease can rely on it, by the owner's monotonic clock. The store counts from when it applies a
 * grant or renewal. The owner counts from when it sent the request, which is earlier. The owner therefore stops before
 * the lease ends, provided that the clock rates differ by less than 10%. Uses no requests or timers.
 */

/** When the next renewal is sent, as a fraction of the time to live, like the two below. */
const renewFraction = 1 / 3;
/** When the lease counts as lost, unless a renewal was confirmed. */
const lostFraction = 7 / 10;
/** When everything that relies on the lease must have stopped. The rest is a margin for clock drift and late processes. */
const expiryFraction = 9 / 10;
/** The longest grace period of an owner whose lease or key was removed. Milliseconds. */
const graceMsMax = 3000;

/** Times are on one monotonic clock, in milliseconds. */
export class LeaseValidity {
  readonly ttlMs: number;
  private confirmedAt: number;
  private graceEndsAt = Infinity;

  /** `sentAt`: when the confirmed grant was sent. */
  constructor({ ttlMs, sentAt }: { readonly ttlMs: number; readonly sentAt: number }) {
    this.ttlMs = ttlMs;
    this.confirmedAt = sentAt;
  }

  /** Records that the renewal sent at `sentAt` was confirmed. Confirmations may arrive in any order. */
  confirm(sentAt: number): void {
    this.confirmedAt = Math.max(this.confirmedAt, sentAt);
  }

  /** Records that the lease or its key was removed. The owner gets at most the usual time from a loss to the expiry. */
  endEarly(now: number): void {
    this.graceEndsAt = now + Math.min(graceMsMax, this.ttlMs * (expiryFraction - lostFraction));
  }

  /** The time since the newest confirmed renewal was sent. */
  unconfirmedMs(now: number): number {
    return now - this.confirmedAt;
  }

  /** When the next renewal should be sent. */
  get renewAt(): number {
    return this.confirmedAt + this.ttlMs * renewFraction;
  }

  /** When the lease counts as lost, unless another renewal is confirmed before. */
  get lostAt(): number {
    return this.confirmedAt + this.ttlMs * lostFraction;
  }

  /** When the store may end the lease: everything that relies on it must have stopped. */
  get expiresAt(): number {
    return Math.min(this.graceEndsAt, this.confirmedAt + this.ttlMs * expiryFraction);
  }
}
