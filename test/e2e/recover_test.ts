/** After a majority and its disks are lost, the exact commands in docs/operating/static.md rebuild a three-node cluster. */
import { expect } from "bun:test";
import { readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { extendedTest } from "../helpers/all_setups.ts";
import { PATH } from "../helpers/binary.ts";
import { run, type Finished } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { type ProcessCluster, withCluster } from "../cluster/process_cluster.ts";
import { Load, lostKeys } from "../cluster/load.ts";

const page = join(dirname(dirname(dirname(fileURLToPath(import.meta.url)))), "docs", "operating", "static.md");

/** The lines of the page from the recovery on to the check of the new cluster. */
function steps(): readonly string[] {
  const [block = ""] = /^proa node recover [^]*?^proa cluster status --check$/m.exec(readFileSync(page, "utf8")) ?? [
    "",
  ];
  return block
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
}

/** A line of the page with the ports of this cluster in place of 400x and 500x. */
const placed = (line: string, cluster: ProcessCluster): string =>
  line
    .replace(/([ ,])127\.0\.0\.1:400(\d)/g, (_, before: string, id: string) =>
      cluster
        .addresses(Number(id))
        .map((address) => before + address)
        .join(""),
    )
    .replace(/127\.0\.0\.1:500(\d)/g, (_, id: string) => cluster.endpoint(Number(id)));

/** Types a line into a shell, in the directory that holds those of the nodes. A node goes on in the background. */
function type(line: string, cluster: ProcessCluster): Promise<Finished> {
  const isNode = line.startsWith("proa node start ");
  return run("/bin/sh", ["-c", isNode ? `${line} >>recovered.log 2>&1 &` : line], {
    cwd: cluster.directory,
    env: { PATH, PROA_ENDPOINTS: cluster.endpoints },
  });
}

extendedTest("a sole surviving node is recovered into a three-node cluster with all its keys", async () => {
  await withCluster(async (cluster) => {
    const load = new Load(cluster, { callers: 4, prefix: "r" });
    await until("something is acknowledged", () => Promise.resolve(load.acknowledgedCount > 50));
    const { acknowledged } = await load.stop();
    await cluster.caughtUp();
    for (const id of [1, 2, 3]) await cluster.kill(id);
    for (const id of [1, 2]) rmSync(cluster.data(id), { recursive: true });
    for (const id of [4, 5]) await cluster.reserve(id);

    const lines = steps();
    expect(lines.length).toBe(10);
    try {
      for (const line of lines) {
        const { status, stderr } = await type(placed(line, cluster), cluster);
        expect([line, status, status === 0 ? "" : stderr]).toEqual([line, 0, ""]);
      }
      for (const id of [1, 2]) await cluster.forget(id);
      await cluster.caughtUp();
      for (const id of [3, 4, 5]) expect([id, await lostKeys(cluster, id, acknowledged)]).toEqual([id, []]);
      expect((await type("proa node stop --data ./n3", cluster)).status).toBe(0);
      expect((await type("proa kv put after loss --timeout 30s", cluster)).status).toBe(0);
    } finally {
      for (const id of [3, 4, 5]) await type(`proa node stop --force --data ./n${id}`, cluster);
    }
  });
});
