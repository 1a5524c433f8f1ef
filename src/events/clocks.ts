/** Estimates clock offsets between nodes from causes whose timestamps are later than those of their effects. */
import type { NodeEvent } from "./event.ts";

export class Clocks {
  /** The smallest delay in milliseconds from a cause on one node to its effect on another. Negative under skew. */
  private readonly leastMs = new Map<number, Map<number, number>>();
  private lags: ReadonlyMap<number, number> = new Map();

  /** Records a cause and its effect on different nodes. */
  compare(cause: NodeEvent, effect: NodeEvent): void {
    const ofCause = this.leastMs.get(cause.node) ?? new Map<number, number>();
    this.leastMs.set(cause.node, ofCause);
    const ms = effect.time - cause.time;
    if (ms < (ofCause.get(effect.node) ?? Infinity)) ofCause.set(effect.node, ms);
  }

  /** Finds the smallest offsets with which no effect precedes its cause. */
  correct(): void {
    const lags = new Map<number, number>();
    for (let round = 0; round <= this.leastMs.size; round++) {
      for (const [from, ofCause] of this.leastMs) {
        for (const [to, ms] of ofCause) {
          const lag = (lags.get(from) ?? 0) - ms;
          if (lag > (lags.get(to) ?? 0)) lags.set(to, lag);
        }
      }
    }
    this.lags = lags;
  }

  /** How far the clock of `node` lags, in milliseconds; 0 if no events show a lag. */
  lagOf(node: number): number {
    return this.lags.get(node) ?? 0;
  }
}
