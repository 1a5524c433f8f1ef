/** The limits of the TCP transport, with their defaults. */

/** Every queue and every wait of the transport. */
export interface TcpLimits {
  /** The largest frame sent and accepted. At least one append of the most payload, with one payload of the largest size on top. Bytes. */
  readonly frameBytesMax: number;
  /** What may wait for one peer; a peer that reads more slowly loses messages instead. At least one frame. Bytes. */
  readonly sendQueueBytesMax: number;
  /** The first wait before a lost connection is dialled again; it doubles with every failure. Milliseconds. */
  readonly reconnectMinMs: number;
  /** The longest such wait. Well below an election timeout, so that a peer that is back is not taken for dead. Milliseconds. */
  readonly reconnectMaxMs: number;
  /** When an attempt to connect is given up. The handshakes that follow may take {@link drainTimeoutMs}. Milliseconds. */
  readonly connectTimeoutMs: number;
  /**
   * When a connection on which no write completes, or from which no sign comes that it was read, is taken for dead and dialled
   * again; the next one after twice as long, and so on up to four times, until one lasts. Milliseconds.
   */
  readonly drainTimeoutMs: number;
  /** When an accepted connection is closed that has not proved the key of the cluster, or not sent the rest of a frame. Milliseconds. */
  readonly silenceTimeoutMs: number;
  /** How long a node that is no peer any more can still be sent to: long enough to tell it that it has left. Milliseconds. */
  readonly farewellMs: number;
}

export const defaultTcpLimits: TcpLimits = {
  frameBytesMax: 8 * 1024 * 1024,
  sendQueueBytesMax: 32 * 1024 * 1024,
  reconnectMinMs: 20,
  reconnectMaxMs: 250,
  connectTimeoutMs: 1000,
  drainTimeoutMs: 5000,
  silenceTimeoutMs: 30_000,
  farewellMs: 60_000,
};

/** How often connections are looked for that are open and dead. Milliseconds. */
export function sweepMs({ drainTimeoutMs, silenceTimeoutMs }: TcpLimits): number {
  return Math.min(drainTimeoutMs, silenceTimeoutMs) / 4;
}
