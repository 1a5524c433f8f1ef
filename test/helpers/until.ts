/** Waiting for the outside world. */

/**
 * Waits for a condition of the outside world; fails, saying for what, when it does not come true within `limitMs`. Asks less
 * often the longer it takes: what is waited for needs the processor, too.
 */
export async function until(what: string, condition: () => Promise<boolean>, limitMs = 30_000): Promise<void> {
  const startedAt = performance.now();
  while (!(await condition())) {
    const elapsedMs = performance.now() - startedAt;
    if (elapsedMs > limitMs) throw new Error(`gave up waiting: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, Math.min(Math.max(5, elapsedMs / 10), 200)));
  }
}
