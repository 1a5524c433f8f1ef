/** The body of a request on its way from the connection to the handler: takes its framing off, and holds back a client that sends faster. */
import { BadRequest } from "./head.ts";

/** What is kept of a body that its handler has not taken, before the connection is paused. Bytes. */
const waitingBytesMax = 256 * 1024;
/** The longest line that says how long a chunk is, and the longest trailer. Bytes. */
const lineBytesMax = 8 * 1024;

export interface BodyPort {
  /** The handler wants the body: a client that asked first may send it. */
  wanted(): void;
  pause(): void;
  resume(): void;
}

export class RequestBody implements AsyncIterable<Uint8Array> {
  /** Whether all of it has come. */
  complete = false;
  private readonly chunks: Uint8Array[] = [];
  private waitingBytes = 0;
  private wake: (() => void) | null = null;
  private failure: Error | null = null;
  private abandoned = false;
  /** Bytes up to the end of the body, or of the chunk. */
  private left: number;
  private chunkState: "none" | "size" | "data" | "dataEnd" | "trailer";

  constructor(
    length: number | "chunked",
    private readonly port: BodyPort,
  ) {
    this.left = length === "chunked" ? 0 : length;
    this.chunkState = length === "chunked" ? "size" : "none";
    this.complete = length === 0;
  }

  /** How much is still to come; infinite where that is unknown. */
  get missingBytes(): number {
    return this.complete ? 0 : this.chunkState === "none" ? this.left : Infinity;
  }

  /** Takes what belongs to the body, and returns the rest: what follows it, or the beginning of a line that is not whole yet. */
  take(bytes: Uint8Array): Uint8Array {
    let rest = bytes;
    while (!this.complete && rest.length > 0) {
      if (this.chunkState === "none" || this.chunkState === "data") {
        const part = rest.subarray(0, this.left);
        this.push(part);
        this.left -= part.length;
        rest = rest.subarray(part.length);
        if (this.left === 0 && this.chunkState === "none") this.complete = true;
        else if (this.left === 0) this.chunkState = "dataEnd";
        continue;
      }
      const end = rest.indexOf(10);
      if (end === -1) {
        if (rest.length > lineBytesMax) throw new BadRequest(400, "a line of the body is too long");
        break;
      }
      this.readLine(Buffer.from(rest.subarray(0, end)).toString("latin1").replace(/\r$/, ""));
      rest = rest.subarray(end + 1);
    }
    if (this.complete) this.wake?.();
    return rest;
  }

  /** Nothing more comes. */
  fail(error: Error): void {
    this.failure ??= error;
    this.wake?.();
  }

  /** Ends the reading: what still arrives is dropped. */
  abandon(): void {
    this.abandoned = true;
    this.chunks.length = 0;
    this.waitingBytes = 0;
    this.port.resume();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    this.port.wanted();
    for (;;) {
      const chunk = this.chunks.shift();
      if (chunk !== undefined) {
        this.waitingBytes -= chunk.length;
        if (this.waitingBytes === 0) this.port.resume();
        yield chunk;
      } else if (this.complete) return;
      else if (this.failure !== null) throw this.failure;
      else {
        await new Promise<void>((resolve) => {
          this.wake = resolve;
        });
        this.wake = null;
      }
    }
  }

  private push(part: Uint8Array): void {
    if (this.abandoned || part.length === 0) return;
    this.chunks.push(part);
    this.waitingBytes += part.length;
    if (this.waitingBytes > waitingBytesMax) this.port.pause();
    this.wake?.();
  }

  private readLine(line: string): void {
    if (this.chunkState === "dataEnd") {
      if (line !== "") throw new BadRequest(400, "a chunk does not end where it says");
      this.chunkState = "size";
    } else if (this.chunkState === "trailer") {
      if (line === "") this.complete = true; // trailers say nothing that is asked for here
    } else {
      const [, size] = /^([0-9a-f]{1,12})[ \t]*(?:;.*)?$/i.exec(line) ?? [];
      if (size === undefined) throw new BadRequest(400, "a chunk does not say how long it is");
      this.left = parseInt(size, 16);
      this.chunkState = this.left === 0 ? "trailer" : "data";
    }
  }
}
