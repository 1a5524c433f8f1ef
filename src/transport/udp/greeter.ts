/**
 * Schedules the hellos to one peer, and selects the hellos to respond to. Responses go to the peer's address, so those
 * to unverified senders are rate-limited. Such senders change neither the state of a connected peer nor the accepted
 * incarnation.
 */
import type { DatagramLimits } from "./limits.ts";
import type { Hello } from "./sections.ts";

/** A hello without our challenge. */
export type Greeting = Pick<Hello, "isQuestion" | "answer" | "offer">;

/**
 * The maximum responses to unverified senders in one batch: enough for a peer to get through while it is being spoofed.
 */
const strangersMax = 32;

export class Greeter {
  private askAt: number;
  private askedAt = -Infinity;
  private sentAt = -Infinity;
  /** The pending response to a verified sender, which has proved that it sees our datagrams. */
  private known: Omit<Greeting, "isQuestion"> | null = null;
  /** A random sample of the challenges that unverified senders have sent since the last response. */
  private strangers: number[] = [];
  private strangersSeen = 0;

  /** The first hello is due at `now`. */
  constructor(
    private readonly limits: Pick<DatagramLimits, "helloMs" | "helloGapMs">,
    private readonly randomNumber: () => number,
    now: number,
  ) {
    this.askAt = now;
  }

  /** When {@link take} next returns a hello. */
  get deadline(): number {
    if (this.known === null && this.strangers.length === 0) return this.askAt;
    return Math.min(this.askAt, this.sentAt + this.limits.helloGapMs);
  }

  /** Schedules a hello, at least `helloMs` after the previous one. */
  ask(now: number): void {
    this.askAt = Math.min(this.askAt, Math.max(now, this.askedAt + this.limits.helloMs));
  }

  /** Schedules an immediate hello, because the peer has been silent. */
  ping(now: number): void {
    this.askAt = now;
  }

  /** The peer has responded. */
  onAnswered(): void {
    this.askAt = Infinity;
  }

  /** Queues a response to a verified sender. */
  answerKnown(challenge: number, offer: number): void {
    this.known = { answer: challenge, offer };
  }

  /** Queues a response to an unverified sender. Under a flood, reservoir sampling selects the senders. */
  answerStranger(challenge: number): void {
    this.strangersSeen++;
    if (this.strangers.length < strangersMax) this.strangers.push(challenge);
    else {
      const place = this.randomNumber() % this.strangersSeen;
      if (place < strangersMax) this.strangers[place] = challenge;
    }
  }

  /** The hellos that are due. `hasMet`: no response of the peer is outstanding. `offer` is for unverified senders. */
  take(now: number, { hasMet, offer }: { readonly hasMet: boolean; readonly offer: number }): Greeting[] {
    if (now < this.deadline) return [];
    const isQuestion = !hasMet || now >= this.askAt;
    const greetings: Greeting[] = [];
    if (this.known !== null) greetings.push({ isQuestion, ...this.known });
    for (const answer of this.strangers) greetings.push({ isQuestion, answer, offer });
    if (greetings.length === 0) greetings.push({ isQuestion, answer: 0, offer });
    this.known = null;
    this.strangers = [];
    this.strangersSeen = 0;
    this.sentAt = now;
    if (isQuestion) this.askedAt = now;
    this.askAt = hasMet ? Infinity : now + this.limits.helloMs;
    return greetings;
  }
}
