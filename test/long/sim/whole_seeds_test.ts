/** Runs of whole nodes. */
import { expect, test } from "bun:test";
import { ciSeeds } from "../../../scripts/seeds/seed_process.ts";
import { markNames } from "../../../src/lib/simulation.ts";
import { wholeFaultNames } from "../../../src/sim/mod.ts";
import { libraryWriteNames } from "../../../src/sim/whole/library_writes.ts";
import { everyWriteSeeds } from "../../../src/sim/whole/plan.ts";
import { replay, shareProcess, surviveSeeds } from "../../sim/survive_seeds.ts";

const child = shareProcess();

test(
  "whole nodes survive new seeds, with equal traces in the executable and the sources, and make every write of the library",
  async () => {
    const floors = { applied: 10, answered: 10, elections: 1, crashes: 0.5 };
    const results = await surviveSeeds(child, { count: ciSeeds.whole, isWhole: true }, floors);
    const isUnreached = (name: string): boolean => results.every(({ unreached }) => unreached.includes(name));
    expect(isUnreached("etcd Maintenance/Downgrade (not simulated: it always fails)")).toBe(true);
    const usual = ["log command put", "PUT /v1/kv/{key}", "etcd KV/Range", "library Client.close"];
    expect([...usual, "mark store: entry applied in slices"].filter(isUnreached)).toEqual([]);
    expect(ciSeeds.whole).toBeGreaterThanOrEqual(everyWriteSeeds);
    expect(libraryWriteNames.filter((name) => isUnreached(`library ${name}`))).toEqual([]);
  },
  Infinity,
);

test("whole nodes survive all faults at once, and a seed replays exactly", async () => {
  const size = { nodes: 3, clients: 3, faultsMs: 1000 };
  const trace = await replay(child, { seed: 1, isWhole: true, ...size, faults: wholeFaultNames });
  expect(trace.filter((line) => line.includes("fault: ")).length).toBeGreaterThan(3);
});

test("an upgrade reaches the floor level without a member, and ends a node beside older nodes", async () => {
  let missing = ["mark level: exit beside an older member", "mark level: floor reached without a member"];
  for (let seed = 1; seed <= 15 && missing.length > 0; seed++) {
    const { unreached } = await child.run({ seed, isWhole: true, faults: ["levels"], nodes: 1, clients: 1 });
    missing = missing.filter((name) => unreached.includes(name));
  }
  expect(missing).toEqual([]);
});

test(
  "K1, K2, K3, K4, K5, K6 and K7: renewals meet revocations, forgers, rotations, restores and failing clients",
  async () => {
    let missing = markNames.filter((name) => name.startsWith("renewal: ")).map((name) => `mark ${name}`);
    for (let seed = 1; seed <= 20 && missing.length > 0; seed++) {
      const { unreached } = await child.run({ seed, isWhole: true, faults: ["renewals"], nodes: 1, clients: 1 });
      missing = missing.filter((name) => unreached.includes(name));
    }
    expect(missing).toEqual([]);
  },
  Infinity,
);

test("an old copy of a disk gets a floor from the report of a peer", async () => {
  let isReached = false;
  for (let seed = 1; seed <= 15 && !isReached; seed++) {
    const { unreached } = await child.run({ seed, isWhole: true, faults: ["old-copies"], nodes: 1, clients: 1 });
    isReached = !unreached.includes("mark floor: from the report of a peer");
  }
  expect(isReached).toBe(true);
});
