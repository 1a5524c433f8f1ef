/** The queue of one kind of frames for one peer, in order, with the pieces to retransmit. It does no I/O. */
import { RingQueue } from "../../lib/ring_queue.ts";
import { fragmentSectionBytes, frameSectionBytes, type Piece } from "./sections.ts";

/** A frame that is kept until all its pieces are acknowledged or it is abandoned. */
export interface OutFrame {
  readonly number: number;
  readonly isOrdered: boolean;
  readonly bytes: Uint8Array;
  readonly fragmentBytes: number;
  readonly pieceCount: number;
  /** When the frame is abandoned, unless another piece is acknowledged. */
  expiresAt: number;
  /** For each piece: 1 once it is acknowledged. */
  readonly arrived: Uint8Array;
  missing: number;
  isGivenUp: boolean;
}

/** One piece of a frame. */
export interface OutPiece {
  readonly frame: OutFrame;
  readonly which: number;
}

/** A queued frame that has not been fragmented yet. */
interface Waiting {
  readonly bytes: Uint8Array;
  readonly expiresAt: number;
}

export class Lane {
  private readonly waiting = new RingQueue<Waiting>();
  private readonly again = new RingQueue<OutPiece>();
  /** The frame that is being sent, and how many of its pieces have been sent. */
  private current: OutFrame | null = null;
  private sentPieces = 0;
  /** The next piece of that frame, once {@link peek} has returned it. */
  private next: OutPiece | null = null;
  /** The ordered frames, starting with the oldest unacknowledged one. */
  private readonly opened = new RingQueue<OutFrame>();
  private openBytes = 0;
  private nextNumber = 1;

  constructor(
    private readonly options: {
      readonly isOrdered: boolean;
      /**
       * The maximum time in the queue and, separately, between acknowledged pieces, in milliseconds. With one total
       * limit, a long queue would start each frame just before it expires, and a slow path would abandon it halfway, so
       * no frame would ever arrive complete.
       */
      readonly lifeMs: number;
      /** Room for sections in a datagram. */
      readonly bodyBytesMax: number;
      /** The receiver's reassembly limit, and the overhead that it counts for each frame. */
      readonly openBytesMax: number;
      readonly frameKeepingBytes: number;
      /** Called when a frame is acknowledged or abandoned. */
      readonly onGone: (bytes: number, isGivenUp: boolean) => void;
    },
  ) {}

  /** The lowest number of an ordered frame that may still be sent. */
  floor(now: number): number {
    const first = this.opened.peek();
    if (first === undefined) return this.nextNumber;
    this.expire(first, now);
    return first.isGivenUp ? this.floor(now) : first.number;
  }

  post(bytes: Uint8Array, now: number): void {
    this.waiting.push({ bytes, expiresAt: now + this.options.lifeMs });
  }

  /** Whether the receiver can buffer a frame of this size while an earlier one is missing. */
  hasRoomFor(frameBytes: number): boolean {
    const { isOrdered, openBytesMax } = this.options;
    return !isOrdered || this.openBytes === 0 || this.openBytes + this.keptBytesOf(frameBytes) <= openBytesMax;
  }

  /** Registers an unfragmented frame that is sent immediately. Requires an empty queue and room at the receiver. */
  express(bytes: Uint8Array, now: number): OutPiece {
    return { frame: this.open(bytes, now), which: 0 };
  }

  /** The next piece to send; null if there is none. */
  peek(now: number): OutPiece | null {
    if (this.isIdle) return null;
    for (let piece = this.again.peek(); piece !== undefined; piece = this.again.peek()) {
      this.expire(piece.frame, now);
      if (!piece.frame.isGivenUp && piece.frame.arrived[piece.which] === 0) return piece;
      this.again.shift();
    }
    if (this.current !== null) this.expire(this.current, now);
    if (!this.isSending) this.begin(now);
    if (this.current !== null) this.next ??= { frame: this.current, which: this.sentPieces };
    return this.next;
  }

  /** Whether nothing is queued for sending or retransmission. */
  get isIdle(): boolean {
    return !this.isSending && this.waiting.length === 0 && this.again.length === 0;
  }

  /** Whether {@link current} has pieces that were never sent. */
  private get isSending(): boolean {
    return this.current !== null && !this.current.isGivenUp && this.sentPieces < this.current.pieceCount;
  }

  /** Records that the piece from {@link peek} was sent. */
  shift(piece: OutPiece): void {
    if (piece === this.next) {
      this.next = null;
      this.sentPieces++;
    } else this.again.shift();
  }

  /** `piece` was lost. */
  sendAgain(piece: OutPiece): void {
    if (!piece.frame.isGivenUp && piece.frame.arrived[piece.which] === 0) this.again.push(piece);
  }

  onArrived({ frame, which }: OutPiece, now: number): void {
    if (frame.isGivenUp || frame.arrived[which] === 1) return;
    frame.arrived[which] = 1;
    frame.expiresAt = now + this.options.lifeMs;
    if (--frame.missing > 0) return;
    this.options.onGone(frame.bytes.length, false);
    this.close();
  }

  /** Abandons everything that is not in flight. */
  clear(): void {
    for (let frame = this.waiting.shift(); frame !== undefined; frame = this.waiting.shift()) {
      this.options.onGone(frame.bytes.length, true);
    }
    for (let piece = this.again.shift(); piece !== undefined; piece = this.again.shift()) this.giveUp(piece.frame);
    if (this.current !== null) this.giveUp(this.current);
    this.current = null;
    this.next = null;
  }

  private begin(now: number): void {
    this.current = null;
    this.next = null;
    this.sentPieces = 0;
    for (let next = this.waiting.peek(); next !== undefined; next = this.waiting.peek()) {
      if (next.expiresAt <= now) {
        this.waiting.shift();
        this.options.onGone(next.bytes.length, true);
        continue;
      }
      if (!this.hasRoomFor(next.bytes.length)) return;
      this.waiting.shift();
      this.current = this.open(next.bytes, now);
      return;
    }
  }

  private open(bytes: Uint8Array, now: number): OutFrame {
    const frame = this.cut(bytes, now);
    if (this.options.isOrdered) {
      this.opened.push(frame);
      this.openBytes += this.keptBytesOf(bytes.length);
    }
    return frame;
  }

  private keptBytesOf(frameBytes: number): number {
    return frameBytes + this.options.frameKeepingBytes;
  }

  private cut(bytes: Uint8Array, now: number): OutFrame {
    const { isOrdered, bodyBytesMax, lifeMs } = this.options;
    const isWhole = bytes.length + frameSectionBytes <= bodyBytesMax;
    const fragmentBytes = isWhole ? bytes.length : bodyBytesMax - fragmentSectionBytes;
    const pieceCount = isWhole ? 1 : Math.ceil(bytes.length / fragmentBytes);
    const number = this.nextNumber++;
    const arrived = new Uint8Array(pieceCount);
    return {
      number,
      isOrdered,
      bytes,
      fragmentBytes,
      pieceCount,
      expiresAt: now + lifeMs,
      arrived,
      missing: pieceCount,
      isGivenUp: false,
    };
  }

  private expire(frame: OutFrame, now: number): void {
    if (frame.missing > 0 && frame.expiresAt <= now) this.giveUp(frame);
  }

  /** Stops sending `frame`. Does nothing if it is fully acknowledged. */
  giveUp(frame: OutFrame): void {
    if (frame.isGivenUp || frame.missing === 0) return;
    frame.isGivenUp = true;
    this.options.onGone(frame.bytes.length, true);
    this.close();
  }

  /** Removes acknowledged and abandoned frames from the front of the ordered frames. */
  private close(): void {
    for (let frame = this.opened.peek(); frame !== undefined; frame = this.opened.peek()) {
      if (frame.missing > 0 && !frame.isGivenUp) return;
      this.opened.shift();
      this.openBytes -= this.keptBytesOf(frame.bytes.length);
    }
  }
}

/** How many bytes of a datagram `piece` takes. */
export function pieceBytes({ frame, which }: OutPiece): number {
  return frame.pieceCount === 1
    ? frameSectionBytes + frame.bytes.length
    : fragmentSectionBytes + Math.min(frame.fragmentBytes, frame.bytes.length - which * frame.fragmentBytes);
}

/** `piece` as a section of a datagram. */
export function sectionOf({ frame, which }: OutPiece): Piece {
  const { number, isOrdered, bytes, fragmentBytes } = frame;
  const start = which * fragmentBytes;
  const end = Math.min(start + fragmentBytes, bytes.length);
  return { isOrdered, number, frameBytes: bytes.length, fragmentBytes, which, source: bytes, start, end };
}
