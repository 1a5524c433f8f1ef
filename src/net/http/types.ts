/** What a server of HTTP and WebSocket is given, what it hands to its routes, and what it gives back. */

import type { ClientConnection } from "./client_connection.ts";
import type { ServerResponse } from "./response.ts";
import type { ConnectionTimeouts } from "./limits.ts";
import type { OutputBudget } from "./output_budget.ts";
import type { ByteStream, Listen, StreamReceiver } from "./stream.ts";

export interface ServeOptions {
  readonly hostname: string;
  /** 0 lets the system choose; {@link HttpServer.port} tells. */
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
  /** What takes the connections, such as `listenWithTls`; without it the TCP of the runtime. */
  readonly listen?: Listen | undefined;
}

/** A request as the server took it in. What a web `Request` would change or refuse is as the client sent it. */
export interface ServerRequest {
  readonly method: string;
  /** Absolute, its path and query as they were sent; its host means nothing. */
  readonly url: string;
  /** Asked by names in small letters. */
  readonly headers: { get(name: string): string | null; has(name: string): boolean };
  /** Null where there is none. May be read once; a client that sends faster is held back. */
  readonly body: AsyncIterable<Uint8Array> | null;
  readonly client: ClientConnection;
}

export interface ConnectionLimit {
  /** Asked when a client connects. */
  connectionsMax(): number;
  /** How long a connection may wait for its first request before another client can take its place. Milliseconds. */
  readonly idleMsMin: number;
  /** The answer to a client beyond the limit. */
  refuse(): ServerResponse;
  /** Called when an idle connection was closed to make room for another. */
  closedIdle(): void;
  /** The budget for the unsent output of these connections. Default: each server has its own. */
  readonly output?: OutputBudget;
  /** Connections beyond the limit that only other nodes may use. */
  readonly reserve?: { size(): number; isPeer(request: ServerRequest): boolean };
}

/** WebSocket or HTTP/2 on a connection that the HTTP/1.1 server accepted. */
export interface SwitchedProtocol extends StreamReceiver {
  /** Whether the connection can be closed without interrupting anything. */
  readonly isIdle: boolean;
  /** Starts an orderly shutdown. */
  leave(): void;
  /** Pings the client. Returns false if the client has shown no activity since the previous call. */
  probe(): boolean;
  /** Enforces the protocol's own timeouts. */
  sweep?(now: number, timeouts: ConnectionTimeouts): void;
}

/**
 * Makes the connection of the request a WebSocket, with `headers` in the answer, and returns what `fetch` must return;
 * null if the request is no WebSocket handshake.
 */
export type Upgrade = (headers: Readonly<Record<string, string>>) => ServerResponse | null;

export interface WebSocketHandler {
  /** The largest message accepted, in bytes; a connection that sends a larger one, or text, is closed (1009, 1003). */
  readonly messageBytesMax: number;
  /** A connection was made, by a handshake that `fetch` let pass: returns the receiver of its messages. */
  open(socket: ServerWebSocket, handshake: ServerRequest): WebSocketReceiver;
}

export interface WebSocketReceiver {
  /** The receiver owns `data`. */
  message(data: Uint8Array): void;
  /** All output has left. */
  drained?(): void;
  /** Called once; no message follows. */
  close(): void;
}

/** One WebSocket as the server sees it. */
export interface ServerWebSocket {
  /** Copies `data`; does nothing once the connection is closed. */
  send(data: Uint8Array<ArrayBuffer>): void;
  /** Bytes handed to `send` that the peer has not taken yet. */
  readonly bufferedBytes: number;
  /** Stops the delivery of messages until every `owner` has resumed it. A backlog of output also stops delivery. */
  pause(owner: object): void;
  resume(owner: object): void;
  close(code: number, reason: string): void;
}

export interface HttpServer {
  /** 0 until it is bound, where {@link ServeOptions.port} was. */
  readonly port: number;
  /** Resolves once the port is bound. Rejects as `serve` throws, where only the system's later answer tells. */
  readonly bound: Promise<void>;
  /** How many clients are connected. */
  readonly connections: number;
  /** Stops listening, gives answers that are being sent a moment to finish, and closes every connection. May be called again. */
  stop(): Promise<void>;
}
