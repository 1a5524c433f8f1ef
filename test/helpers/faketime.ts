import { existsSync, readdirSync } from "node:fs";

/**
 * The variables, except for the time itself, that give a program a wrong wall clock.
 *
 * Tests preload the library and never run the `faketime` program. A killed process leaves a semaphore named after its
 * process id in /dev/shm. The library ignores such a leftover, but the program fails when it gets the same id.
 */
export function faketimeVariables(library = "libfaketime.so.1"): Readonly<Record<string, string>> {
  const path = readdirSync("/usr/lib")
    .map((platform) => `/usr/lib/${platform}/faketime/${library}`)
    .find((candidate) => existsSync(candidate));
  if (path === undefined) throw new Error(`${library} is not installed`);
  return { LD_PRELOAD: path, FAKETIME_DONT_FAKE_MONOTONIC: "1" };
}

/** The same variables, as arguments of `env`. */
export function faketimeArguments(library?: string): readonly string[] {
  return Object.entries(faketimeVariables(library)).map(([name, value]) => `${name}=${value}`);
}
