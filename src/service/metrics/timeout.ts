/** Bounds the wait for system measurements, so that a stalled disk does not block the other metrics. */
import type { Clock } from "../../store/groups/mod.ts";

/** The timeout for measuring disk usage and process resources. Milliseconds. */
const measureTimeoutMs = 500;

/** Returns null if `work` fails or times out. */
export function withTimeoutOrNull<T>(work: Promise<T>, clock: Clock, msMax = measureTimeoutMs): Promise<T | null> {
  return new Promise((resolve) => {
    const cancel = clock.at(clock.now() + msMax, () => resolve(null));
    const settle = (value: T | null): void => {
      cancel();
      resolve(value);
    };
    work.then(settle, () => settle(null));
  });
}
