/** The interfaces between the HTTP/2 server and its request handlers. */
import type { ClientConnection } from "../http/client_connection.ts";
import type { ResponseFrames } from "./response_frames.ts";
import type { HeaderField } from "./static_table.ts";

/** Receives requests. */
export interface Http2Handler {
  /** Called once the request headers are complete. Returns the receiver of the body. With a `refusal`, it must end the response at once. */
  request(stream: ResponseStream, headers: readonly HeaderField[], refusal?: string | null): RequestReceiver;
}

export interface RequestReceiver {
  /** The next part of the body, maybe empty, and whether it was the last. The receiver owns `bytes`. */
  data(bytes: Uint8Array, isLast: boolean): void;
  /** The client has read the output, so more can be written. */
  drained(): void;
  /**
   * The client has cancelled or disconnected, and no more data follows. Returns whether work continues that will end
   * with {@link ResponseStream.finish}.
   */
  cancelled(): boolean;
  /** The response has ended, in whatever way. No more data is delivered. */
  closed?(): void;
  /** Called periodically until the client has ended its request. */
  stillIncomplete?(): void;
}

/** The response to one request. Its methods do nothing after it has ended. */
export interface ResponseStream {
  readonly client: ClientConnection;
  /** The output that was written but not yet sent. Bytes. */
  readonly unreadBytes: number;
  /** Whether the stream should take no further request until it has drained. */
  readonly isBacklogged: boolean;
  /** Sends a header block. Must be called first. */
  begin(headers: Uint8Array): void;
  /** Sends a part of the body under flow control. The caller must not modify `bytes` afterwards. */
  write(bytes: Uint8Array): void;
  /** Sends a small part of the body if the client has room for it now, and returns whether it did. Does not keep `bytes`. */
  tryWrite(bytes: Uint8Array): boolean;
  /** Ends the response after its body, with or without trailers. */
  finish(trailers: Uint8Array | null): void;
  /** Sends headers, body and trailers at once, which is cheapest. The caller may modify `body` afterwards. */
  respond(frames: ResponseFrames, body: Uint8Array): void;
  /** Whether to discard the rest of a request after an early response. Otherwise the stream is reset. */
  drainsRequest: boolean;
  /** Aborts the stream with an HTTP/2 error code. */
  reset(code: number): void;
  /** Reports an exception of the handler and aborts the stream. */
  fail(error: unknown): void;
  /** Stops and restarts extending the client's window for this stream. */
  pause(): void;
  resume(): void;
  /** Extends the client's window by `bytes` at once, for a message that is known to be larger. */
  allow(bytes: number): void;
  /** Calls `start` when the connection has room for another response, unless the stream is cancelled first. */
  pace(start: () => void): void;
}
