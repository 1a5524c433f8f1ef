/** The memory use of a node on a small machine, as the operating system reports it. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { connect } from "../../src/mod.ts";
import { type ProcessCluster, withCluster } from "../cluster/process_cluster.ts";

const keys = 10_000;
const megabyte = 1e6;

test.skipIf(process.platform !== "linux")(
  "with --memory small and a short history, nodes with 10,000 keys allocate under 64 MB under load",
  async () => {
    const use = async (cluster: ProcessCluster): Promise<void> => {
      const settings = { method: "PATCH", body: JSON.stringify({ history_revisions: 10_000 }) };
      const endpoints = cluster.endpoints.split(",");
      expect((await fetch(`http://${endpoints[0] ?? ""}/v1/settings`, settings)).status).toBe(200);
      const kv = await connect({ endpoints, timeoutMs: 60_000 });
      const value = new Uint8Array(256).fill(7);
      for (let round = 0; round < 5; round++) {
        for (let from = 0; from < keys; from += 1000) {
          const puts = Array.from({ length: 1000 }, (_, at) => kv.put(`key/${from + at}`, value));
          await Promise.all(puts);
        }
      }
      await kv.close();
      for (const id of cluster.ids) expect(anonymousBytes(await cluster.pidOf(id))).toBeLessThan(64 * megabyte);
    };
    await withCluster(use, 3, ["--memory", "small"]);
  },
);

/** Without the pages of the executable, which processes share and the kernel can reclaim. */
function anonymousBytes(pid: number): number {
  const [, kilobytes] = /RssAnon:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
  return Number(kilobytes) * 1024;
}
