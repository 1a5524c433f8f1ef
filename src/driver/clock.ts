/**
 * The time interface: a monotonic clock and two ways to schedule a callback. The simulator has its own implementation.
 */
import type { Millis } from "../raft/mod.ts";

export interface Clock {
  /** Milliseconds since an arbitrary origin. Monotonic, and may be fractional. */
  now(): Millis;
  /** Calls `callback` once, no earlier than `deadline`. Returns a function that cancels the call. */
  at(deadline: Millis, callback: () => void): () => void;
  /** Calls `callback` once, after the events that have already arrived were delivered. */
  defer(callback: () => void): void;
}
