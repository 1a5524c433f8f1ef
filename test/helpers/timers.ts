/** Observes the event loop of this process. */

/** Runs `body`, and returns where the timers were set that are still pending after it. */
export async function timersLeftBy(body: () => Promise<void>): Promise<string[]> {
  const original = { setTimeout, clearTimeout, setInterval, clearInterval };
  const pending = new Map<unknown, string>();
  const set = (name: "setTimeout" | "setInterval") => (callback: () => void, ms?: number) => {
    const timer: unknown = original[name](() => {
      if (name === "setTimeout") pending.delete(timer);
      callback();
    }, ms);
    pending.set(timer, String(new Error(`${ms} ms`).stack));
    return timer;
  };
  const clear = (timer: never): void => {
    pending.delete(timer);
    original.clearTimeout(timer);
  };
  Object.assign(globalThis, {
    setTimeout: set("setTimeout"),
    setInterval: set("setInterval"),
    clearTimeout: clear,
    clearInterval: clear,
  });
  try {
    await body();
    await new Promise((resolve) => setImmediate(resolve));
    return [...pending.values()];
  } finally {
    Object.assign(globalThis, original);
  }
}

/** Counts steps that each take a millisecond, and the most that ran without a turn of the event loop between them. */
export class SlowSteps {
  longestRun = 0;
  private run = 0;

  readonly step = (): void => {
    if (this.run++ === 0) setImmediate(() => (this.run = 0));
    this.longestRun = Math.max(this.longestRun, this.run);
    for (const end = performance.now() + 1; performance.now() < end;);
  };
}
