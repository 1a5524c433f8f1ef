/** Large reads on a node with a small memory limit. Linux only. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { connect } from "../../src/mod.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { freePort } from "../helpers/free_port.ts";

const limitBytes = 512e6;
const everything = { key: btoa("k"), range_end: btoa("l") };

test.skipIf(process.platform !== "linux")(
  "responses that are assembled in memory keep a node under its memory limit",
  async () => {
    const port = await freePort();
    const call = async (method: string, request: object): Promise<string> => {
      const body = JSON.stringify(request);
      const response = await fetch(`http://127.0.0.1:${port}/v3/kv/${method}`, { method: "POST", body });
      const text = await response.text();
      return response.ok ? "ok" : text;
    };
    await withCluster(
      async (cluster) => {
        using client = connect({ endpoints: [cluster.endpoint(1)], timeoutMs: 30_000 });
        for (let i = 0; i < 80; i++) await client.put(`k${i}`, "v".repeat(1e6));
        const status = `/proc/${await cluster.pidOf(1)}/status`;
        const peakBytes = (): number => 1024 * Number(/VmHWM:\s+(\d+)/.exec(readFileSync(status, "utf8"))?.[1]);
        const page = { ...everything, limit: 7 };
        const pages = Array.from({ length: 48 }, () => ({ request_range: page }));
        expect(await call("range", everything)).toContain("would exceed 15 MiB");
        expect(await call("txn", { success: pages })).toContain("would exceed 15 MiB");
        // Some of these may time out, or be dropped as slow readers.
        expect(await Promise.all(pages.map(() => call("range", page).catch(String)))).toContain("ok");
        expect(peakBytes()).toBeLessThan(limitBytes);
      },
      1,
      ["--memory-limit", `${limitBytes}`, "--etcd-port", `${port}`],
    );
  },
);
