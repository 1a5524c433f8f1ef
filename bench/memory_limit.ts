/**
 * Writes to three nodes with a memory limit of 512 MB and prints their peak resident memory. Linux only.
 * Keeps writing for SECONDS after the first put has been rejected.
 *
 *     bun bench/memory_limit.ts [SECONDS] [VALUE_BYTES] [DISTINCT_KEYS]
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { connect, ProaError } from "../src/mod.ts";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";

const [seconds = 30, valueBytes = 500, keys = Infinity] = process.argv.slice(2).map(Number);
const limitBytes = 512e6;
const cluster = await ProcessCluster.start(3, ["--memory-limit", `${limitBytes}`]);
const client = connect({ endpoints: cluster.endpoints.split(",") });
const value = new Uint8Array(valueBytes).fill(1);
const outcomes: Record<string, number> = {};
let end = Infinity;
let next = 0;

async function write(): Promise<void> {
  while (performance.now() < end) {
    const outcome = await client.put(`key/${next++ % keys}`, value).then(
      () => "ok",
      (error: unknown) => (error instanceof ProaError ? error.code : String(error)),
    );
    if (outcome === "QUOTA_EXCEEDED") end = Math.min(end, performance.now() + 1000 * seconds);
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  }
}

try {
  await Promise.all(Array.from({ length: Math.min(2000, Math.ceil(16e6 / valueBytes)) }, write));
  console.log(JSON.stringify(outcomes));
  for (const id of cluster.ids) {
    const status = readFileSync(`/proc/${await cluster.pidOf(id)}/status`, "utf8");
    const peakBytes = 1024 * Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]);
    console.log(`node ${id}: peak ${Math.round(peakBytes / 1e6)} MB`);
    if (peakBytes > limitBytes) process.exitCode = 1;
  }
  console.log((await cluster.proa(["cluster", "status"])).stdout);
} finally {
  client.close();
  await cluster.stop();
}
