/** Preloaded into each process of the test runner. Records the CPU time of each test file for scripts/cpu_report.mjs. */
import { afterAll } from "bun:test";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import process from "node:process";

const ticksPerSecond = 100;
const root = join(import.meta.dirname, "../..");
let recordedMs = 0;

// A preloaded hook runs after the hooks of each file. A process runs one file at a time.
afterAll(() => {
  const { user, system } = process.cpuUsage();
  const totalMs = Math.round((user + system) / 1000 + childrenMs());
  const record = [relative(root, Bun.main).replaceAll("\\", "/"), totalMs - recordedMs];
  appendFileSync(process.env["TEST_CPU_FILE"], `${JSON.stringify(record)}\n`);
  recordedMs = totalMs;
});

/** The time of the child processes that have ended. Only Linux reports it, and it leaves out detached processes. */
function childrenMs(): number {
  if (!existsSync("/proc/self/stat")) return 0;
  const fields = readFileSync("/proc/self/stat", "latin1").split(") ").at(-1).split(" ");
  return ((Number(fields[13]) + Number(fields[14])) * 1000) / ticksPerSecond;
}
