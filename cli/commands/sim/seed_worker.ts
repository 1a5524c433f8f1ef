/** Gives the tests the full result of each seed, from the executable and from the sources alike. */
import process from "node:process";
import { createInterface } from "node:readline";
import { out } from "../../output/output.ts";
import { type PlanOverrides, runInMode, type RunResult } from "../../../src/sim/mod.ts";

/** If it is 1, `proa sim` ignores its options and calls {@link serveSeeds}. */
export const seedWorkerVariable = "TEST_PROA_SEED_WORKER";

export interface SeedRequest extends PlanOverrides {
  readonly seed: number;
  readonly isTraced?: boolean;
}

export interface SeedResult extends Omit<RunResult, "plan"> {
  /** Empty without `isTraced`. */
  readonly trace: readonly string[];
}

/** Runs the request on each line of the input, and prints one line of JSON for each. */
export async function serveSeeds(): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    const { seed, isTraced = false, ...overrides } = JSON.parse(line) as SeedRequest;
    const trace: string[] = [];
    const result = await runInMode(seed, overrides, isTraced ? (event) => trace.push(event) : null);
    out(`${JSON.stringify({ ...result, plan: undefined, trace })}\n`);
  }
}
