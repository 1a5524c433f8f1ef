/**
 * Congestion control for one peer: the window, pacing and the retransmission timeout. The window shrinks on loss, but
 * never below the size that keeps a cluster working, because this transport is meant for links with 20% loss.
 */
import type { LinkLimits } from "./limits.ts";

/** The factors by which the window shrinks after a loss, and after repeated timeouts. */
const lossDecreaseFactor = 0.85;
const timeoutDecreaseFactor = 0.5;
/** The pacing rate relative to one window per round trip. Above 1, so that pacing does not act as a second window. */
const pacingGain = 1.5;
/** The round-trip estimate before the first measurement. Milliseconds. */
const initialRoundTripMs = 10;
/** The burst that pacing always allows, in datagrams. */
const burstDatagrams = 8;

export class CongestionController {
  /** The congestion window. Bytes. */
  windowBytes: number;
  private isSlowStart = true;
  private roundTripMs = initialRoundTripMs;
  private varianceMs = initialRoundTripMs;
  private isMeasured = false;
  /** The backoff multiplier of the retransmission timeout. Doubles while nothing is acknowledged. */
  private backoffMultiplier = 1;
  /** The pacing budget in bytes. Negative after a datagram has exceeded it. */
  private credit: number;
  private creditAt = 0;

  constructor(
    private readonly limits: Pick<
      LinkLimits,
      "windowBytesMin" | "windowBytesMax" | "resendMinMs" | "resendMaxMs" | "ackDelayMs"
    >,
    private readonly mtu: number,
  ) {
    this.windowBytes = limits.windowBytesMin;
    this.credit = this.burstBytes;
  }

  /** The retransmission timeout. */
  get resendMs(): number {
    const { resendMinMs, resendMaxMs, ackDelayMs } = this.limits;
    const expected = Math.max(resendMinMs, this.roundTripMs + 4 * this.varianceMs + ackDelayMs);
    return Math.min(resendMaxMs, expected * this.backoffMultiplier);
  }

  /** When pacing allows the next datagram. */
  nextSendAt(now: number): number {
    this.refillCredit(now);
    return this.credit > 0 ? now : now + Math.max(1, -this.credit / this.bytesPerMs);
  }

  onSent(bytes: number, now: number): void {
    this.refillCredit(now);
    this.credit -= bytes;
  }

  /** `isFull`: the window was the bottleneck. It grows only in that case. */
  onAcknowledged(bytes: number, isFull: boolean): void {
    this.backoffMultiplier = 1;
    if (!isFull) return;
    const growth = this.isSlowStart ? bytes : (bytes * this.mtu * 2) / this.windowBytes;
    this.windowBytes = Math.min(this.limits.windowBytesMax, this.windowBytes + growth);
  }

  onRoundTrip(sampleMs: number): void {
    if (!this.isMeasured) {
      this.isMeasured = true;
      this.roundTripMs = sampleMs;
      this.varianceMs = sampleMs / 2;
      return;
    }
    this.varianceMs += (Math.abs(sampleMs - this.roundTripMs) - this.varianceMs) / 4;
    this.roundTripMs += (sampleMs - this.roundTripMs) / 8;
  }

  /** A datagram was lost while later ones arrived. Called once for all losses of one flight. */
  onLoss(): void {
    this.shrink(lossDecreaseFactor);
  }

  /** Nothing was acknowledged in time. */
  onTimeout(): void {
    if (this.backoffMultiplier > 1) this.shrink(timeoutDecreaseFactor); // a single tail loss does not indicate congestion
    this.backoffMultiplier *= 2;
  }

  private shrink(factor: number): void {
    this.isSlowStart = false;
    this.windowBytes = Math.max(this.limits.windowBytesMin, this.windowBytes * factor);
  }

  private get burstBytes(): number {
    return burstDatagrams * this.mtu;
  }

  private get bytesPerMs(): number {
    return (pacingGain * this.windowBytes) / Math.max(0.1, this.roundTripMs);
  }

  private refillCredit(now: number): void {
    const creditMax = Math.max(this.burstBytes, 2 * this.bytesPerMs);
    this.credit = Math.min(creditMax, this.credit + (now - this.creditAt) * this.bytesPerMs);
    this.creditAt = now;
  }
}
