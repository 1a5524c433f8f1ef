/** Runs of the simulator: real nodes must survive them, and a seed must always give the same run. */
import { expect, test } from "bun:test";
import { faultNames, runSeed } from "../../../src/sim/mod.ts";
import { variants } from "../../helpers/all_setups.ts";
import { surviveSeeds } from "../../sim/survive_seeds.ts";

test("the simulation passes the first 4 seeds", () => surviveSeeds(1, 4));

test("a three-node cluster survives each fault on its own", () => {
  for (const fault of faultNames) {
    const { failure, requests, plan } = runSeed(7, { faults: [fault], nodes: 3, clients: 3, faultsMs: 1000 });
    expect(failure).toBe(null);
    expect([...plan.faults.keys()]).toEqual([fault]);
    expect(requests.applied).toBeGreaterThan(0);
  }
});

test("without faults, no request is lost and no leader is deposed", () => {
  const { failure, requests, elections, crashes } = runSeed(10, { faults: [], nodes: 5 });
  expect({ failure, elections, crashes, unknown: requests.unknown }).toEqual({
    failure: null,
    elections: 2, // the second one is the handover that every run asks for in the end
    crashes: 0,
    unknown: 0,
  });
});

test("a seed reproduces the same run with or without tracing", () => {
  const lines: string[] = [];
  const again: string[] = [];
  for (const seed of variants([50], { nightly: [51] })) {
    const first = runSeed(seed);
    const second = runSeed(seed, {}, (line) => lines.push(line));
    const third = runSeed(seed, {}, (line) => again.push(line));
    expect(second).toEqual(first);
    expect(third).toEqual(first);
  }
  expect(lines.length).toBeGreaterThan(1000);
  expect(again.join("\n") === lines.join("\n")).toBe(true);
  expect(runSeed(61, { faultsMs: 100 }).traceHash === runSeed(60, { faultsMs: 100 }).traceHash).toBe(false);
});
