/**
 * The revisions that clients are reading page by page. The leader does not compact beyond them while a next page may be
 * requested. Holds exist only in memory and each page renews them, so the hold of a dead client expires soon.
 */
import type { Millis } from "../../raft/mod.ts";

interface Hold {
  readonly revision: number;
  readonly until: Millis;
  /** The expiry of the first hold that was merged into this one. Only holds that expire shortly after it are merged. */
  readonly firstUntil: Millis;
}

/** Holds that expire within this interval are merged, to keep their number small. Milliseconds. */
const granularityMs = 1000;

export class PageHolds {
  /**
   * Strictly increasing in revision and expiry. A hold with a newer revision and no later expiry would be redundant.
   */
  private holds: Hold[] = [];

  constructor(private readonly holdMs: Millis) {}

  /** Records that a page at `revision` was read and that another page follows. */
  renew(revision: number, now: Millis): void {
    const until = now + this.holdMs;
    const last = this.holds.findLast((hold) => hold.revision < revision);
    this.holds = this.holds.filter((hold) => hold.revision < revision);
    if (last !== undefined && until - last.firstUntil < Math.min(granularityMs, this.holdMs / 2)) {
      this.holds.pop();
      this.holds.push({ ...last, until });
    } else this.holds.push({ revision, until, firstUntil: until });
  }

  /** The oldest revision that is held; Infinity if none is. */
  oldest(now: Millis): number {
    while ((this.holds[0]?.until ?? Infinity) <= now) this.holds.shift();
    return this.holds[0]?.revision ?? Infinity;
  }
}
