/** Limits how long a series of small steps holds the event loop of the program that hosts a library. */

/** Two kinds of work may each use a budget in one iteration of the loop. Milliseconds. */
const budgetMs = 4;

export class TimeBudget {
  private endsAt: number | null = null;

  constructor(private readonly now: () => number) {}

  /** Whether another step must wait for the next iteration. The first call after {@link reset} starts the budget. */
  isOver(): boolean {
    if (this.endsAt !== null) return this.now() >= this.endsAt;
    this.endsAt = this.now() + budgetMs;
    return false;
  }

  /** Spends the rest of the budget. */
  end(): void {
    this.endsAt = -Infinity;
  }

  /** Call it when the event loop has run. */
  reset(): void {
    this.endsAt = null;
  }
}
