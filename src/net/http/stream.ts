/** A TCP connection for the HTTP server. It hides the differences between Bun and Deno, and contains no HTTP logic. */
import type { ClientConnection } from "./client_connection.ts";

export interface ByteStream {
  /** Complete once data has arrived from the client. */
  readonly client: ClientConnection;
  /**
   * Sends `bytes` in order, and copies any part that cannot be sent at once. Does nothing after the stream has ended.
   */
  write(bytes: Uint8Array): void;
  /** The bytes that were written but not yet sent. */
  readonly bufferedBytes: number;
  /** Declares how many bytes the protocol holds in its own queues, for the node's output budget. */
  setQueuedBytes?(bytes: number): void;
  /** Stops and starts {@link StreamReceiver.data}. */
  pause(): void;
  resume(): void;
  /** Nothing more will be written; the peer may still send. */
  end(): void;
  /** Closes the connection at once. */
  destroy(): void;
}

export interface StreamReceiver {
  /** The receiver owns `bytes`. */
  data(bytes: Uint8Array): void;
  /** All output has been sent. */
  drained(): void;
  /** The peer has closed its side, but may still read. */
  ended(): void;
  /** Called once, as the last callback. */
  closed(): void;
}

export interface StreamListener {
  readonly port: number;
  /**
   * Resolves once the port is bound, and rejects if binding fails asynchronously. Omitted if binding is synchronous.
   */
  readonly bound?: Promise<void>;
  /** Stops accepting connections. Open connections stay open. */
  close(): void;
  /** Resolves once the port is free after {@link close}. Omitted if closing is synchronous. */
  readonly released?: Promise<void>;
}

/** Starts listening. Throws the runtime's error. Only listeners on `node:net` support `path`, a Unix socket. */
export type Listen = (
  address: { readonly hostname: string; readonly port: number; readonly path?: string },
  accept: (stream: ByteStream) => StreamReceiver,
) => StreamListener;
