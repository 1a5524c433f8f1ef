/** Runs of whole nodes. `npm run nightly` runs many more. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import process from "node:process";
import { runInMode, wholeFaultNames } from "../../src/sim/mod.ts";
import { execFileSync } from "../helpers/child_process.ts";
import { onBun } from "../helpers/runtime.ts";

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

test.skipIf(!onBun)("a call that a failed run has abandoned does not end the process", () => {
  const script = `
    import { disposeClients } from "./src/sim/whole/world/virtual_time.ts";
    const disposals = new Set([() => void Promise.reject(new Error("the client was closed"))]);
    await disposeClients({ sockets: { disposals }, failure: { error: new Error("a violation") } });
    console.log("reported");`;
  const cwd = join(import.meta.dirname, "../..");
  expect(execFileSync(process.execPath, ["-e", script], { cwd, encoding: "utf8" })).toBe("reported\n");
});
