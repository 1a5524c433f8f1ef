/** A TCP connection as the HTTP server sees it: what Bun and Deno do differently about one, and no byte of HTTP. */
import type { ClientConnection } from "./client_connection.ts";

export interface ByteStream {
  /** Complete once something has come from the client. */
  readonly client: ClientConnection;
  /** Sends `bytes` after all that was written before; copies what does not leave at once. Does nothing after the end. */
  write(bytes: Uint8Array): void;
  /** What was written and has not left. */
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
  /** All that was written has left. */
  drained(): void;
  /** The peer sends no more; it may still read. */
  ended(): void;
  /** Called once, and nothing after it. */
  closed(): void;
}

export interface StreamListener {
  readonly port: number;
  /** Resolves once the port is bound, and rejects where that fails after the call; left out where it is bound at once. */
  readonly bound?: Promise<void>;
  /** Takes no more connections; those that are open stay. */
  close(): void;
}

/** Listens. Throws as the runtime does. */
export type Listen = (
  address: { readonly hostname: string; readonly port: number },
  accept: (stream: ByteStream) => StreamReceiver,
) => StreamListener;
