/** Waiting for a condition, in real or virtual time. */
import { systemPlatform } from "../../src/runtime/platform.ts";
import { pause } from "../../src/lib/sleep.ts";

type Condition<T> = () => T | false | null | Promise<T | false | null>;

/** Returns the first truthy result. Polls less often the longer it waits, because the awaited work needs the CPU too. */
export async function until<T>(...args: [Condition<T>] | [what: string, Condition<T>, limitMs?: number]): Promise<T> {
  const [what, condition, limitMs = 30_000] = args.length === 1 ? [String(args[0]), args[0]] : args;
  const { clock } = systemPlatform;
  for (const startedAt = clock.now(); ;) {
    const result = await condition();
    if (result) return result;
    const elapsedMs = clock.now() - startedAt;
    if (elapsedMs > limitMs) throw new Error(`gave up waiting: ${what}`);
    await pause(clock, Math.min(Math.max(5, elapsedMs / 10), 200));
  }
}
