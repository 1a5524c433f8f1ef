/** A request body between the connection and its handler: removes the framing and applies backpressure. */
import { BadRequest, parseField } from "./head.ts";
import { InputBuffer } from "./input_buffer.ts";
import { headBytesMax } from "./limits.ts";
import type { TimeSlice } from "./time_slice.ts";

/**
 * Above this many unread bytes, the client is paused until the handler asks for more. The handler may wait for memory
 * after any chunk, and the rest of the body then stays with the client.
 */
const bufferedBytesMax = 32 * 1024;
/** The longest chunk size line or trailer line, with its line ending. */
const lineBytesMax = 8 * 1024;
const chunkSizeLine = /^([0-9a-f]{1,12})[ \t]*(?:;[\t\x20-\x7e\x80-\xff]*)?$/i;

export interface BodyCallbacks {
  /** The handler has started to read, so a client that expects "100 Continue" may send. */
  onFirstRead(): void;
  /** The handler has taken the bytes that were buffered. */
  onRead(): void;
  pause(): void;
  resume(): void;
}

/** Iteration throws {@link BadRequest} if the body is malformed or the client disconnects. */
export class RequestBody implements AsyncIterable<Uint8Array> {
  complete = false;
  private readonly waiting = new InputBuffer();
  private wake: (() => void) | null = null;
  private failure: BadRequest | null = null;
  /** Bytes until the end of the body or of the current chunk. */
  private left: number;
  private chunkState: "none" | "size" | "data" | "dataEnd" | "trailer";
  private scannedBytes = 0;
  private trailerBytes = 0;

  /** HTTP/2 has its own framing: it passes an infinite length and calls {@link push}. */
  constructor(
    length: number | "chunked",
    private readonly port: BodyCallbacks,
  ) {
    this.left = length === "chunked" ? 0 : length;
    this.chunkState = length === "chunked" ? "size" : "none";
    this.complete = length === 0;
  }

  /** Bytes still to arrive. Infinite if unknown. */
  get remainingBytes(): number {
    return this.complete ? 0 : this.chunkState === "none" ? this.left : Infinity;
  }

  /** Bytes that have arrived, and that the handler has not read. */
  get bufferedBytes(): number {
    return this.waiting.length;
  }

  /**
   * Consumes the part of `input` that belongs to the body. Returns false if `slice` ran out first. Throws
   * {@link BadRequest}.
   */
  take(input: InputBuffer, slice: TimeSlice): boolean {
    if (this.failure !== null && this.remainingBytes === Infinity) input.skip(); // the framing is lost
    while (!this.complete && input.length > 0) {
      if (this.chunkState === "none" || this.chunkState === "data") {
        const part = input.take(Math.min(this.left, input.length));
        this.left -= part.length;
        this.push(part, this.left === 0 && this.chunkState === "none");
        if (this.left === 0 && this.chunkState === "data") this.chunkState = "dataEnd";
        continue;
      }
      const end = input.bytes.indexOf(10, this.scannedBytes);
      if ((end === -1 ? input.length : end) >= lineBytesMax) throw new BadRequest(400, "a chunk line is too long");
      this.scannedBytes = end === -1 ? input.length : 0;
      if (end === -1) break;
      // A proxy that treats a bare LF differently would see another request here (RFC 9112 §7.1).
      if (input.bytes[end - 1] !== 13) throw new BadRequest(400, "a chunk line does not end with CRLF");
      this.readLine(Buffer.from(input.take(end + 1)).toString("latin1", 0, end - 1));
      if (this.chunkState === "size" && input.length > 0 && slice.isSpent()) return false;
    }
    return true;
  }

  /** Adds content without framing. */
  push(part: Uint8Array, isLast: boolean): void {
    this.complete = isLast;
    if (this.failure !== null) return;
    this.waiting.push(part);
    if (isLast) this.port.resume();
    else if (this.waiting.length > bufferedBytesMax) this.port.pause();
    this.wake?.();
  }

  /** The rest of the body will not arrive. */
  fail(error: BadRequest): void {
    if (!this.complete) this.failure ??= error;
    this.wake?.();
  }

  /** Discards the unread part of the body, including what is still to arrive. */
  abandon(): void {
    if (this.complete && this.waiting.length === 0) return;
    this.failure ??= new BadRequest(400, "the response has ended");
    this.waiting.skip();
    this.wake?.();
    this.port.onRead();
    this.port.resume();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    this.port.onFirstRead();
    for (;;) {
      if (this.waiting.length > 0) {
        const part = this.waiting.take();
        this.port.onRead();
        yield part;
      } else if (this.failure !== null) throw this.failure;
      else if (this.complete) return;
      else await this.nextPart();
    }
  }

  private nextPart(): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve;
      this.port.resume();
    });
  }

  private readLine(line: string): void {
    if (this.chunkState === "dataEnd") {
      if (line !== "") throw new BadRequest(400, "a chunk is longer than its declared size");
      this.chunkState = "size";
    } else if (this.chunkState === "trailer") {
      this.trailerBytes += line.length + 2;
      if (this.trailerBytes > headBytesMax) throw new BadRequest(431, "the trailers are too large");
      if (line === "") this.push(new Uint8Array(0), true);
      else parseField(line); // validated, but no handler reads trailers
    } else {
      const [, size] = chunkSizeLine.exec(line) ?? [];
      if (size === undefined) throw new BadRequest(400, "a chunk size is invalid");
      this.left = parseInt(size, 16);
      this.chunkState = this.left === 0 ? "trailer" : "data";
    }
  }
}
