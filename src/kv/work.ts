/**
 * Time slicing for commands whose cost is not bounded by their size. They yield so that the node can process peer
 * messages. The same steps run in the same order however the work is sliced.
 */

/** Work that yields at the end of a slice and resumes from there. */
export type Work<Result = void> = Generator<undefined, Result, undefined>;

/** The most keys that one step handles, however large the slice. */
const stepKeysMax = 4096;

/** Counts the keys that a slice has touched. */
export class Pace {
  private left = 0;

  /** Starts a slice with a budget of `keys` keys. */
  begin(keys: number): void {
    this.left = keys;
  }

  /** How many keys the next step may touch: at least one, so that every slice makes progress. */
  get room(): number {
    return Math.max(1, Math.min(this.left, stepKeysMax));
  }

  /** Counts `keys` more. Returns whether the slice is over. */
  isOver(keys: number): boolean {
    this.left -= keys;
    return this.left <= 0;
  }
}
