/** New seeds of the simulator, and what must hold for both of its modes. */
import { afterAll, expect } from "bun:test";
import { SeedProcess, type SeedRequest, type SeedResult } from "../../scripts/seeds/seed_process.ts";
import { firstSeed } from "../helpers/seeds.ts";

/** One process for all tests of a file, because its first seeds are much slower. */
export function shareProcess(): SeedProcess {
  const child = new SeedProcess();
  afterAll(() => child[Symbol.asyncDispose]());
  return child;
}

/** No seed may fail. A simulation in which nothing happens finds nothing, so each count must exceed its mean in `floors`. */
export async function surviveSeeds(child: SeedProcess, { count, isWhole }, floors): Promise<SeedResult[]> {
  const results = [];
  for (let seed = firstSeed; seed < firstSeed + count; seed++) results.push(await child.run({ seed, isWhole }));
  for (const [name, floor] of Object.entries(floors)) {
    const sum = results.reduce((total, result) => total + (result[name] ?? result.requests[name]), 0);
    expect(sum / count, `${name} per seed, with FUZZ_SEED=${firstSeed}`).toBeGreaterThan(floor);
  }
  expect(new Set(results.map(({ traceHash }) => traceHash)).size).toBeGreaterThan(count / 2);
  return results;
}

/** Runs a seed with and without tracing, which must give the same result. Returns the trace. */
export async function replay(child: SeedProcess, request: SeedRequest): Promise<readonly string[]> {
  const traced = await child.run({ ...request, isTraced: true });
  expect(await child.run(request)).toEqual({ ...traced, trace: [] });
  return traced.trace;
}
