/** A real S3 server for tests. Needs `weed` and `curl`. */
import { spawn } from "./child_process.ts";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "./free_port.ts";
import { run } from "./run.ts";
import { inTempDirectory } from "./temp_directory.ts";
import { until } from "./until.ts";

export const credentials = { AWS_ACCESS_KEY_ID: "test", AWS_SECRET_ACCESS_KEY: "test-secret" };

export const weedFlags =
  "-dir=. -ip=127.0.0.1 -s3 -s3.config=s3.json -s3.port.iceberg=0 -master.peers=none -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=20";

/** Runs SeaweedFS on loopback, with the bucket `backups`. */
export function withBucket(use: (endpoint: string) => Promise<void>): Promise<void> {
  return inTempDirectory(async (cwd) => {
    const ports = await freePorts(8);
    const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = credentials;
    const identities = [{ name: "test", credentials: [{ accessKey, secretKey }], actions: ["Admin"] }];
    writeFileSync(join(cwd, "s3.json"), JSON.stringify({ identities }));
    const listen = ["s3", "master", "volume", "filer"].flatMap((name, at) => [
      `-${name}.port=${ports[2 * at]}`,
      `-${name}.port.grpc=${ports[2 * at + 1]}`,
    ]);
    const weed = spawn("weed", ["server", ...weedFlags.split(" "), ...listen], { cwd, stdio: "ignore" });
    const exited = once(weed, "exit");
    try {
      const endpoint = `http://127.0.0.1:${ports[0]}`;
      const signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", `${accessKey}:${secretKey}`];
      const create = ["-sf", "-X", "PUT", ...signed, `${endpoint}/backups`];
      await until("the bucket exists", async () => (await run("curl", create)).status === 0);
      await use(endpoint);
    } finally {
      weed.kill("SIGKILL");
      await exited;
    }
  });
}
