/** Runs of whole nodes. `npm run nightly` runs many more. */
import { expect, test } from "bun:test";
import { runInMode, wholeFaultNames } from "../../src/sim/mod.ts";

test("whole nodes survive all faults at once, and a seed replays exactly", async () => {
  const overrides = { isWhole: true, nodes: 3, clients: 3, faultsMs: 1000, faults: wholeFaultNames };
  const lines: string[] = [];
  const first = await runInMode(1, overrides);
  expect(first.failure).toBe(null);
  expect(first.requests.applied).toBeGreaterThan(0);
  expect(first.unreached).toContain("etcd Maintenance/Downgrade (not simulated: it always fails)");
  expect(first.unreached).not.toContain("log command put");
  expect(await runInMode(1, overrides, (line) => lines.push(line))).toEqual(first);
  expect(lines.filter((line) => line.includes("fault: ")).length).toBeGreaterThan(3);
});
