/**
 * Tells a leader which revisions are older than the setting `history_age`. It trusts the wall clock only once, when the
 * node becomes leader, and from then on uses the monotonic clock. A clock that jumps ahead therefore expires nothing.
 */
import { RingQueue } from "../../lib/ring_queue.ts";
import type { Millis } from "../../raft/mod.ts";
import { secondOf } from "../../wire/mod.ts";
import type { KeyValueStore } from "../mod.ts";

/** A revision that existed at a time of the monotonic clock. */
interface Sample {
  readonly at: Millis;
  readonly revision: number;
}

/** The samples per `history_age`. More samples make each compaction smaller. */
const samplesMax = 1000;
const sampleIntervalMsMin = 1000;

export class HistoryAge {
  /** The first sample of this leadership, with a time that both the log and this node's clock had reached by then. */
  private origin: (Sample & { readonly second: number }) | null = null;
  private readonly samples = new RingQueue<Sample>();
  private sampledAt: Millis = -Infinity;
  /** The newest sample that has reached the age. */
  private expired: Sample | null = null;

  constructor(
    private readonly store: KeyValueStore,
    private readonly wallTime: () => number,
  ) {}

  onLeadershipWon(): void {
    this.origin = null;
  }

  /** The newest revision that may be compacted to; Infinity if `history_age` is not set. */
  newestExpired(now: Millis): number {
    const { store, samples } = this;
    const ageMs = 1000 * store.settings.history_age;
    if (ageMs === 0) return Infinity;
    const { revision, times } = store;
    this.origin ??= { at: now, revision, second: Math.min(times.newestSecond ?? 0, secondOf(this.wallTime())) };
    if (now - this.sampledAt >= Math.max(sampleIntervalMsMin, ageMs / samplesMax)) {
      samples.push({ at: now, revision });
      this.sampledAt = now;
    }
    while (now - (samples.peek()?.at ?? Infinity) >= ageMs) this.expired = samples.shift() ?? null;
    const { origin, expired } = this;
    // Only a second that has ended counts.
    const second = origin.second + Math.floor((now - origin.at - ageMs) / 1000) - 1;
    const byLog = Math.min(origin.revision, times.writtenBy(second));
    return Math.max(byLog, expired !== null && now - expired.at >= ageMs ? expired.revision : 0); // the age may have risen
  }
}
