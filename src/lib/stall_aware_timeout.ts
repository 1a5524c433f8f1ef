/**
 * A timeout that counts only the time in which this process gets to run. On a busy machine, the other party is delayed
 * just as much.
 */
import { sleep } from "./sleep.ts";

/** Short compared with the timeouts, long compared with the cost of a timer. Milliseconds. */
const stepMs = 25;

/** Resolves to null after `ms`, plus the total lateness of the individual steps. */
export async function stallAwareTimeout(ms: number): Promise<null> {
  for (let left = ms; left > 0; left -= stepMs) await sleep(Math.min(left, stepMs));
  return null;
}
