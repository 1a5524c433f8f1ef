/** Sleeping for asynchronous code. Code that must be deterministic under a seed uses its clock's timers instead. */

/** Resolves after `delayMs`. */
export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, delayMs);
  });
}
