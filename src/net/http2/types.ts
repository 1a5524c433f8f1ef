/** What the HTTP/2 server is given, and what it hands to those that answer requests. */
import type { ClientConnection } from "../http/client_connection.ts";
import type { AnswerFrames } from "./answer_frames.ts";
import type { HeaderField } from "./static_table.ts";

/** Takes in requests. */
export interface Http2Handler {
  /** A request has begun, with all its headers. Returns what takes in its body. */
  request(stream: AnswerStream, headers: readonly HeaderField[]): RequestReceiver;
}

export interface RequestReceiver {
  /** The next part of the body, maybe empty, and whether it was the last. The receiver owns `bytes`. */
  data(bytes: Uint8Array, isLast: boolean): void;
  /** The client has taken what was written: there is room for more. */
  drained(): void;
  /** The client has given up, or is gone: nothing follows. Returns whether work goes on that ends with {@link AnswerStream.finish}. */
  cancelled(): boolean;
  /** The response has ended, in whatever way. No more data is delivered. */
  closed?(): void;
}

/** The answer to one request. Does nothing after its end. */
export interface AnswerStream {
  readonly client: ClientConnection;
  /** What was written and has not left. Bytes. */
  readonly unreadBytes: number;
  /** Sends a header block, before all else. */
  begin(headers: Uint8Array): void;
  /** Sends a part of the body, as fast as the client takes it. `bytes` must not change any more. */
  write(bytes: Uint8Array): void;
  /** Sends a small part of the body if the client has room for it now, and returns whether it did. Does not keep `bytes`. */
  tryWrite(bytes: Uint8Array): boolean;
  /** Ends the response after its body, with or without trailers. */
  finish(trailers: Uint8Array | null): void;
  /** All three at once, which is the cheapest. `body` may change afterwards. */
  answer(frames: AnswerFrames, body: Uint8Array): void;
  /** Whether to discard the rest of a request after an early response. Otherwise the stream is reset. */
  drainsRequest: boolean;
  /** Aborts the stream with an HTTP/2 error code. */
  reset(code: number): void;
  /** Reports an exception of the handler and aborts the stream. */
  fail(error: unknown): void;
  /** Stops and restarts extending the client's window for this stream. */
  pause(): void;
  resume(): void;
  /** Calls `start` when the connection has room for another response, unless the stream is cancelled first. */
  pace(start: () => void): void;
}
