/** The queue sizes, windows and timeouts of the UDP transport. */

export interface DatagramLimits {
  /** The largest frame sent or accepted. Must fit a full append plus one payload of the maximum size. Bytes. */
  readonly frameBytesMax: number;
  /**
   * The limit of queued and unacknowledged data for one peer, beyond which messages are dropped. At least one frame.
   * Bytes.
   */
  readonly sendQueueBytesMax: number;
  /**
   * The buffer for one peer's incomplete and out-of-order frames. The sender also respects it. At least two frames.
   * Bytes.
   */
  readonly assemblyBytesMax: number;
  /** The overhead counted for each buffered frame, which bounds the number of small frames. Bytes. */
  readonly frameKeepingBytes: number;
  /** How long an incomplete frame is kept without a new fragment. Milliseconds. */
  readonly assemblyMs: number;
  /** How long ordered frames wait for a missing one, in case the notice that it was abandoned is lost. Milliseconds. */
  readonly gapMs: number;
  /**
   * How long a frame with entries is retransmitted without progress. By then the leader has resent them. Milliseconds.
   */
  readonly bulkTtlMs: number;
  /** The same for other frames, which newer ones supersede. Milliseconds. */
  readonly urgentTtlMs: number;
  /** The initial and minimum congestion window. Bytes. */
  readonly windowBytesMin: number;
  /** Urgent messages may exceed the window by this, so that no backlog silences a leader. Bytes. */
  readonly urgentBytesMax: number;
  /** The minimum retransmission timeout. It allows for a receiver that is writing to its disk. Milliseconds. */
  readonly resendMinMs: number;
  /** The maximum retransmission timeout. Milliseconds. */
  readonly resendMaxMs: number;
  /** How long an acknowledgement waits to be piggybacked. Well below {@link resendMinMs}. Milliseconds. */
  readonly ackDelayMs: number;
  /** The interval of hellos to a peer that has not responded. Milliseconds. */
  readonly helloMs: number;
  /** The minimum interval between responses to unverified senders. Milliseconds. */
  readonly helloGapMs: number;
  /** The silence after which a peer is pinged. Milliseconds. */
  readonly pingMs: number;
  /** The silence after which a peer is considered disconnected. Milliseconds. */
  readonly silenceMs: number;
  /** How long a removed peer stays reachable, so that it can be notified of its removal. Milliseconds. */
  readonly removalGraceMs: number;
}

/** The largest datagram that fits any path, including tunnels. Bytes. */
export const safeDatagramBytes = 1200;
/** The largest datagram that macOS sends with the default `net.inet.udp.maxdgram`. Bytes. */
export const macDatagramBytes = 9216;
/** The fallback sizes if the kernel rejects a datagram as too large. Every host accepts the last one. Bytes. */
const fallbackSizes = [macDatagramBytes, safeDatagramBytes, 548];

/** The largest fallback size below `rejectedBytes`; null if there is none. */
export function nextFallbackSize(rejectedBytes: number): number | null {
  return fallbackSizes.find((size) => size < rejectedBytes) ?? null;
}

/** The limits of one link. */
export interface LinkLimits extends DatagramLimits {
  /** The maximum bytes in flight: what the kernel buffers for a busy process. */
  readonly windowBytesMax: number;
}

export const defaultDatagramLimits: DatagramLimits = {
  frameBytesMax: 8 * 1024 * 1024,
  sendQueueBytesMax: 32 * 1024 * 1024,
  assemblyBytesMax: 16 * 1024 * 1024,
  frameKeepingBytes: 128,
  assemblyMs: 5000,
  gapMs: 1000,
  bulkTtlMs: 3000,
  urgentTtlMs: 1000,
  windowBytesMin: 48 * 1024,
  urgentBytesMax: 16 * 1024,
  resendMinMs: 20,
  resendMaxMs: 400,
  ackDelayMs: 5,
  helloMs: 250,
  helloGapMs: 10,
  pingMs: 1000,
  silenceMs: 3000,
  removalGraceMs: 60_000,
};
