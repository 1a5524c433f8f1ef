/** The power of all machines fails at every write of a run, one run for each (rule X3): no order of writes may depend on luck. */
import { expect, test } from "bun:test";
import { runSeed, type PlanOverrides } from "../../src/sim/mod.ts";

const overrides: PlanOverrides = { nodes: 3, clients: 2, faults: [], faultsMs: 2000 };

const firstWrites = [1, 2, 3, 4, 5, 6, 7, 8];

test.each(firstWrites)("X3, P3, P5: recovery from a power cut at write %d and at every eighth after it", (first) => {
  const failures: string[] = [];
  let write = first - firstWrites.length;
  for (let wasCut = true; wasCut;) {
    write += firstWrites.length;
    const result = runSeed(1, { ...overrides, powerCutAtWrite: write });
    wasCut = result.crashes > 0;
    if (result.failure !== null) failures.push(`at write ${write}: ${result.failure.message}`);
  }
  expect(failures).toEqual([]);
  expect(write).toBeGreaterThan(50);
});
