/** `proa bench` on the compiled executable: temporary clusters and their cleanup. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { formatHostPort } from "../../src/api/server_list.ts";
import { readClusterFile } from "../../src/demo/cluster_file.ts";
import { Layout } from "../../src/demo/layout.ts";
import { nodeView } from "../../src/demo/node_view.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { extendedTest } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { spawn } from "../helpers/child_process.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

/** Returns the report of a run that must leave no file behind. */
async function measure(line: string) {
  const TMPDIR = mkdtempSync(join(tmpdir(), "proa-e2e-bench-"));
  const end = await run(proaBinary(), `${line} --warmup 50ms --json`.split(" "), { env: { TMPDIR } });
  expect([end.status, end.stderr, readdirSync(TMPDIR)]).toEqual([0, "", []]);
  rmSync(TMPDIR, { recursive: true });
  return JSON.parse(end.stdout);
}

test("bench and probe write only under /proa/", () =>
  withSingleNode(async ({ client, endpoint }) => {
    await measure(`bench --key-count 1 --duration 50ms -e ${endpoint}`);
    expect((await run(proaBinary(), ["probe", "--count", "1", "-e", endpoint])).status).toBe(0);
    const { items } = await client.range({});
    expect(items.map(({ keyText }) => keyText)).toEqual(["/proa/bench/0000000000", "/proa/probe"]);
  }));

test("bench runs a checked mixed load on a temporary cluster and cleans up afterwards", async () => {
  const line = "bench --local 3 --op mixed --check --key-count 50 --callers 16 --connections 4 --duration 400ms";
  const report = await measure(line);
  expect(Object.keys(report).join()).toBe(
    "op,consistency,value_bytes,in_flight,connections,ops_per_s,p50_us,p90_us,p99_us,p999_us,max_us,ok,not_applied,unknown",
  );
  expect(report.ok).toBeGreaterThan(0);
  expect(report.in_flight).toBe(16); // some requests may fail, because a busy machine can cause an election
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

test("under packet loss, the nodes know only the addresses of the relays, so that none can bypass them", () =>
  inTempDirectory(async (TMPDIR) => {
    const line = "bench --local 2 --transport udp --loss 2 --rate 10 --duration 1h";
    const child = spawn(proaBinary(), line.split(" "), { env: { TMPDIR }, stdio: "ignore" });
    const closed = once(child, "close");
    try {
      const { servers } = await until(
        "the cluster file",
        () => readdirSync(TMPDIR).map((name) => readClusterFile(new Layout(join(TMPDIR, name))))[0],
      );
      const boundAddresses = servers.map(({ replicate }) => formatHostPort(replicate));
      for (const { service } of servers) {
        const report = await until("the load", async () => {
          const found = (await nodeView(formatHostPort(service)))?.report;
          return found !== undefined && found.revision > 1 && found;
        });
        expect(report.servers.map(({ replicate }) => boundAddresses.includes(replicate))).toEqual([false, false]);
      }
    } finally {
      child.kill();
      await closed;
    }
  }));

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
