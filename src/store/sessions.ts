/**
 * Stores the responses to requests with an id, so that a retry gets the same response and is not applied again (rule
 * C1). Responses are evicted in arrival order, by count and size alone, so that all nodes evict the same ones. A
 * request that may have been evicted is rejected. This includes any unknown session that began no later than an evicted
 * session.
 */
import { crc32 } from "../lib/checksum.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import { haveDifferentOwners, keyBytes, type Once, readStoredResponse, type RequestId } from "../wire/mod.ts";
import { hashOfNumbers, StateHash } from "./state_hash.ts";

export type Remembered =
  | { readonly kind: "answered"; readonly answer: Uint8Array }
  /** The request was never applied and may be applied now. */
  | { readonly kind: "new" }
  /** The request may have been applied, and its response was evicted. */
  | { readonly kind: "expired" };

export interface SessionLimits {
  /** How many responses are kept. */
  readonly answersMax: number;
  /** How much memory they may take. Bytes. */
  readonly bytesMax: number;
}

interface Session {
  readonly name: string;
  readonly checksum: number;
  readonly born: number;
  /** A request up to this sequence number is expired unless its response is still stored. */
  forgotten: number;
  readonly answers: Map<number, Uint8Array>;
}

/** A response in the eviction queue. */
interface Saved {
  readonly session: Session;
  readonly seq: number;
  readonly answer: Uint8Array;
}

/** A response as stored in an image. */
export interface SessionItem extends RequestId {
  readonly forgotten: number;
  readonly answer: Uint8Array;
}

/** The memory overhead of a stored response. */
const answerOverheadBytes = 200;

export class Sessions {
  /** The sessions that have at least one stored response. */
  private readonly sessions = new Map<string, Session>();
  private readonly queue = new RingQueue<Saved>();
  private readonly hash = new StateHash();
  private bytes = 0;
  /** An unknown session that began before this index is expired. */
  private bornMin = 0;
  /** How many responses were ever saved. */
  private savedCount = 0;

  get floor(): number {
    return this.bornMin;
  }

  get saved(): number {
    return this.savedCount;
  }

  /**
   * The id under which the response to `request` is stored. The first user of an id takes the id itself, so a retry
   * finds it even if authentication or the feature level changed in between. Any other user gets a private id.
   */
  idOf({ born, session, seq, origin }: Once): RequestId {
    const shared = { born, session, seq };
    if (origin === undefined || origin.owner === 0) return shared;
    const first = this.find(shared);
    if (first.kind === "new") return shared;
    const own = { born, session: `${session}@${origin.owner}`, seq }; // clients cannot put "@" into a name
    if (first.kind === "expired") return this.find(own).kind === "answered" ? own : shared;
    return haveDifferentOwners(readStoredResponse(first.answer).origin, origin) ? own : shared;
  }

  find(id: RequestId): Remembered {
    const session = this.sessions.get(nameOf(id));
    if (session === undefined) return id.born < this.bornMin ? { kind: "expired" } : { kind: "new" };
    const answer = session.answers.get(id.seq);
    if (answer !== undefined) return { kind: "answered", answer };
    return id.seq <= session.forgotten ? { kind: "expired" } : { kind: "new" };
  }

  /** Stores the response to a new request and takes ownership of it. Call {@link forgetBeyond} afterwards. */
  save(id: RequestId, answer: Uint8Array): void {
    this.add({ ...id, answer, forgotten: 0 });
  }

  /** Evicts up to `count` of the oldest responses that exceed the limits. Returns whether more must be evicted. */
  forgetBeyond({ answersMax, bytesMax }: SessionLimits, count: number): boolean {
    const { queue } = this;
    const isBeyond = (): boolean => queue.length > answersMax || (this.bytes > bytesMax && queue.length > 1);
    for (let left = count; left > 0 && isBeyond(); left--) this.forget();
    return isBeyond();
  }

  private add({ answer, forgotten, ...id }: SessionItem): void {
    const name = nameOf(id);
    let session = this.sessions.get(name);
    if (session === undefined) {
      session = { name, checksum: crc32(keyBytes(name)), born: id.born, forgotten, answers: new Map() };
      this.sessions.set(name, session);
      this.hash.add(hashOfNumbers([session.checksum, forgotten]));
    }
    session.answers.set(id.seq, answer);
    const saved = { session, seq: id.seq, answer };
    this.hash.add(hashOf(saved));
    this.bytes += bytesOf(saved);
    this.queue.push(saved);
    this.savedCount++;
  }

  private forget(): void {
    const saved = this.queue.shift();
    if (saved === undefined) return;
    const { session, seq } = saved;
    session.answers.delete(seq);
    this.hash.subtract(hashOf(saved));
    this.bytes -= bytesOf(saved);
    this.hash.subtract(hashOfNumbers([session.checksum, session.forgotten]));
    session.forgotten = Math.max(session.forgotten, seq);
    if (session.answers.size > 0) {
      this.hash.add(hashOfNumbers([session.checksum, session.forgotten]));
      return;
    }
    this.sessions.delete(session.name);
    this.bornMin = Math.max(this.bornMin, session.born + 1);
  }

  /** A point-in-time list of all responses, in order. */
  items(): readonly SessionItem[] {
    return Array.from({ length: this.queue.length }, (_, at) => {
      const { session, seq, answer } = this.queue.at(at);
      const { born, forgotten, name } = session;
      return { born, session: name.slice(name.indexOf("-") + 1), seq, forgotten, answer };
    });
  }

  /** Restores an item from an image. Call {@link restoreCounts} after the last one. */
  restore(item: SessionItem): void {
    this.add(item);
  }

  restoreCounts(counts: { readonly floor: number; readonly saved: number }): void {
    this.bornMin = counts.floor;
    this.savedCount = counts.saved;
  }

  /** The contribution to the state hash: everything that determines future responses and evictions. */
  hashNumbers(): readonly number[] {
    return [...this.hash.numbers(), this.bornMin, this.savedCount];
  }
}

function nameOf({ born, session }: RequestId): string {
  return `${born}-${session}`;
}

function hashOf({ session, seq, answer }: Saved): ReturnType<typeof hashOfNumbers> {
  return hashOfNumbers([session.checksum, seq, crc32(answer)]);
}

function bytesOf({ session, answer }: Saved): number {
  return answerOverheadBytes + session.name.length + answer.length;
}
