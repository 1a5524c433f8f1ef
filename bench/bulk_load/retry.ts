/** Repeats the steps that prepare the load, which must outlast restarts of nodes. */
import { setTimeout as sleep } from "node:timers/promises";

/** Repeats `attempt` until it succeeds. After the timeout, rejects with the last error. */
export async function retry<T>(action: string, attempt: () => Promise<T>, timeoutMs = 120_000): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    try {
      return await attempt();
    } catch (cause) {
      if (performance.now() > deadline) throw new Error(`Cannot ${action}: ${messageOf(cause)}`, { cause });
      await sleep(250);
    }
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
