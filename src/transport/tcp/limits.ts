/** The limits of the TCP transport, with their defaults. */

/** All queue sizes and timeouts of the transport. */
export interface TcpLimits {
  /** The largest frame sent or accepted. Must fit a full append plus one payload of the maximum size. Bytes. */
  readonly frameBytesMax: number;
  /** The send queue limit for one peer, beyond which messages are dropped. At least one frame. Bytes. */
  readonly sendQueueBytesMax: number;
  /** The initial reconnect backoff. It doubles with every failure. Milliseconds. */
  readonly reconnectMinMs: number;
  /**
   * The maximum backoff. Well below an election timeout, so that a restarted peer is not considered dead. Milliseconds.
   */
  readonly reconnectMaxMs: number;
  /** The connect timeout. The handshakes that follow may take {@link drainTimeoutMs}. Milliseconds. */
  readonly connectTimeoutMs: number;
  /**
   * The stall timeout: a connection with no completed write or no acknowledgement for this long is replaced. It doubles
   * with each replacement, up to four times this value, until a connection lasts. Milliseconds.
   */
  readonly drainTimeoutMs: number;
  /** How long an inbound connection may take to prove the cluster key, or to complete a frame. Milliseconds. */
  readonly silenceTimeoutMs: number;
  /** How long a removed peer stays reachable, so that it can be notified of its removal. Milliseconds. */
  readonly removalGraceMs: number;
}

export const defaultTcpLimits: TcpLimits = {
  frameBytesMax: 8 * 1024 * 1024,
  sendQueueBytesMax: 32 * 1024 * 1024,
  reconnectMinMs: 20,
  reconnectMaxMs: 250,
  connectTimeoutMs: 1000,
  drainTimeoutMs: 5000,
  silenceTimeoutMs: 30_000,
  removalGraceMs: 60_000,
};

/** The interval of the check for dead connections. Milliseconds. */
export function sweepMs({ drainTimeoutMs, silenceTimeoutMs }: TcpLimits): number {
  return Math.min(drainTimeoutMs, silenceTimeoutMs) / 4;
}
