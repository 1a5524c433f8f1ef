/**
 * Schedules the hellos to one peer, and selects the hellos to respond to. Responses go to the peer's address, so those
 * to unverified senders are rate-limited. Such senders change neither the state of a connected peer nor the accepted
 * incarnation.
 */
import type { DatagramLimits } from "./limits.ts";
import type { Hello } from "./sections.ts";

/** A hello without our challenge. */
export type PendingHello = Pick<Hello, "isQuestion" | "answer" | "offer">;

/**
 * The maximum responses to unverified senders in one batch: enough for a peer to get through while it is being spoofed.
 */
const unverifiedResponsesMax = 32;

export class HelloScheduler {
  private nextRequestAt: number;
  private lastRequestAt = -Infinity;
  private sentAt = -Infinity;
  /** The pending response to a verified sender, which has proved that it sees our datagrams. */
  private verifiedResponse: Omit<PendingHello, "isQuestion"> | null = null;
  /** A random sample of the challenges that unverified senders have sent since the last response. */
  private unverifiedChallenges: number[] = [];
  private unverifiedCount = 0;

  /** The first hello is due at `now`. */
  constructor(
    private readonly limits: Pick<DatagramLimits, "helloMs" | "helloGapMs">,
    private readonly randomNumber: () => number,
    now: number,
  ) {
    this.nextRequestAt = now;
  }

  /** When {@link take} next returns a hello. */
  get deadline(): number {
    if (this.verifiedResponse === null && this.unverifiedChallenges.length === 0) return this.nextRequestAt;
    return Math.min(this.nextRequestAt, this.sentAt + this.limits.helloGapMs);
  }

  /** Schedules a hello, at least `helloMs` after the previous one. */
  scheduleRequest(now: number): void {
    this.nextRequestAt = Math.min(this.nextRequestAt, Math.max(now, this.lastRequestAt + this.limits.helloMs));
  }

  /** Schedules an immediate hello, because the peer has been silent. */
  ping(now: number): void {
    this.nextRequestAt = now;
  }

  /** The peer has responded. */
  onResponse(): void {
    this.nextRequestAt = Infinity;
  }

  /** Queues a response to a verified sender. */
  respondToVerified(challenge: number, offer: number): void {
    this.verifiedResponse = { answer: challenge, offer };
  }

  /** Queues a response to an unverified sender. Under a flood, reservoir sampling selects the senders. */
  respondToUnverified(challenge: number): void {
    this.unverifiedCount++;
    if (this.unverifiedChallenges.length < unverifiedResponsesMax) this.unverifiedChallenges.push(challenge);
    else {
      const slot = this.randomNumber() % this.unverifiedCount;
      if (slot < unverifiedResponsesMax) this.unverifiedChallenges[slot] = challenge;
    }
  }

  /** The hellos that are due. `isEstablished`: no response of the peer is outstanding. `offer` is for unverified senders. */
  take(
    now: number,
    { isEstablished, offer }: { readonly isEstablished: boolean; readonly offer: number },
  ): PendingHello[] {
    if (now < this.deadline) return [];
    const isQuestion = !isEstablished || now >= this.nextRequestAt;
    const hellos: PendingHello[] = [];
    if (this.verifiedResponse !== null) hellos.push({ isQuestion, ...this.verifiedResponse });
    for (const answer of this.unverifiedChallenges) hellos.push({ isQuestion, answer, offer });
    if (hellos.length === 0) hellos.push({ isQuestion, answer: 0, offer });
    this.verifiedResponse = null;
    this.unverifiedChallenges = [];
    this.unverifiedCount = 0;
    this.sentAt = now;
    if (isQuestion) this.lastRequestAt = now;
    this.nextRequestAt = isEstablished ? Infinity : now + this.limits.helloMs;
    return hellos;
  }
}
