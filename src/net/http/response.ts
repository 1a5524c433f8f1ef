/** A response as plain values. Building and reading a web `Response` costs more than the rest of a small request. */
import { AssertionError } from "../../lib/assert.ts";
import { reportInternalError } from "./failure_boundary.ts";

export class ServerResponse {
  readonly status: number;
  /** Names are lowercase. */
  readonly headers: Readonly<Record<string, string>>;

  constructor(
    /** A stream is sent incrementally until it ends. Any other body is sent at once. */
    readonly body: string | Uint8Array | ReadableStream<Uint8Array> | null,
    { status = 200, headers = {} }: Partial<Pick<ServerResponse, "status" | "headers">> = {},
  ) {
    this.status = status;
    this.headers = headers;
  }
}

/**
 * A piece of a streamed body that forms one HTTP chunk, or one WebSocket message, with the next `restBytes`. Those bytes must be
 * parts too; anything else aborts the response.
 */
export class ChunkPart extends Uint8Array {
  restBytes = 0;
}

/** A view of `bytes`. */
export function chunkPart(bytes: Uint8Array<ArrayBuffer>, restBytes: number): ChunkPart {
  return Object.assign(new ChunkPart(bytes.buffer, bytes.byteOffset, bytes.length), { restBytes });
}

const emptyBytes = new Uint8Array(0);

/** The body of a response that is not streamed. */
export function bodyBytesOf({ body }: ServerResponse): Uint8Array {
  return typeof body === "string" ? Buffer.from(body) : body instanceof Uint8Array ? body : emptyBytes;
}

/** Reports an exception that a request handler did not catch. The response reveals nothing about it. */
export function internalErrorResponse(error: unknown): ServerResponse {
  reportInternalError("request", error);
  const text = "Internal error: the outcome of the request is unknown. See the node's log.\n";
  return new ServerResponse(text, { status: 500, headers: { "content-type": "text/plain" } });
}

/** Handlers abort a streaming body on purpose by failing it, so only the error classes of bugs are reported. */
export function reportBodyError(error: unknown): void {
  if ([AssertionError, TypeError, RangeError, ReferenceError].some((kind) => error instanceof kind))
    reportInternalError("request", error);
}
