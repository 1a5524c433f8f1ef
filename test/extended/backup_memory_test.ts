/** The memory that a scheduled backup adds to a node with `--memory small`. Linux only. */
import { expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/mod.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { credentials, withBucket } from "../helpers/s3_server.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

const reason = process.platform === "linux" ? missing(["weed", "curl"]) : "Linux is needed";
const publicKey = "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";
const variables = Object.entries(credentials).map((pair) => pair.join("="));

/** The peak is stable, but the baseline is lower by this much if the garbage of the first upload happens to be collected. */
const garbageBytes = 20e6;

for (const [kind, isEncrypted, addedBytesMax] of [
  ["a directory", false, 8e6],
  ["S3", false, 18e6 + garbageBytes],
  ["S3", true, 24e6 + garbageBytes],
] as const) {
  const backup = isEncrypted ? "an encrypted backup" : "a backup";
  test.skipIf(reason !== null)(`${backup} to ${kind} adds less than ${addedBytesMax / 1e6} MB${leftOut(reason)}`, () =>
    withBucket(async (endpoint) => {
      const programs = { 1: ["env", "-i", ...variables, proaBinary()] };
      const cluster = await ProcessCluster.start(1, ["--memory-limit", "256MiB"], { programs });
      await withLogs(cluster, async () => {
        using client = connect({ endpoints: [cluster.endpoint(1)], timeoutMs: 30_000 });
        for (let key = 0; key < 1500; key++) await client.put(`k${key}`, randomBytes(100_000));
        const proc = `/proc/${await cluster.pidOf(1)}`;
        const bytesOf = (field: string): number =>
          1024 * Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`${proc}/status`, "utf8"))?.[1]);
        const recipient = isEncrypted ? publicKey : "none";
        const save = async (round: number): Promise<void> => {
          const to = kind === "S3" ? `s3://backups/${round}?endpoint=${endpoint}` : join(cluster.directory, `${round}`);
          const { status } = await cluster.proa([
            "cluster",
            "set",
            `backup_to=${to}`,
            `backup_recipients=${recipient}`,
          ]);
          expect(status).toBe(0);
          const isDone = (): Promise<boolean> => Promise.resolve(cluster.log(1).split("backup written").length > round);
          await until("the backup is verified", isDone, 240_000);
        };
        await save(1); // loads and compiles the libraries, which stay in memory
        const idleBytes = bytesOf("VmRSS");
        writeFileSync(`${proc}/clear_refs`, "5"); // resets the peak
        await save(2);
        expect(bytesOf("VmHWM") - idleBytes).toBeLessThan(addedBytesMax);
      }).finally(() => cluster.stop());
    }),
  );
}
