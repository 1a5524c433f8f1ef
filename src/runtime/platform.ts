/** The time, randomness and connections of a process. The simulator gives each node and client its own. */
import { fetchOnce, type SingleRequest } from "./fetch_once.ts";
import { type ProcessIdentity, processIdentity } from "./process_identity.ts";
import { systemClock } from "./system_clock.ts";
import { openWebSocket, type WebSocketOptions } from "./web_socket.ts";
import { lookupAddresses } from "./host_addresses.ts";

export interface Platform {
  readonly clock: typeof systemClock;
  /** Milliseconds since 1970. Unlike the clock, it may jump in both directions. */
  wallTime(): number;
  /** Suitable for secrets. */
  randomBytes(length: number): Uint8Array;
  /** Resolves the host of `endpoint` and connects to it. */
  openWebSocket(endpoint: string, path: string, options: WebSocketOptions): ClientSocket;
  /** See {@link fetchOnce}. */
  fetch(url: string, request: SingleRequest): Promise<FetchResponse>;
  /** See {@link lookupAddresses}. Without it, each name counts as one address. */
  readonly lookup?: typeof lookupAddresses | undefined;
  /** A simulated process has none. */
  identity?(): ProcessIdentity;
}

export type FetchResponse = Pick<Response, "status" | "ok" | "headers" | "body" | "arrayBuffer">;

/** The part of a WebSocket that a client uses. */
export interface ClientSocket {
  readonly readyState: number;
  binaryType: string;
  onopen: (() => void) | null;
  onmessage: ((event: { readonly data: unknown }) => void) | null;
  onclose: ((event: { readonly reason: string }) => void) | null;
  send(data: Uint8Array<ArrayBuffer>): void;
  close(): void;
  /** Closes without the closing handshake, if the runtime can. */
  terminate?(): void;
}

export const systemPlatform: Platform = {
  clock: systemClock,
  wallTime: () => Date.now(),
  randomBytes: (length) => crypto.getRandomValues(new Uint8Array(length)),
  openWebSocket: (endpoint, path, options) => openWebSocket(endpoint, path, options) as unknown as ClientSocket,
  fetch: fetchOnce,
  lookup: lookupAddresses,
  identity: processIdentity,
};

/** `length` random bytes as hexadecimal digits. */
export function randomHex(platform: Platform, length: number): string {
  return platform.randomBytes(length).toHex();
}
