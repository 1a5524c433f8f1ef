/** Many runs of the simulator: none may fail, and together they must have done enough to find something. */
import { expect } from "bun:test";
import { runSeed } from "../../src/sim/mod.ts";

export function surviveSeeds(first: number, last: number): void {
  const count = last - first + 1;
  const failures: string[] = [];
  const total = { applied: 0, answered: 0, elections: 0, crashes: 0, changes: 0, undecided: 0 };
  for (let seed = first; seed <= last; seed++) {
    const { failure, requests, elections, crashes, changes, undecided } = runSeed(seed);
    if (failure !== null) failures.push(`proa sim --seed ${seed}: ${failure.message}`);
    total.applied += requests.applied;
    total.answered += requests.answered;
    total.elections += elections;
    total.crashes += crashes;
    total.changes += changes;
    total.undecided += undecided;
  }
  expect(failures).toEqual([]);
  // A simulator in which nothing happens finds nothing.
  expect(total.applied).toBeGreaterThan(20 * count);
  expect(total.answered).toBeGreaterThan(10 * count);
  expect(total.elections).toBeGreaterThan(1.2 * count);
  expect(total.crashes).toBeGreaterThan(count);
  expect(total.changes).toBeGreaterThan(count);
  expect(total.undecided).toBe(0);
}
