/** Waits for what the system says only so long: a disk that hangs must not hide the rest. */
import type { Clock } from "../../node/mod.ts";

/** How long the system may take to say how full the disk is, and what the process uses. Milliseconds. */
const measuringMsMax = 500;

/** Null for what fails, and for what takes too long. */
export function inTime<T>(work: Promise<T>, clock: Clock, msMax = measuringMsMax): Promise<T | null> {
  return new Promise((resolve) => {
    const cancel = clock.at(clock.now() + msMax, () => {
      resolve(null);
    });
    const settle = (value: T | null): void => {
      cancel();
      resolve(value);
    };
    work.then(settle, () => {
      settle(null);
    });
  });
}
