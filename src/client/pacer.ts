/** Lets timers and I/O run during a long loop. Awaiting a resolved promise, as `for await` does, does not. */
import { nextTurn } from "../lib/event_loop.ts";
import { TimeBudget } from "../lib/time_budget.ts";
import type { ClientClock } from "./rpc/router.ts";

export class Pacer extends TimeBudget {
  constructor(private readonly clock: ClientClock) {
    super(() => clock.now());
  }

  /** Await it if the budget is spent. */
  async nextTurn(): Promise<void> {
    await nextTurn(this.clock);
    this.reset();
  }
}

/** The number of keys in the pages of a long read. A page is decoded in one step, which takes a few milliseconds. */
export const pageKeysMax = 4000;
