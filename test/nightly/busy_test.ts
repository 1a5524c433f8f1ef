/** Slow but otherwise healthy machines keep their leader (rules E5 and E7): the fault "busy" alone must cause almost no elections. */
import { expect, test } from "bun:test";
import { runSeed } from "../../src/sim/mod.ts";

/** Each run ends with a handover, and has a first election. */
const electionsLeast = 2;

// With an election timeout that knows no lateness these had 9 to 18 elections.
const seeds = [3, 13, 22, 23];

for (const seed of seeds) {
  test(`machines that are busy for a hundred election timeouts change their leader at most twice, seed ${seed}`, () => {
    const { failure, elections, requests } = runSeed(seed, {
      faults: ["busy"],
      nodes: 3,
      clients: 3,
      faultsMs: 20_000,
    });
    expect({ seed, failure }).toEqual({ seed, failure: null });
    expect(elections).toBeLessThanOrEqual(electionsLeast + 2);
    expect(requests.applied).toBeGreaterThan(100);
  });
}
