/**
 * Admission control for writes. Beyond some number of queued bytes, more load only adds latency. The limit adapts: it
 * shrinks while requests wait too long and grows while waits are short. An overloaded leader thus rejects requests
 * immediately and completes the admitted ones quickly.
 */
import type { Millis } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";

/** The size of one request. */
export interface RequestSize {
  readonly bytes: number;
  readonly count: number;
}

/** The lowest value of the adaptive limit. Bytes. */
const limitBytesMin = 1024 * 1024;
/** The initial limit, before the machine's speed is known. Bytes. */
const initialLimitBytes = 4 * 1024 * 1024;

/** Larger requests never keep a request of at most this size from being admitted. Bytes. */
const smallBytesMax = 16 * 1024;
/** Small requests may exceed the limit by this part of it. */
const smallShare = 1 / 4;

export class WriteAdmission {
  private bytes = 0;
  /** The part of `bytes` that is in small requests. */
  private smallBytes = 0;
  private count = 0;
  private limitBytes: number;
  /** When the limit was last lowered. Requests admitted earlier say nothing about the new limit. */
  private loweredAt: Millis = -Infinity;

  constructor(private readonly limits: Pick<ReplicaLimits, "waitingBytesMax" | "waitingWritesMax" | "waitGoalMs">) {
    this.limitBytes = Math.min(initialLimitBytes, limits.waitingBytesMax);
  }

  /** The number of admitted commands that have not completed. */
  get waiting(): number {
    return this.count;
  }

  get waitingBytes(): number {
    return this.bytes;
  }

  /** Whether the request fits. A request always fits if nothing else is waiting. */
  admits({ bytes, count }: RequestSize): boolean {
    if (this.count === 0) return true;
    const fitsAsSmall = bytes <= smallBytesMax && this.smallBytes + bytes <= smallShare * this.limitBytes;
    return (fitsAsSmall || this.bytes + bytes <= this.limitBytes) && this.count + count <= this.limits.waitingWritesMax;
  }

  acquire({ bytes, count }: RequestSize): void {
    this.bytes += bytes;
    if (bytes <= smallBytesMax) this.smallBytes += bytes;
    this.count += count;
  }

  /** Releases a request that ended without being applied. */
  release({ bytes, count }: RequestSize): void {
    this.bytes -= bytes;
    if (bytes <= smallBytesMax) this.smallBytes -= bytes;
    this.count -= count;
  }

  /** Releases an applied request and adapts the limit to its latency. */
  releaseApplied(size: RequestSize, { admittedAt, now }: { readonly admittedAt: Millis; readonly now: Millis }): void {
    this.release(size);
    const { waitGoalMs, waitingBytesMax } = this.limits;
    const waitedMs = now - admittedAt;
    if (waitedMs > waitGoalMs && admittedAt >= this.loweredAt) {
      this.limitBytes = Math.max(Math.min(limitBytesMin, waitingBytesMax), this.limitBytes / 2);
      this.loweredAt = now;
    } else if (waitedMs < waitGoalMs / 2) {
      this.limitBytes = Math.min(waitingBytesMax, this.limitBytes + size.bytes);
    }
  }
}
