/** The examples of `proa/raft` work as their guide says, and the simulator finds bugs that are planted in the ledger. */
import { expect, test } from "bun:test";
import { spawnSync } from "../helpers/child_process.ts";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { extendedTest } from "../helpers/all_setups.ts";
import { followCounterTutorial } from "../helpers/counter_tutorial.ts";
import { freePort } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const root = join(import.meta.dirname, "../..");
const example = (name: string): string => join(root, "examples", "raft", name);

test("the counter survives kill -9 of one or all replicas, and a fourth replica joins by snapshot", () =>
  inTempDirectory(async (outdir) => {
    // The bundle starts several times as fast as the sources.
    const { outputs } = await Bun.build({ entrypoints: [example("counter.ts")], target: "bun", outdir });
    await followCounterTutorial([[process.execPath, outputs[0].path]], outdir);
  }));

test("the ledger rejects an overdraft and keeps its balances across a restart", () =>
  inTempDirectory(async (cwd) => {
    const args = [example("ledger_replica.ts"), "1", `1,127.0.0.1:${await freePort()},127.0.0.1:${await freePort()}`];
    const session = (input: string): string =>
      spawnSync(process.execPath, args, { cwd, input, encoding: "utf8", timeout: 25_000 }).stdout;
    expect(session("deposit alice 100\r\ntransfer alice bob 70\ntransfer alice bob 70\n")).toContain(
      "alice has insufficient funds",
    );
    expect(session("balance alice\nbalance bob\n")).toBe("30\n70\n");
  }));

/** Runs the simulation of the ledger in this process, after a replacement in its source. Returns the error or the report. */
async function simulateLedger(find = "", replacement = ""): Promise<string> {
  let outcome = "";
  await inTempDirectory(async (directory) => {
    for (const name of ["ledger.ts", "ledger_simulation.ts"]) {
      const source = readFileSync(example(name), "utf8")
        .replace(find, replacement)
        .replace("console.log(", "export default (")
        .replace('"proa/raft"', JSON.stringify(join(root, "src", "raft_library.ts")))
        .replace('"proa/raft/testing"', JSON.stringify(join(root, "src", "raft_testing.ts")));
      writeFileSync(join(directory, name), source);
    }
    outcome = await import(join(directory, "ledger_simulation.ts")).then((module) => module.default, String);
  });
  return outcome;
}

// raft_app/simulate_test.ts simulates a correct machine in every run.
extendedTest("the ledger passes its simulation", async () =>
  expect(JSON.parse(await simulateLedger()).rejected).toBeGreaterThan(0),
);

for (const [bug, find, replacement, report] of [
  [
    "Date.now() in apply",
    "run(to, cents, time)",
    "run(to, cents, Date.now())",
    /failed \(nondeterministic\).*updatedAt.*Date\.now/,
  ],
  [
    "a field missing from the snapshot",
    "yield { deposited: this.deposited };",
    "",
    /failed \(snapshot\).*do not add up/,
  ],
  ["an overdraft", "this.query(from) < cents", "this.query(from) <= 0", /failed \(invariant\).*is overdrawn/],
] as const) {
  test(`the simulator finds ${bug}`, async () => expect(await simulateLedger(find, replacement)).toMatch(report));
}

test("the guide's listing matches the example file", () => {
  const guide = readFileSync(join(root, "docs", "guides", "state_machines.md"), "utf8");
  expect(guide).toContain(readFileSync(example("counter.ts"), "utf8"));
});
