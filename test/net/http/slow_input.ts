/** Helpers for the tests of deadlines and of yielding to the event loop. */
import { expect } from "bun:test";
import type { InputBudget } from "../../../src/net/http/input_budget.ts";

/** Lets as many sweeps pass as incomplete input may take without progress, and one more. */
export function passDeadline(budget: InputBudget): void {
  for (let i = 0; i < 7; i++) budget.sweep();
}

/** Work of at least 2 ms for each request. A slower machine only lowers the number of requests in a turn. */
export class SlowWork {
  static readonly count = 50;
  private total = 0;
  private inTurn = 0;
  private inTurnMax = 0;
  private readonly done = Promise.withResolvers<undefined>();

  readonly run = (): void => {
    if (this.inTurn++ === 0) setImmediate(() => (this.inTurn = 0));
    this.inTurnMax = Math.max(this.inTurnMax, this.inTurn);
    for (const end = performance.now() + 2; performance.now() < end;);
    if (++this.total === SlowWork.count) this.done.resolve(undefined);
  };

  async expectYields(): Promise<void> {
    await this.done.promise;
    expect(this.inTurnMax).toBeLessThan(SlowWork.count / 2);
  }
}
