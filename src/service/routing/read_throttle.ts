/** Slows down large reads while the process is close to its memory limit, so that earlier responses can be freed. */
import type { ServicePlatform } from "../platform.ts";

/** Results up to this size, which includes any value of the default maximum size, are never delayed. */
const smallBytesMax = 2 * 1024 * 1024;
/** A result is copied, encoded as JSON and buffered before any of those copies is collected. */
const copiesMax = 8;
/** Room for one response that grows further, because JSON escapes its control characters. */
const marginBytes = 160 * 1024 * 1024;
/** The same for the other results of a turn: JSON takes six bytes for a control character, in each of its copies. */
const escapedCopiesMax = 24;
/** One large read proceeds in each such interval, even if the memory stays in use. */
const intervalMs = 1000;
/** The interval while the copies fit into this share of the limit. A full cache leaves no more room than that. */
const roomy = { share: 0.85, intervalMs: 50 };

export class ReadThrottle {
  private admittedAt = -Infinity;
  /** For the results of this turn, whose copies do not count as resident memory yet. */
  private reservedBytes = 0;

  constructor(
    private readonly platform: ServicePlatform,
    private readonly memoryLimitBytes: () => number,
  ) {}

  admits(resultBytes: number): boolean {
    if (resultBytes <= smallBytesMax) return true;
    const { clock } = this.platform;
    const now = clock.now();
    const neededBytes = this.reservedBytes + copiesMax * resultBytes;
    const [usedBytes, limit] = [this.platform.residentBytes() + neededBytes, this.memoryLimitBytes()];
    const waitMs =
      usedBytes + marginBytes <= limit ? 0 : usedBytes <= roomy.share * limit ? roomy.intervalMs : intervalMs;
    if (now - this.admittedAt < waitMs) return false;
    if (this.reservedBytes === 0) clock.defer(() => (this.reservedBytes = 0));
    this.reservedBytes += escapedCopiesMax * resultBytes;
    this.admittedAt = now;
    return true;
  }
}
