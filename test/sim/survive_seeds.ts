/** New seeds of the simulator, and what must hold for both of its modes. */
import { afterAll, expect } from "bun:test";
import type { SeedRequest, SeedResult } from "../../cli/commands/sim/seed_worker.ts";
import { SeedProcess } from "../../scripts/seeds/seed_process.ts";
import { firstSeed } from "../helpers/seeds.ts";

/** One process of the executable for all tests of a file. */
export function shareProcess(): SeedProcess {
  const child = new SeedProcess("executable");
  afterAll(() => child[Symbol.asyncDispose]());
  return child;
}

/**
 * No seed may fail, and each must have the same result on the sources. A simulation in which nothing happens
 * finds nothing, so each count must exceed its mean in `floors`.
 */
export async function surviveSeeds(child: SeedProcess, { count, isWhole }, floors): Promise<SeedResult[]> {
  await using sources = new SeedProcess("sources");
  const results = [];
  for (let at = 0; at < count; at++) {
    // The hash of a trace covers the time and a fingerprint of each event. The first seed also compares their texts.
    const request = { seed: firstSeed + at, isWhole, isTraced: at === 0 };
    const result = await child.resultOf(request);
    // The sources also show whether a failure is a bug of proa or of the compiler.
    if (!Bun.deepEquals(result, await sources.run(request))) {
      const problem =
        result === null ? "the executable crashed or did not end" : await difference(child, sources, request);
      const commands = [child, sources].map((each) => `${each.commandOf(request)} --trace`).join("\nwith: ");
      throw new Error(`Seed ${request.seed} passes on the sources, but ${problem}\ncompare: ${commands}`);
    }
    results.push(result);
  }
  for (const [name, floor] of Object.entries(floors)) {
    const sum = results.reduce((total, result) => total + (result[name] ?? result.requests[name]), 0);
    expect(sum / count, `${name} per seed, with FUZZ_SEED=${firstSeed}`).toBeGreaterThan(floor);
  }
  expect(new Set(results.map(({ traceHash }) => traceHash)).size).toBeGreaterThan(count / 2);
  return results;
}

/** Repeats a seed on both programs, and shows the first event that differs, or else the results. */
async function difference(child: SeedProcess, sources: SeedProcess, request: SeedRequest): Promise<string> {
  const runs = await Promise.all([child, sources].map((each) => each.resultOf({ ...request, isTraced: true })));
  const [found, wanted] = runs.map((run) => [...(run?.trace ?? []), JSON.stringify({ ...run, trace: undefined })]);
  const at = wanted.findIndex((line, index) => line !== found[index]);
  if (at === -1) return "it ran differently in the executable, though not in a repetition";
  return `line ${at + 1} of its trace differs\nexecutable: ${found[at]}\nsources:    ${wanted[at]}`;
}

/** Runs a seed with and without tracing, which must give the same result. Returns the trace. */
export async function replay(child: SeedProcess, request: SeedRequest): Promise<readonly string[]> {
  const traced = await child.run({ ...request, isTraced: true });
  expect(await child.run(request)).toEqual({ ...traced, trace: [] });
  return traced.trace;
}
