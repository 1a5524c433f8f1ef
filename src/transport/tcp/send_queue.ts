/**
 * The send queue of one connection, in which heartbeats and votes overtake queued entries. It writes to the socket in
 * small pieces, because a socket would copy its whole backlog into one write and report no progress until that ends.
 */
import type { Socket } from "node:net";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { RingQueue } from "../../lib/ring_queue.ts";
import type { Message } from "../../raft/mod.ts";
import { payloadsOf, writeFrameStart } from "../../wire/mod.ts";

/** Payloads up to this size are copied after their header, which is cheaper than a separate write. Bytes. */
const copiedPayloadBytesMax = 16 * 1024;
/**
 * The largest single write, and the approximate limit of the socket's buffer: enough to keep the kernel busy. Bytes.
 */
const pieceBytesMax = 256 * 1024;

/** A part of the stream. */
interface Piece {
  readonly bytes: Uint8Array;
  /** Whether the piece ends a frame. Urgent frames can be inserted only there. */
  readonly endsFrame: boolean;
}

export class SendQueue {
  /** Small frames and headers that have not been combined into a piece yet. */
  private readonly gathered = new ByteWriter(4096);
  /** Invariant: empty while the socket has room. */
  private readonly pieces = new RingQueue<Piece>();
  private piecesBytes = 0;
  /** Complete frames to send as soon as the current frame ends. */
  private readonly urgent = new ByteWriter(1024);
  /** Whether the bytes written to the socket end at a frame boundary. */
  private isBetweenFrames = true;
  /** When a write last completed, or started on an idle socket. */
  private progressMs = 0;

  constructor(
    private readonly socket: Socket,
    private readonly clusterId: Uint8Array,
  ) {}

  /** The number of unsent bytes. */
  get waitingBytes(): number {
    return this.gathered.length + this.urgent.length + this.piecesBytes + this.socket.writableLength;
  }

  /**
   * Queues the frame of `message` until {@link flush}, and returns its size in bytes. Large payloads are not copied.
   */
  add(message: Message): number {
    const payloads = payloadsOf(message);
    const writer = isUrgent(message) ? this.urgent : this.gathered;
    const before = writer.length;
    writeFrameStart(writer, message, this.clusterId);
    let frameBytes = writer.length - before;
    payloads.forEach((payload, position) => {
      if (writer === this.urgent) writer.bytes(payload);
      else this.addPayload(payload, { endsFrame: position === payloads.length - 1 });
      frameBytes += payload.length;
    });
    return frameBytes;
  }

  flush(): void {
    this.cut({ endsFrame: true });
    this.feed();
  }

  /** Whether a write has been pending without progress for longer than `durationMs`. */
  stuckFor(durationMs: number, nowMs: number): boolean {
    return this.socket.writableLength > 0 && nowMs - this.progressMs > durationMs;
  }

  private addPayload(payload: Uint8Array, { endsFrame }: { readonly endsFrame: boolean }): void {
    if (payload.length > copiedPayloadBytesMax) {
      this.cut({ endsFrame: false });
      this.enqueue(payload, endsFrame);
    } else {
      this.gathered.bytes(payload);
      if (this.gathered.length >= pieceBytesMax) this.cut({ endsFrame });
    }
  }

  /** Turns the buffered bytes into a piece. */
  private cut({ endsFrame }: { readonly endsFrame: boolean }): void {
    if (this.gathered.length > 0) this.enqueue(this.gathered.take(), endsFrame);
  }

  private enqueue(bytes: Uint8Array, endsFrame: boolean): void {
    for (let offset = 0; offset < bytes.length; offset += pieceBytesMax) {
      const isLast = offset + pieceBytesMax >= bytes.length;
      this.pieces.push({ bytes: bytes.subarray(offset, offset + pieceBytesMax), endsFrame: endsFrame && isLast });
    }
    this.piecesBytes += bytes.length;
  }

  private feed(): void {
    while (this.socket.writableLength < pieceBytesMax) {
      const bytes = this.next();
      if (bytes === null) return;
      if (this.socket.writableLength === 0) this.progressMs = performance.now();
      this.socket.write(bytes, this.onWritten);
    }
  }

  /** The next bytes to write; null if there are none. */
  private next(): Uint8Array | null {
    if (this.isBetweenFrames && this.urgent.length > 0) return this.urgent.take();
    const piece = this.pieces.shift();
    if (piece === undefined) return null;
    this.piecesBytes -= piece.bytes.length;
    this.isBetweenFrames = piece.endsFrame;
    return piece.bytes;
  }

  private readonly onWritten = (): void => {
    if (this.socket.destroyed) return;
    this.progressMs = performance.now();
    this.feed();
  };
}

/**
 * Whether `message` may overtake others. Messages that carry or probe the log stay in order: a probe of the end of the
 * window would be rejected if it arrived before the entries in that window.
 */
export function isUrgent(message: Message): boolean {
  return message.kind !== "AppendEntries" && message.kind !== "InstallSnapshot" && message.kind !== "Propose";
}
