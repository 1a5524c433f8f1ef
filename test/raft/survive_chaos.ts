/** Many short lives of a group: none may break a rule, and together they must have done enough to find something. */
import { expect } from "bun:test";
import { chaos, type ChaosCounts } from "./chaos.ts";

export const steps = 1000;

export function surviveChaos(first: number, last: number): void {
  const total = {
    commits: 0,
    terms: 0,
    readsAnswered: 0,
    crashes: 0,
    transfers: 0,
    changes: 0,
    refused: 0,
    installs: 0,
  };
  for (let seed = first; seed <= last; seed++) add(total, survive(seed));
  // The faults must not be so heavy that nothing ever happens.
  for (const [name, count] of Object.entries(total)) expect(count, name).toBeGreaterThan((last - first + 1) / 2);
}

function survive(seed: number): ChaosCounts {
  try {
    return chaos({ seed, steps });
  } catch (error) {
    const command = `SEED=${seed} npm run test:long test/long/raft/random_test.ts`;
    throw new Error(`Seed ${seed} failed: ${String(error)}\nrepeat: ${command}`, { cause: error });
  }
}

function add(total: Record<keyof ChaosCounts, number>, counts: ChaosCounts): void {
  for (const name of [
    "commits",
    "terms",
    "readsAnswered",
    "crashes",
    "transfers",
    "changes",
    "refused",
    "installs",
  ] as const) {
    total[name] += counts[name];
  }
}
