/** Chooses between the fast mode and whole nodes. */
import type { PlanOverrides } from "./plan.ts";
import { type RunResult, runSeed } from "./simulation.ts";

/** Runs must not overlap. `write` receives a trace line for each step. */
export async function runInMode(
  seed: number,
  overrides: PlanOverrides,
  write: ((line: string) => void) | null = null,
): Promise<RunResult> {
  if (overrides.isWhole !== true) return runSeed(seed, overrides, write);
  return (await import("../whole/run.ts")).runWholeSeed(seed, overrides, write);
}
