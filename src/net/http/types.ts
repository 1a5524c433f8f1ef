/** The options, requests and responses of the HTTP and WebSocket server. */

import type { ClientConnection } from "./client_connection.ts";
import type { ServerResponse } from "./response.ts";
import type { InputBudget } from "./input_budget.ts";
import type { ConnectionTimeouts } from "./limits.ts";
import type { OutputBudget } from "./output_budget.ts";
import type { ByteStream, Listen, StreamReceiver } from "./stream.ts";
import type { Holdings, Reservation } from "../../lib/memory/mod.ts";

export interface ServeOptions {
  readonly hostname: string;
  /** 0 lets the system choose a port; see {@link HttpServer.port}. */
  readonly port: number;
  /**
   * Handles a request. The handler limits the body that it reads. An exception is reported as an internal error and
   * becomes status 500. A streaming response has the header `transfer-encoding`.
   */
  readonly fetch: (request: ServerRequest, upgrade: Upgrade) => Promise<ServerResponse>;
  readonly webSocket: WebSocketHandler;
  /** Takes over connections that start with the HTTP/2 preface. Without it, they get status 505. */
  readonly http2?: (stream: ByteStream) => SwitchedProtocol;
  readonly timeouts?: ConnectionTimeouts;
  /** Servers that are given the same object share one budget of connections. Default: no limit. */
  readonly connectionLimit?: ConnectionLimit;
  /** The listener that accepts connections, such as `listenWithTls`. Default: the runtime's TCP listener. */
  readonly listen?: Listen | undefined;
  /** Whether `listen` terminates TLS, which takes most of the memory of a connection. */
  readonly hasTls?: boolean;
  readonly revocations?: Revocations;
}

/**
 * The server shuts down the connections of a certificate when it is revoked or expires, so that a client with a new
 * certificate connects again. That is only a courtesy: the handlers must deny the requests.
 */
export interface Revocations {
  /** Returns a function that stops the calls of `listener`. */
  onRevoked(listener: () => void): () => void;
  /** Also true after the expiry. */
  isRevoked(client: ClientConnection): boolean;
  /** Whether the certificate expired so long ago that the connection is cut, with all its requests and streams. */
  isOverdue(client: ClientConnection): boolean;
}

/** A received request. Parts that a web `Request` would normalize or reject stay as the client sent them. */
export interface ServerRequest {
  readonly method: string;
  /** An absolute URL with the path and query as they were sent. Its host is meaningless. */
  readonly url: string;
  /** Names must be in lower case. */
  readonly headers: { get(name: string): string | null; has(name: string): boolean };
  /** Null if there is no body. Can be read once, and applies backpressure to the client. */
  readonly body: AsyncIterable<Uint8Array> | null;
  readonly client: ClientConnection;
  /** Lets the client send `bytes` more of the body at once. Only HTTP/2 would otherwise take a round trip for each window. */
  readonly allow?: (bytes: number) => void;
  /**
   * Sets the one listener that is called if the client stops sending or cancels before the response. It may be gone.
   * Over HTTP/1.1, this also holds while a streamed response is sent.
   */
  readonly onEnd?: (listener: () => void) => void;
  /** Disposes of `resource` when the response, or the WebSocket that it opens, has ended. Only HTTP/1.1 has this. */
  readonly keep?: (resource: Disposable) => void;
}

/** What a node lacks for another connection. */
export type Shortage = "descriptors" | "memory";

export interface ConnectionLimit {
  /** Called whenever a client connects. */
  connectionsMax(): number;
  /** How long a connection may wait for its first request before another client can take its place. Milliseconds. */
  readonly idleMsMin: number;
  /** The response to a client beyond the limit. */
  rejectionResponse(shortage: Shortage): ServerResponse;
  /** Called when an idle connection was closed to make room for another. */
  onIdleClosed(shortage: Shortage): void;
  /** Called when connections were closed because the data needs their memory. `largest` held the most. */
  onEvicted?(count: number, largest: string): void;
  /** Counts the memory of these connections. Default: no limit. */
  readonly holdings?: Holdings;
  /** The budget for the unsent output of these connections. Default: each server has its own. */
  readonly output?: OutputBudget;
  /** The same for their unprocessed HTTP/1.1 and WebSocket input. */
  readonly input?: InputBudget;
  /** Connections beyond the limit that only other nodes may use. */
  readonly reserve?: { size(): number; isPeer(request: ServerRequest): boolean };
}

/** WebSocket or HTTP/2 on a connection that the HTTP/1.1 server accepted. */
export interface SwitchedProtocol extends StreamReceiver {
  /** Whether the connection can be closed without interrupting anything. */
  readonly isIdle: boolean;
  /** Starts an orderly shutdown. */
  shutDown(): void;
  /** Closes a connection that has received nothing yet, and gives the client the reason. */
  refuse?(reason: Uint8Array): void;
  /** Pings the client. Returns false if the client has shown no activity since the previous call. */
  probe(): boolean;
  /** Enforces the protocol's own timeouts. */
  sweep?(now: number, timeouts: ConnectionTimeouts): void;
}

/**
 * Upgrades the request's connection to a WebSocket, and adds `headers` to the response. Returns the response that
 * `fetch` must return, or null if the request is not a WebSocket handshake.
 */
export type Upgrade = (headers: Readonly<Record<string, string>>) => ServerResponse | null;

export interface WebSocketHandler {
  /** The largest message accepted, in bytes; a connection that sends a larger one is closed (1009). */
  readonly messageBytesMax: number;
  /** Sends text, and accepts text without validating it. Otherwise a connection that sends text is closed (1003). */
  readonly isText?: boolean;
  /** Called after `fetch` has accepted a handshake. Returns the receiver of the connection's messages. */
  open(socket: ServerWebSocket, handshake: ServerRequest): WebSocketReceiver;
}

export interface MessageClaim {
  readonly memory: Reservation;
  readonly patienceMs: number;
  reject(): void;
}

export interface WebSocketReceiver {
  /**
   * Opens the reservation for the large message that begins with `head`. The connection is not read further until that
   * has room. If the connection has been behind for `patienceMs` by then, the message is discarded and `reject` is called.
   */
  reserve?(head: Uint8Array): MessageClaim | null;
  /** The receiver owns `data`, and closes `memory`. */
  message(data: Uint8Array, memory?: Reservation): void;
  /** All output has been sent. */
  drained?(): void;
  /** Called once; no message follows. */
  close(): void;
}

/** One WebSocket as the server sees it. */
export interface ServerWebSocket {
  /** Copies `data`; does nothing once the connection is closed. With `hasMore`, the next call continues the message. */
  send(data: Uint8Array<ArrayBuffer>, hasMore?: boolean): void;
  /** Bytes passed to `send` that the peer has not read yet. */
  readonly bufferedBytes: number;
  /** Stops the delivery of messages until every `owner` has resumed it. A backlog of output also stops delivery. */
  pause(owner: object): void;
  resume(owner: object): void;
  close(code: number, reason: string): void;
}

export interface HttpServer {
  /** If {@link ServeOptions.port} was 0, this is 0 until the port is bound. */
  readonly port: number;
  /**
   * Resolves once the port is bound. If binding fails asynchronously, rejects with the error that `serve` would throw.
   */
  readonly bound: Promise<void>;
  /** How many clients are connected. */
  readonly connections: number;
  /** Stops listening, gives responses in flight a short grace period, and closes every connection. Idempotent. */
  stop(): Promise<void>;
}
