/** One request on a connection, and the part of its answer that the client has no room for yet. */
import type { ClientConnection } from "../http/client_connection.ts";
import type { ByteWriter } from "../../lib/byte_writer.ts";
import type { AnswerFrames } from "./answer_frames.ts";
import { frameBytesMax, frameFlags, frameTypes, writeFrameHeader } from "./frames.ts";
import type { AnswerStream, RequestReceiver } from "./types.ts";

/** From less than this on, a stream that was full takes more. Bytes. */
const drainedBytes = 64 * 1024;

/** What streams share: the connection's window, and its way out. */
export interface StreamPort {
  /** How much the client takes on all streams together. Bytes. */
  windowBytes: number;
  readonly client: ClientConnection;
  /** Whether so much waits for the network that data should not be added. */
  readonly isFull: boolean;
  /** Where frames are written. */
  readonly output: ByteWriter;
  /** Frames were written. */
  written(): void;
  /** The stream has data that waits for room. */
  blocked(stream: Http2Stream): void;
  /** The answer has ended. */
  finished(stream: Http2Stream): void;
}

export class Http2Stream implements AnswerStream {
  receiver: RequestReceiver | null = null;
  /** Whether all of the request has come. */
  hasRequest = false;
  /** Whether the answer has ended. */
  isFinished = false;
  /** Whether nobody reads the answer. */
  isAbandoned = false;
  /** What came and was not granted again. Bytes. */
  receivedBytes = 0;
  /** Null where nothing ever waited. */
  private queue: Uint8Array[] | null = null;
  private queuedBytes = 0;
  private wasFull = false;
  /** The end of the answer, which waits for the data before it. */
  private trailers: Uint8Array | null = null;

  constructor(
    readonly id: number,
    private readonly port: StreamPort,
    /** How much the client takes on this stream; negative after it has changed its mind. Bytes. */
    public windowBytes: number,
  ) {}

  get client(): ClientConnection {
    return this.port.client;
  }

  get unreadBytes(): number {
    return this.queuedBytes;
  }

  begin(headers: Uint8Array): void {
    if (!this.isAbandoned) this.writeHeaders(headers, 0);
    this.port.written();
  }

  write(bytes: Uint8Array): void {
    if (this.isAbandoned || this.isFinished || bytes.length === 0) return;
    (this.queue ??= []).push(bytes);
    this.queuedBytes += bytes.length;
    this.pump();
  }

  finish(trailers: Uint8Array): void {
    if (this.isFinished || this.trailers !== null) return;
    this.trailers = trailers;
    this.pump();
  }

  answer(frames: AnswerFrames, body: Uint8Array): void {
    const { port } = this;
    const { length } = body;
    if (
      this.isAbandoned ||
      length > this.windowBytes ||
      length > port.windowBytes ||
      length > frameBytesMax ||
      port.isFull
    )
      return this.answerInParts(frames, body);
    frames.write(port.output, this.id, body);
    port.windowBytes -= length;
    this.isFinished = true;
    port.finished(this);
    port.written();
  }

  private answerInParts({ headers, trailers }: AnswerFrames, body: Uint8Array): void {
    this.begin(headers);
    if (!this.isAbandoned) this.write(new Uint8Array(body));
    this.finish(trailers);
  }

  /** Sends what there is room for. */
  pump(): void {
    const { port } = this;
    const queue = this.queue ?? [];
    for (let first = queue[0]; first !== undefined && !this.isAbandoned; first = queue[0]) {
      const length = Math.min(first.length, this.windowBytes, port.windowBytes, frameBytesMax);
      if (length <= 0 || port.isFull) {
        this.wasFull = true;
        port.written();
        return port.blocked(this);
      }
      this.writeData(first, 0, length);
      this.queuedBytes -= length;
      if (length === first.length) queue.shift();
      else queue[0] = first.subarray(length);
    }
    if (this.trailers !== null) return this.end(this.trailers);
    port.written();
    if (!this.wasFull || this.queuedBytes > drainedBytes) return;
    this.wasFull = false;
    this.receiver?.drained();
  }

  /** The client is gone, or does not want the answer. */
  abandon(): void {
    if (this.isAbandoned) return;
    this.isAbandoned = true;
    this.queue = null;
    this.queuedBytes = 0;
    if (this.isFinished) return;
    const isWorking = this.trailers === null && this.receiver?.cancelled() === true;
    if (!isWorking) this.end(new Uint8Array(0));
  }

  private end(trailers: Uint8Array): void {
    if (this.isFinished) return;
    this.isFinished = true;
    if (!this.isAbandoned) this.writeHeaders(trailers, frameFlags.endStream);
    this.port.finished(this);
    this.port.written();
  }

  private writeHeaders(block: Uint8Array, flags: number): void {
    const { output } = this.port;
    const first = Math.min(block.length, frameBytesMax);
    const isWhole = first === block.length;
    const type = frameTypes.headers;
    writeFrameHeader(output, {
      type,
      flags: flags | (isWhole ? frameFlags.endHeaders : 0),
      stream: this.id,
      length: first,
    });
    output.bytes(isWhole ? block : block.subarray(0, first));
    for (let at = first; at < block.length;) {
      const length = Math.min(block.length - at, frameBytesMax);
      const last = at + length === block.length ? frameFlags.endHeaders : 0;
      writeFrameHeader(output, { type: frameTypes.continuation, flags: last, stream: this.id, length });
      output.bytes(block.subarray(at, (at += length)));
    }
  }

  private writeData(bytes: Uint8Array, start: number, end: number): void {
    const { output } = this.port;
    const length = end - start;
    writeFrameHeader(output, { type: frameTypes.data, flags: 0, stream: this.id, length });
    output.copy(bytes, start, end);
    this.windowBytes -= length;
    this.port.windowBytes -= length;
  }
}
