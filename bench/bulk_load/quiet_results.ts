/** Starts the quiet client in its own process, away from the event loop of the load, and collects its samples. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import type { Cluster } from "./cluster.ts";
import { quietKeys, quietLease } from "./data.ts";
import { linesOf } from "./lines.ts";
import type { QuietPlan, QuietSample } from "./quiet_client.ts";

/** Rejects if the client exits, which it otherwise does only with this process. */
export async function runQuietClient(cluster: Cluster, onSample: (sample: QuietSample) => void): Promise<never> {
  const plan: QuietPlan = {
    members: cluster.members,
    protocols: cluster.options.product === "proa" ? ["rest", "rpc", "grpc"] : ["grpc"],
    identity: cluster.identityOf("quiet"),
    keyToGet: quietKeys.key(0),
    lease: quietLease,
  };
  const args = [join(import.meta.dirname, "quiet_client.ts"), JSON.stringify(plan)];
  const child = spawn(process.execPath, args, { stdio: ["pipe", "pipe", "inherit"] });
  process.prependListener("exit", () => child.kill("SIGKILL"));
  for await (const line of linesOf(child.stdout)) onSample(JSON.parse(line) as QuietSample);
  throw new Error("The quiet client exited");
}

/** Failed requests count with the time until their failure. */
export function summaryOf(samples: readonly QuietSample[]) {
  const sorted = Float64Array.from(samples, ({ ms }) => ms).sort();
  const quantile = (share: number): string => (sorted[Math.ceil(share * sorted.length) - 1] ?? NaN).toFixed(1);
  const failures = samples.filter(({ error }) => error !== null).length;
  return { requests: samples.length, p50: quantile(0.5), p99: quantile(0.99), max: quantile(1), failures };
}
