/**
 * The sending side of one session. It fills datagrams with pieces of frames, tracks the contents of each datagram, and
 * retransmits lost pieces until they are acknowledged or expire. It does no I/O and reads no clock.
 */
import type { ByteWriter } from "../../lib/byte_writer.ts";
import { Congestion } from "./congestion.ts";
import { type LinkLimits, safeDatagramBytes } from "./limits.ts";
import {
  type Ack,
  ackBytesMax,
  floorBytes,
  frameSectionBytes,
  isAcknowledged,
  writeFloor,
  writePiece,
} from "./sections.ts";
import { Lane, pieceBytes, sectionOf, type OutPiece } from "./lane.ts";
import type { TransportCounters } from "../transport.ts";

/** A datagram with pieces that is not acknowledged. */
interface Sent {
  readonly number: number;
  readonly datagramBytes: number;
  /** The size including the kernel's overhead. */
  readonly bytes: number;
  readonly sentAt: number;
  readonly pieces: readonly OutPiece[];
}

/** The kernel's overhead for each datagram in a socket buffer. Bytes. */
const bookkeepingBytes = 1100;
/** A datagram is lost when this many later ones have arrived. */
const overtakenMax = 3;

export class Outbox {
  /** The largest frame that is sent unfragmented. Bytes. */
  private readonly wholeBytesMax: number;
  private readonly urgent: Lane;
  private readonly bulk: Lane;
  private readonly congestion: Congestion;
  /** By number, in the order in which they were sent. */
  private readonly inFlight = new Map<number, Sent>();
  private inFlightBytes = 0;
  /** The bytes of frames that are neither acknowledged nor abandoned. */
  queuedBytes = 0;
  /** Losses of datagrams up to this number have shrunk the window already. */
  private shrunkUpTo = 0;
  private highestSent = 0;
  private highestAcknowledged = 0;
  private readonly holeWatch = new HoleWatch();
  /** Whether an MTU black hole was detected. The link then replaces this outbox with one for smaller datagrams. */
  seesHole = false;

  constructor(
    private readonly options: {
      readonly limits: LinkLimits;
      readonly mtu: number;
      /** Room for sections in a datagram. */
      readonly bodyBytesMax: number;
      readonly counters: TransportCounters;
    },
  ) {
    const { limits, bodyBytesMax, mtu, counters } = options;
    const onGone = (bytes: number, isGivenUp: boolean): void => {
      this.queuedBytes -= bytes;
      if (isGivenUp) counters.messagesDropped++;
    };
    const piecesBytesMax = bodyBytesMax - floorBytes - ackBytesMax;
    this.wholeBytesMax = piecesBytesMax - frameSectionBytes;
    const shared = {
      bodyBytesMax: piecesBytesMax,
      openBytesMax: limits.assemblyBytesMax,
      frameKeepingBytes: limits.frameKeepingBytes,
      onGone,
    };
    this.urgent = new Lane({ ...shared, isOrdered: false, lifeMs: limits.urgentLifeMs });
    this.bulk = new Lane({ ...shared, isOrdered: true, lifeMs: limits.bulkLifeMs });
    this.congestion = new Congestion(limits, mtu);
  }

  /** Queues a frame. Returns false if the queue is full. */
  post(frame: Uint8Array, isOrdered: boolean, now: number): boolean {
    const { limits } = this.options;
    if (this.queuedBytes + frame.length > limits.sendQueueBytesMax) return false;
    this.queuedBytes += frame.length;
    if (isOrdered) this.bulk.post(frame, now);
    else this.urgent.post(frame, now);
    return true;
  }

  /** Whether nothing is queued or unacknowledged. */
  get isQuiet(): boolean {
    return this.inFlight.size === 0 && this.urgent.isIdle && this.bulk.isIdle;
  }

  /** Whether a frame of this size may be sent immediately, by {@link express}. */
  mayExpress(frameBytes: number, isOrdered: boolean, now: number): boolean {
    if (!this.urgent.isIdle || !this.bulk.isIdle) return false;
    if (frameBytes > this.wholeBytesMax || this.inFlightBytes >= this.congestion.windowBytes) return false;
    return !isOrdered || (this.bulk.hasRoomFor(frameBytes) && this.congestion.mayLeaveAt(now) <= now);
  }

  /** Appends `frame` to `writer`, bypassing the empty queue. Returns the pieces for {@link onSent}. */
  express(
    frame: Uint8Array,
    isOrdered: boolean,
    { writer, now }: { readonly writer: ByteWriter; readonly now: number },
  ): readonly OutPiece[] {
    if (isOrdered) writeFloor(writer, this.bulk.floor(now));
    const piece = (isOrdered ? this.bulk : this.urgent).express(frame, now);
    this.queuedBytes += frame.length;
    writePiece(writer, sectionOf(piece));
    return [piece];
  }

  /** When the next piece can be sent; infinity if nothing is queued or the window is full. */
  readyAt(now: number): number {
    if (this.roomFor(this.urgent, now)) return now;
    return this.roomFor(this.bulk, now) ? this.congestion.mayLeaveAt(now) : Infinity;
  }

  /** When {@link findLost} must next be called. */
  get deadline(): number {
    for (const { sentAt } of this.inFlight.values()) return sentAt + this.congestion.resendMs;
    return Infinity;
  }

  /** Appends pieces to `writer`, up to `end` bytes, and returns them. */
  fill(writer: ByteWriter, end: number, now: number): readonly OutPiece[] {
    const pieces: OutPiece[] = [];
    if (this.roomFor(this.urgent, now)) {
      for (let piece = this.urgent.peek(now); piece !== null; piece = this.urgent.peek(now)) {
        if (writer.length + pieceBytes(piece) > end) break;
        this.put(this.urgent, piece, { writer, pieces });
      }
    }
    if (!this.roomFor(this.bulk, now) || this.congestion.mayLeaveAt(now) > now) return pieces;
    for (let piece = this.bulk.peek(now), floor = floorBytes; piece !== null; piece = this.bulk.peek(now), floor = 0) {
      if (writer.length + floor + pieceBytes(piece) > end) break;
      if (floor > 0) writeFloor(writer, this.bulk.floor(now));
      this.put(this.bulk, piece, { writer, pieces });
    }
    return pieces;
  }

  /** Records that a datagram with `pieces` was sent. */
  onSent(
    {
      number,
      datagramBytes,
      pieces,
    }: { readonly number: number; readonly datagramBytes: number; readonly pieces: readonly OutPiece[] },
    now: number,
  ): void {
    const bytes = datagramBytes + bookkeepingBytes;
    this.congestion.onSent(bytes, now);
    this.inFlight.set(number, { number, datagramBytes, bytes, sentAt: now, pieces });
    this.inFlightBytes += bytes;
    this.highestSent = number;
  }

  onAck(ack: Ack, now: number): void {
    const isFull = this.inFlightBytes * 2 > this.congestion.windowBytes;
    let arrivedBytes = 0;
    for (const sent of this.inFlight.values()) {
      if (sent.number > ack.highest) break;
      if (!isAcknowledged(ack, sent.number)) continue;
      this.land(sent);
      this.holeWatch.onArrived(sent);
      arrivedBytes += sent.bytes;
      this.highestAcknowledged = Math.max(this.highestAcknowledged, sent.number);
      if (sent.number === ack.highest) this.congestion.onRoundTrip(now - sent.sentAt);
      for (const piece of sent.pieces) this.laneOf(piece).onArrived(piece, now);
    }
    this.seesHole = this.holeWatch.isFound(ack);
    if (arrivedBytes === 0) return;
    this.congestion.onAcknowledged(arrivedBytes, isFull);
    this.findOvertaken();
  }

  /** Queues the contents of timed-out datagrams for retransmission. */
  findLost(now: number): void {
    const { resendMs } = this.congestion;
    let isSilent = false;
    for (const sent of this.inFlight.values()) {
      if (now < sent.sentAt + resendMs) break;
      isSilent = true;
      this.lose(sent);
    }
    if (isSilent) this.congestion.onSilence();
  }

  /** Abandons all frames. */
  clear(): void {
    for (const { pieces } of this.inFlight.values()) for (const piece of pieces) this.laneOf(piece).giveUp(piece.frame);
    this.inFlight.clear();
    this.inFlightBytes = 0;
    this.urgent.clear();
    this.bulk.clear();
  }

  private findOvertaken(): void {
    for (const sent of this.inFlight.values()) {
      if (sent.number > this.highestAcknowledged - overtakenMax) break;
      this.lose(sent);
      if (sent.number <= this.shrunkUpTo) continue;
      this.congestion.onLoss();
      this.shrunkUpTo = this.highestSent;
    }
  }

  private lose(sent: Sent): void {
    this.land(sent);
    this.holeWatch.onLost(sent);
    for (const piece of sent.pieces) this.laneOf(piece).sendAgain(piece);
    this.options.counters.datagramsLost++;
  }

  private land(sent: Sent): void {
    this.inFlight.delete(sent.number);
    this.inFlightBytes -= sent.bytes;
  }

  private roomFor(lane: Lane, now: number): boolean {
    const { urgentBytesMax } = this.options.limits;
    const window = this.congestion.windowBytes + (lane === this.urgent ? urgentBytesMax : 0);
    return this.inFlightBytes < window && lane.peek(now) !== null;
  }

  private put(
    lane: Lane,
    piece: OutPiece,
    { writer, pieces }: { readonly writer: ByteWriter; readonly pieces: OutPiece[] },
  ): void {
    writePiece(writer, sectionOf(piece));
    pieces.push(piece);
    lane.shift(piece);
  }

  private laneOf({ frame }: OutPiece): Lane {
    return frame.isOrdered ? this.bulk : this.urgent;
  }
}

/**
 * This many consecutive losses of large datagrams, while others arrive, are unlikely within a minute even at 33% loss.
 */
const lostInRow = 12;

/**
 * Detects an MTU black hole on the path to a peer: every large datagram is lost while later ones arrive. It reports
 * nothing if all sizes are lost, or if a large datagram arrives.
 */
class HoleWatch {
  /** The numbers of the latest large datagrams that were declared lost since one last arrived. */
  private lost: number[] = [];

  onLost({ number, datagramBytes }: { readonly number: number; readonly datagramBytes: number }): void {
    if (datagramBytes <= safeDatagramBytes) return;
    this.lost.push(number);
    if (this.lost.length > lostInRow) this.lost.shift();
  }

  onArrived({ datagramBytes }: { readonly datagramBytes: number }): void {
    if (datagramBytes > safeDatagramBytes) this.lost = [];
  }

  /** Whether `ack` confirms a black hole. A large datagram that was merely late disproves it. */
  isFound(ack: Ack): boolean {
    if (this.lost.some((number) => isAcknowledged(ack, number))) this.lost = [];
    return this.lost.length === lostInRow && this.lost.every((number) => number < ack.highest);
  }
}
