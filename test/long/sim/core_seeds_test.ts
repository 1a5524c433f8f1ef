/** Runs of the simulator's fast mode. */
import { expect, test } from "bun:test";
import { ciSeeds } from "../../../scripts/seeds/seed_process.ts";
import { replay, shareProcess, surviveSeeds } from "../../sim/survive_seeds.ts";

const child = shareProcess();

test(
  "the core survives new seeds, with equal traces in the executable and the sources",
  async () => {
    const floors = { applied: 20, answered: 10, elections: 1.2, crashes: 1, changes: 1 };
    const results = await surviveSeeds(child, { count: ciSeeds.core, isWhole: false }, floors);
    const reached = new Set(results.flatMap(({ marks }) => marks));
    expect(reached).toContain("floor: node waits");
    expect(results.filter(({ undecided }) => undecided > 0).length).toBeLessThan(ciSeeds.core / 10);
  },
  Infinity,
);

test("without faults, no request is lost and no leader is deposed", async () => {
  const { requests, elections, crashes } = await child.run({ seed: 10, faults: [], nodes: 5 });
  expect({ elections, crashes, unknown: requests.unknown }).toEqual({
    elections: 2, // the second one is the handover that every run asks for in the end
    crashes: 0,
    unknown: 0,
  });
});

test("a seed reproduces the same run with or without tracing", async () => {
  const trace = await replay(child, { seed: 50 });
  expect(trace.length).toBeGreaterThan(1000);
  expect((await child.run({ seed: 50, isTraced: true })).trace.join("\n") === trace.join("\n")).toBe(true);
});

const episodeMarks = {
  comebacks: "write: pending when its node leads again",
  "late-returns": "write: entry skipped by a snapshot",
  "lone-commits": "commit: a follower was ahead of its leader",
  "entry-rot": "repair: entry from a peer",
  "space-rot": "scrub: repair in a later space",
  "lost-values": "repair: entry waits for a peer",
  "lost-ends": "floor: node waits",
  "deposed-leaders": "floor: beside a deposed leader",
  deployments: "past: floor raised",
  "queue-orders": "store: queue ordered in slices",
};

for (const [fault, mark] of Object.entries(episodeMarks))
  test(`most episodes of ${fault} reach their mark`, async () => {
    let reached = 0;
    for (let seed = 1; seed <= 5; seed++) {
      const { marks } = await child.run({ seed, faults: [fault], nodes: 1, clients: 0, faultsMs: 1 });
      if (marks.includes(mark)) reached++;
    }
    expect(reached).toBeGreaterThan(2);
  });

test("the episodes of accepted losses keep the logs of voters and learners, and give writes up", async () => {
  const missing = new Set(["loss: another log is kept", "loss: a learner leads", "loss: writes are given up"]);
  for (let seed = 1; seed <= 20 && missing.size > 0; seed++) {
    const { marks } = await child.run({ seed, faults: ["accepted-losses"], nodes: 1, clients: 0, faultsMs: 1 });
    for (const mark of marks) missing.delete(mark);
  }
  expect([...missing]).toEqual([]);
});

test("the episodes of repairs give floors to kept logs and to copies from a second voter", async () => {
  const missing = new Set(["floor: of a kept log", "floor: of the second voter's copy"]);
  for (let seed = 1; seed <= 50 && missing.size > 0; seed++) {
    const { marks } = await child.run({ seed, faults: ["repairs"], nodes: 1, clients: 0, faultsMs: 1 });
    for (const mark of marks) missing.delete(mark);
  }
  expect([...missing]).toEqual([]);
});
