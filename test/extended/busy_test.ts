/** Slow but otherwise healthy machines keep their leader (rules E5 and E7): the fault "busy" alone must cause almost no elections. */
import { expect, test } from "bun:test";
import { runSeed } from "../../src/sim/mod.ts";

/** Each run ends with a handover, and has a first election. */
const electionsLeast = 2;

// A single run depends on what its seed draws, which changes with the simulator. The mean does not.
const seeds = [1, 2, 3, 7, 9, 13, 22, 23];

test("machines that are busy for a hundred election timeouts change their leader at most twice on average", () => {
  const runs = seeds.map((seed) => runSeed(seed, { faults: ["busy"], nodes: 3, clients: 3, faultsMs: 20_000 }));
  const sum = (count: (run: (typeof runs)[number]) => number): number =>
    runs.reduce((total, run) => total + count(run), 0);
  expect(runs.map(({ failure }) => failure)).toEqual(seeds.map(() => null));
  expect(sum(({ elections }) => elections - electionsLeast)).toBeLessThanOrEqual(2 * seeds.length);
  expect(sum(({ requests }) => requests.applied)).toBeGreaterThan(100 * seeds.length);
});
