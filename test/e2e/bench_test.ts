/** `proa bench` on the compiled executable: temporary clusters and their cleanup. */
import { expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { extendedTest } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";

/** Returns the report of a run that must leave no file behind. */
async function measure(line: string) {
  const TMPDIR = mkdtempSync(join(tmpdir(), "proa-e2e-bench-"));
  const end = await run(proaBinary(), `${line} --warmup 50ms --json`.split(" "), { env: { TMPDIR } });
  expect([end.status, end.stderr, readdirSync(TMPDIR)]).toEqual([0, "", []]);
  rmSync(TMPDIR, { recursive: true });
  return JSON.parse(end.stdout);
}

test("bench runs a checked mixed load on a temporary cluster and cleans up afterwards", async () => {
  const line = "bench --local 3 --op mixed --check --key-count 50 --callers 16 --connections 4 --duration 400ms";
  const report = await measure(line);
  expect(Object.keys(report).join()).toBe(
    "op,consistency,value_bytes,in_flight,connections,ops_per_s,p50_us,p90_us,p99_us,p999_us,max_us,ok,not_applied,unknown",
  );
  expect(report.ok).toBeGreaterThan(0);
  expect([report.in_flight, report.not_applied, report.unknown]).toEqual([16, 0, 0]);
});

extendedTest("bench reports one row per transport under packet loss and cleans up afterwards", async () => {
  const line = "bench --local 3 --transport tcp,udp --loss 2 --callers 8 --duration 300ms";
  const rows: readonly Readonly<Record<string, unknown>>[] = await measure(line);
  expect(rows.map(({ transport, loss_percent }) => [transport, loss_percent])).toEqual([
    ["tcp", 2],
    ["udp", 2],
  ]);
  for (const { ok, elections } of rows) expect([Number(ok) > 0, typeof elections]).toEqual([true, "number"]);
});

test("a run that times out before any measurement fails", async () => {
  const line = "bench --local 1 --warmup 1m --timeout 3s --json";
  const end = await run(proaBinary(), line.split(" "));
  expect([end.status, end.stderr]).toEqual([3, expect.stringContaining("no request completed during the measurement")]);
});

test("without a cluster, bench explains how to start one", async () => {
  const end = await run(proaBinary(), ["bench", "-e", "127.0.0.1:1", "--timeout", "200ms"]);
  expect(end.status).toBe(3);
  expect(end.stderr).toContain("proa bench --local 3");
});
