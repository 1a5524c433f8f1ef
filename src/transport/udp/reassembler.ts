/**
 * Reassembles the frames of one session: joins fragments, orders the ordered frames, and drops duplicates. It does no
 * I/O and reads no clock. Its buffers are bounded in size and in time.
 */
import { SequenceWindow } from "./sequence_window.ts";
import type { Piece } from "./sections.ts";
import type { DatagramLimits } from "./limits.ts";

/** A partially received frame. */
interface PartialFrame {
  readonly bytes: Uint8Array;
  readonly fragmentBytes: number;
  readonly isOrdered: boolean;
  readonly received: Uint8Array;
  missing: number;
  /** When the latest fragment arrived. */
  progressAt: number;
}

export class Reassembler {
  /** Incomplete frames by number. The numbers of ordered frames are negated. */
  private readonly partialFrames = new Map<number, PartialFrame>();
  /** Ordered frames that are complete and wait for an earlier one. */
  private readonly held = new Map<number, Uint8Array>();
  private bufferedBytes = 0;
  /** The number of the ordered frame that is delivered next. */
  private next = 1;
  /** Since when the held frames have been waiting. */
  private heldSince = Infinity;
  /** When to check for expired incomplete frames. */
  private nextExpiryAt = Infinity;
  private readonly delivered = new SequenceWindow();

  constructor(
    private readonly limits: Pick<
      DatagramLimits,
      "frameBytesMax" | "assemblyBytesMax" | "frameKeepingBytes" | "assemblyMs" | "gapMs"
    >,
    /** Called once for each frame, with its own buffer. */
    private readonly deliver: (frame: Uint8Array) => void,
    /** Called when a frame is dropped. */
    private readonly onDropped: () => void,
  ) {}

  /** The total buffered size in bytes. */
  get bytes(): number {
    return this.bufferedBytes;
  }

  /** When {@link sweep} must next be called. */
  get deadline(): number {
    return Math.min(this.nextExpiryAt, this.held.size > 0 ? this.heldSince + this.limits.gapMs : Infinity);
  }

  take(piece: Piece, now: number): void {
    if (piece.isOrdered ? piece.number < this.next || this.held.has(piece.number) : this.delivered.has(piece.number))
      return;
    if (piece.frameBytes > this.limits.frameBytesMax) this.onDropped();
    else if (piece.fragmentBytes === piece.frameBytes)
      this.complete(piece.number, piece.isOrdered, piece.source.slice(piece.start, piece.end), now);
    else this.join(piece, now);
  }

  /** Records that the sender will send no more ordered frames below `number`. */
  raiseFloor(number: number, now: number): void {
    if (number > this.next) this.skipTo(number, now);
  }

  /** Drops expired incomplete frames, and skips gaps that have stayed open too long. */
  sweep(now: number): void {
    if (now >= this.nextExpiryAt) this.dropExpired(now);
    if (this.held.size === 0 || now < this.heldSince + this.limits.gapMs) return;
    let lowest = Infinity;
    for (const number of this.held.keys()) lowest = Math.min(lowest, number);
    this.skipTo(lowest, now);
  }

  private dropExpired(now: number): void {
    this.nextExpiryAt = Infinity;
    for (const [key, partial] of this.partialFrames) {
      const endsAt = partial.progressAt + this.limits.assemblyMs;
      if (now >= endsAt) this.forget(key, partial);
      else this.nextExpiryAt = Math.min(this.nextExpiryAt, endsAt);
    }
  }

  private join(piece: Piece, now: number): void {
    const key = piece.isOrdered ? -piece.number : piece.number;
    const partial = this.partialFrames.get(key) ?? this.begin(key, piece, now);
    if (partial === null) return;
    const isMismatch = partial.bytes.length !== piece.frameBytes || partial.fragmentBytes !== piece.fragmentBytes;
    if (isMismatch || partial.received[piece.index] === 1) return;
    partial.bytes.set(piece.source.subarray(piece.start, piece.end), piece.index * piece.fragmentBytes);
    partial.received[piece.index] = 1;
    partial.progressAt = now;
    if (--partial.missing > 0) return;
    this.partialFrames.delete(key);
    this.bufferedBytes -= this.costOf(partial.bytes.length);
    this.complete(piece.number, piece.isOrdered, partial.bytes, now);
  }

  /** Null when there is no room. */
  private begin(key: number, { frameBytes, fragmentBytes, isOrdered }: Piece, now: number): PartialFrame | null {
    if (this.bufferedBytes + this.costOf(frameBytes) > this.limits.assemblyBytesMax) {
      this.onDropped();
      return null;
    }
    const count = Math.ceil(frameBytes / fragmentBytes);
    const partial = {
      bytes: new Uint8Array(frameBytes),
      fragmentBytes,
      isOrdered,
      received: new Uint8Array(count),
      missing: count,
      progressAt: now,
    };
    this.partialFrames.set(key, partial);
    this.bufferedBytes += this.costOf(frameBytes);
    this.nextExpiryAt = Math.min(this.nextExpiryAt, now + this.limits.assemblyMs);
    return partial;
  }

  private complete(number: number, isOrdered: boolean, frame: Uint8Array, now: number): void {
    if (!isOrdered) {
      if (this.delivered.add(number)) this.deliver(frame);
    } else if (number === this.next) {
      this.next++;
      this.deliver(frame);
      this.deliverHeld(now);
    } else if (this.bufferedBytes + this.costOf(frame.length) > this.limits.assemblyBytesMax) {
      this.onDropped();
    } else {
      if (this.held.size === 0) this.heldSince = now;
      this.held.set(number, frame);
      this.bufferedBytes += this.costOf(frame.length);
    }
  }

  private skipTo(number: number, now: number): void {
    for (const [key, partial] of this.partialFrames) if (partial.isOrdered && -key < number) this.forget(key, partial);
    for (const [held, frame] of [...this.held].sort(([a], [b]) => a - b)) {
      if (held >= number) break;
      this.release(held, frame); // complete, only those before it are missing
    }
    this.next = Math.max(this.next, number);
    this.deliverHeld(now);
  }

  private deliverHeld(now: number): void {
    for (let frame = this.held.get(this.next); frame !== undefined; frame = this.held.get(this.next)) {
      this.release(this.next, frame);
      this.heldSince = now;
    }
  }

  private release(number: number, frame: Uint8Array): void {
    this.held.delete(number);
    this.bufferedBytes -= this.costOf(frame.length);
    this.next = number + 1;
    this.deliver(frame);
  }

  private forget(key: number, partial: PartialFrame): void {
    this.partialFrames.delete(key);
    this.bufferedBytes -= this.costOf(partial.bytes.length);
    this.onDropped();
  }

  private costOf(frameBytes: number): number {
    return frameBytes + this.limits.frameKeepingBytes;
  }
}
