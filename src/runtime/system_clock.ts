/** The system clock, for real nodes and clients: milliseconds since process start, and the event loop's timers. */
import { clearTimeout, setImmediate, setTimeout } from "node:timers";

/** The maximum timer delay of the runtimes. A longer timer would fire immediately. Milliseconds. */
const timerMsMax = 0x7fff_ffff;

/** Implements the `Clock` interface of src/driver. */
export const systemClock = {
  now: (): number => performance.now(),
  /** With `unref`, the timer does not keep the process alive. */
  at(deadline: number, callback: () => void, options?: { readonly unref: boolean }): () => void {
    const fire = (): void => {
      if (performance.now() >= deadline) callback();
      else timer = arm(); // timers may fire a fraction of a millisecond early
    };
    const arm = (): NodeJS.Timeout => {
      const armed = setTimeout(fire, waitMs(deadline));
      return options?.unref === true ? armed.unref() : armed;
    };
    let timer = arm();
    return () => clearTimeout(timer);
  },
  defer(callback: () => void): void {
    setImmediate(callback);
  },
} as const;

function waitMs(deadline: number): number {
  return Math.min(timerMsMax, Math.max(0, Math.ceil(deadline - performance.now())));
}

/** How far the wall clock may deviate from the monotonic clock before the offset is recomputed. Milliseconds. */
const driftMsMax = 20;

let startedAt = performance.timeOrigin;

/** Wall time in fractional milliseconds since 1970, so that events within one millisecond keep their order. */
export function timeOfDay(): number {
  const now = performance.now();
  const wallTime = Date.now();
  if (Math.abs(startedAt + now - wallTime) > driftMsMax) startedAt = wallTime - now;
  return startedAt + now;
}
