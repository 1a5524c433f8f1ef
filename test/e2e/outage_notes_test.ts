/** Long-running commands note on stderr when they lose the cluster, and when they regain it. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { withCluster } from "../cluster/process_cluster.ts";
import { spawn } from "../helpers/child_process.ts";
import { proaBinary } from "../helpers/binary.ts";
import { until } from "../helpers/until.ts";

const lost = "proa: warning: Cannot reach the cluster: no node responds; retrying\n";
const regained = "proa: reconnected to the cluster\n";

test("kv watch and run --restart note an outage once each way, but not -q or proa lock", () =>
  withCluster(async (cluster) => {
    await cluster.ok("put", "app/k", "v");
    const start = (...args: string[]) => {
      const child = spawn(proaBinary(), args, { env: { PROA_ENDPOINTS: cluster.endpoints } });
      const seen = { child, closed: once(child, "close"), stdout: "", stderr: "" };
      child.stdout.on("data", (bytes) => (seen.stdout += bytes));
      child.stderr.on("data", (bytes) => (seen.stderr += bytes));
      return seen;
    };
    const [watch, program] = [
      ["kv", "watch", "app/k", "--initial"],
      ["--", "sh", "-c", "echo started; exec sleep 100"],
    ];
    const noting = [start(...watch), start("run", "--prefix", "app/", "--restart", ...program)];
    const silent = [start(...watch, "-q")];
    try {
      await until("the watch has its revision", () => noting.every(({ stdout }) => stdout !== ""));
      silent.push(start("lock", "job", "--ttl", "10m", ...program));
      await until("the commands run", () => [...noting, ...silent].every(({ stdout }) => stdout !== ""));
      await cluster.kill(1);
      await until("the outage is noted", () => noting.every(({ stderr }) => stderr.includes(lost)));
      cluster.start(1);
      await until("its end is noted", () => noting.every(({ stderr }) => stderr.includes(regained)));
      expect(noting.map(({ stderr }) => stderr)).toEqual([
        `watching from revision 3\n${lost}${regained}`,
        lost + regained,
      ]);
      expect(silent.map(({ stderr }) => stderr)).toEqual(["", ""]);
    } finally {
      for (const { child } of [...noting, ...silent]) child.kill();
      await Promise.all([...noting, ...silent].map(({ closed }) => closed));
    }
  }, 1));
