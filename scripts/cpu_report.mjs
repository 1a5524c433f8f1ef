/**
 * Prints the CPU time of the slowest test files beside the time in test/timings.json, so that growth is seen in the
 * commit that causes it. test/helpers/cpu_time.ts measures the files.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const timings = new URL("../test/timings.json", import.meta.url);
const shownFiles = 12;

/**
 * Returns the variable that the tests need, and a function to call when they have ended. A serial run has no report,
 * because Bun then calls the measuring hook only once for all files.
 */
export function startCpuReport({ records, isSerial }) {
  const directory = mkdtempSync(join(tmpdir(), "proa-cpu-"));
  const path = join(directory, "times");
  writeFileSync(path, "");
  const finish = () => {
    const lines = readFileSync(path, "utf8").split("\n").slice(0, -1);
    rmSync(directory, { recursive: true });
    if (isSerial) return;
    const times = slowestFirst(lines.map((line) => JSON.parse(line)));
    const { files } = JSON.parse(readFileSync(timings, "utf8"));
    if (times.length > 0) console.error(describe(times, files));
    if (records) record(times, files);
  };
  return { env: { TEST_CPU_FILE: path }, finish };
}

function describe(times, recorded) {
  const row = (ms, recordedMs, name) => `${seconds(ms)} ${seconds(recordedMs)}  ${name}`;
  const total = times.reduce((sum, [, ms]) => sum + ms, 0);
  return [
    "\nCPU time in seconds\n     now recorded",
    ...times.slice(0, shownFiles).map(([file, ms]) => row(ms, recorded[file], file)),
    row(total, undefined, times.length === 1 ? "1 file" : `${times.length} files`),
  ].join("\n");
}

function seconds(ms) {
  return (ms === undefined ? "" : (ms / 1000).toFixed(1)).padStart(8);
}

/** Bun reads the same file, and starts the slowest tests first. */
function record(times, recorded) {
  const kept = Object.entries({ ...recorded, ...Object.fromEntries(times) }).filter(([file]) =>
    existsSync(new URL(`../${file}`, import.meta.url)),
  );
  writeFileSync(timings, `${JSON.stringify({ version: 1, files: Object.fromEntries(slowestFirst(kept)) }, null, 2)}\n`);
}

function slowestFirst(times) {
  return times.toSorted((a, b) => b[1] - a[1]);
}
