/**
 * How long a node waits for a silent peer before considering it failed. On a machine that keeps up, this is the
 * election timeout. If the node's event loop, its disk or its peers' messages were recently delayed, it is a bounded
 * multiple of that delay. Pure: the caller supplies all times.
 *
 * Safety does not depend on these timeouts. Each node decides for itself and never waits less than its election
 * timeout, which is all that a lease assumes ({@link Lease}).
 *
 * | observation | extended timeout | limit, in election timeouts |
 * |---|---|---|
 * | three late heartbeats, quorum responses or local timers | tolerated silence: four times the delay | 5 |
 * | one slow disk write | an election or a transfer: four times the write's duration | 10 |
 * | one slow disk write | a leader's wait for its own disk: twice the previous row | 20 |
 *
 * A single delay, or a pause longer than the limit, extends nothing. A follower adds random jitter of up to one
 * election timeout or half the tolerated silence, whichever is longer. If its own timer fired late, it reads its
 * sockets for another half election timeout. In the worst case, an election therefore starts after 8 election timeouts.
 *
 * The default election timeout is 1 s, because 400 ms lost leaders on two cores with 8 to 64 busy loops.
 */
import type { Millis } from "./types.ts";

/** Headroom: the next delay may be several times as long as the observed delays. */
const latenessFactor = 4;
/** An election takes up to two writes on the candidate and two on each voter, one of which was already in flight. */
const diskFactor = 4;
/** A delay's weight decays to zero over this many election timeouts. */
const decayTimeouts = 30;
/** How many delays it takes to raise the timeout. An isolated delay is normal and must not slow the next election. */
const lateCountMin = 3;
/** One slow write is enough, because it only extends an election that has already started. */
const slowWritesMin = 1;
/** The number of delays kept. More fit into the decay period only if all of them are short. */
const delaysMax = 8;

export interface AdaptiveTimeoutOptions {
  /** The minimum time without a leader before an election. */
  readonly electionTimeoutMs: Millis;
  /** The longest tolerated silence, in election timeouts. The default, 1, disables adaptation. */
  readonly silenceTimeoutsMax?: number;
  /** The longest an election may take before it is retried, in election timeouts; default 1. */
  readonly campaignTimeoutsMax?: number;
}

export class AdaptiveTimeouts {
  private readonly electionTimeoutMs: Millis;
  private readonly lateness: Delays;
  private readonly disk: Delays;

  constructor({ electionTimeoutMs, silenceTimeoutsMax = 1, campaignTimeoutsMax = 1 }: AdaptiveTimeoutOptions) {
    this.electionTimeoutMs = electionTimeoutMs;
    this.lateness = new Delays(electionTimeoutMs, {
      factor: latenessFactor,
      countMin: lateCountMin,
      timeoutsMax: silenceTimeoutsMax,
    });
    this.disk = new Delays(electionTimeoutMs, {
      factor: diskFactor,
      countMin: slowWritesMin,
      timeoutsMax: campaignTimeoutsMax,
    });
  }

  /** Records that this node's event loop, or a peer's message, was `ms` late. */
  onLate(ms: Millis, now: Millis): void {
    this.lateness.add(ms, now);
  }

  /** Records that a disk write took `ms`. */
  onWritten(ms: Millis, now: Millis): void {
    this.disk.add(ms, now);
  }

  /** How long a peer may be silent. */
  silenceMs(now: Millis): Millis {
    return Math.max(this.electionTimeoutMs, this.lateness.timeoutMs(now));
  }

  /**
   * How long a candidate, a voter that granted its vote, or a leader in a transfer waits for the outcome. All of these
   * depend on disk writes.
   */
  campaignMs(now: Millis): Millis {
    return Math.max(this.silenceMs(now), this.disk.timeoutMs(now));
  }
}

interface Delay {
  ms: Millis;
  at: Millis;
}

/** Significant delays of one kind, oldest first. */
class Delays {
  private readonly delays: Delay[] = [];

  constructor(
    private readonly electionTimeoutMs: Millis,
    private readonly options: { readonly factor: number; readonly countMin: number; readonly timeoutsMax: number },
  ) {}

  /**
   * Records a delay, merging it with others from the same period. A delay beyond the bound is ignored: a suspended or
   * partitioned node does not predict future delays.
   */
  add(ms: Millis, now: Millis): void {
    const { delays, electionTimeoutMs } = this;
    const { factor, timeoutsMax } = this.options;
    if (factor * ms <= electionTimeoutMs || ms > timeoutsMax * electionTimeoutMs) return;
    const newest = delays.at(-1);
    if (newest !== undefined && now - newest.at < electionTimeoutMs) {
      newest.ms = Math.max(newest.ms, ms);
      return;
    }
    delays.push({ ms, at: now });
    if (delays.length > delaysMax) delays.shift();
  }

  /** A bounded multiple of the largest delay that at least `countMin` recent delays reached. */
  timeoutMs(now: Millis): Millis {
    const { delays, electionTimeoutMs } = this;
    const { factor, countMin, timeoutsMax } = this.options;
    if (delays.length < countMin) return 0;
    const decayMs = decayTimeouts * electionTimeoutMs;
    const decayed = ({ ms, at }: Delay): Millis => ms * Math.max(0, 1 - (now - at) / decayMs);
    let typicalMs = 0;
    // Find the `countMin`-th largest delay. This runs for every message on a slow machine, so avoid a sorted copy.
    for (const delay of delays) {
      const ms = decayed(delay);
      if (ms <= typicalMs) continue;
      let count = 0;
      for (const other of delays) if (decayed(other) >= ms) count++;
      if (count >= countMin) typicalMs = ms;
    }
    return Math.ceil(Math.min(timeoutsMax * electionTimeoutMs, factor * typicalMs));
  }
}
