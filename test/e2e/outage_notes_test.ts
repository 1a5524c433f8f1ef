/** Long-running commands report when they lose the cluster, and when they regain it. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { withCluster } from "../cluster/process_cluster.ts";
import { spawn } from "../helpers/child_process.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";

const lost = "proa: warning: Cannot reach the cluster: no node responds; retrying\n";
const regained = "proa: reconnected to the cluster\n";

test("kv watch and run --restart note an outage once each way, but not -q or proa lock, and probe reports the downtime", () =>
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
    const probe = start("probe", "-o", "jsonl", "--interval", "200ms", "--patience", "200ms");
    const probed = (pattern: RegExp) => until(`probe prints ${pattern}`, () => pattern.test(probe.stdout));
    try {
      await until("the watch has its revision", () => noting.every(({ stdout }) => stdout !== ""));
      silent.push(start("lock", "job", "--ttl", "10m", ...program));
      await until("the commands run", () => [...noting, ...silent].every(({ stdout }) => stdout !== ""));
      await probed(/"outcome":"ok"/);
      await cluster.kill(1);
      await probed(/"outcome":"not_applied"/);
      probe.stdout = "";
      await until("the outage is noted", () => noting.every(({ stderr }) => stderr.includes(lost)));
      cluster.start(1);
      await until("its end is noted", () => noting.every(({ stderr }) => stderr.includes(regained)));
      expect(noting.map(({ stderr }) => stderr)).toEqual([
        expect.stringMatching(new RegExp(`^watching from revision \\d+\n${lost}${regained}$`)),
        lost + regained,
      ]);
      expect(silent.map(({ stderr }) => stderr)).toEqual(["", ""]);
      await probed(/"outcome":"ok"/);
      probe.child.kill("SIGINT");
      expect((await probe.closed)[0]).toBe(130);
      const { windows, ok } = JSON.parse(probe.stdout.trimEnd().split("\n").at(-1));
      expect([windows[0].to, ok > 0]).toEqual([expect.anything(), true]);
    } finally {
      for (const { child } of [...noting, ...silent, probe]) child.kill();
      await Promise.all([...noting, ...silent, probe].map(({ closed }) => closed));
    }
  }, 1));

test("probe stops after --count puts, and exits with 3 if none was acknowledged", async () => {
  const line = "probe --count 2 --interval 1ms --patience 50ms --json -e 127.0.0.1:1";
  const end = await run(proaBinary(), line.split(" "));
  expect(end.status).toBe(3);
  expect(JSON.parse(end.stdout)).toMatchObject({ puts: 2, ok: 0, not_applied: 2 });
});
