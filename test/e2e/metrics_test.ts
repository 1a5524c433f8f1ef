/** Real nodes export every metric in a format that promtool accepts. */
import { expect, test } from "bun:test";
import { spawnSync } from "../helpers/child_process.ts";
import { metrics } from "../../src/service/metrics/table.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { withCluster } from "../cluster/process_cluster.ts";

const missing = spawnSync("promtool", ["--version"]).error !== undefined;

test(`a leader exports every metric${missing ? " (not checked by promtool, which is not installed here)" : ""}`, async () => {
  await withCluster(async (cluster) => {
    expect((await cluster.fetch(1, "/v1/kv/a", { method: "PUT", body: "1" })).status).toBe(200);
    expect((await cluster.proa(["kv", "batch"], { stdin: "put\tb\t2\n" })).status).toBe(0); // over /rpc
    expect((await cluster.proa(["space", "create", "a", "--quota", "1MiB"])).status).toBe(0);
    let text = "";
    const unsaid = (): readonly string[] =>
      metrics.flatMap(({ name }) => (text.includes(`\n# TYPE ${name} `) ? [] : [name]));
    await until("the leader has heard of its peers", async () => {
      const response = await fetch(`http://${cluster.endpoint(await cluster.leader())}/metrics`);
      text = await response.text();
      return !unsaid().includes("proa_peer_round_trip_seconds") && !unsaid().includes("proa_rpc_requests_total");
    });
    const onlyWithEtcd = "proa_etcd_requests_total";
    const onlyWithBackups = ["proa_backup_age_seconds", "proa_backup_interval_seconds"];
    const onlyWithTls = ["proa_certificate_expiry_time_seconds", "proa_client_certificate_expiry_time_seconds"];
    const elsewhere = process.platform === "linux" ? [] : ["process_virtual_memory_bytes"];
    expect(unsaid()).toEqual([onlyWithEtcd, ...onlyWithBackups, ...onlyWithTls, ...elsewhere]);
    expect(Number(/^proa_fsync_duration_seconds_count (\d+)$/m.exec(text)?.[1])).toBeGreaterThan(0);
    const accepted = { status: 0, stdout: "", stderr: "" };
    if (!missing) expect(await run("promtool", ["check", "metrics"], { stdin: text })).toEqual(accepted);
  }, 2);
});
