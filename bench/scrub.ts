/**
 * Measures what a scrub costs writers, and what the repair of one value transfers, on three real processes:
 *
 *     bun bench/scrub.ts [megabytes] [value bytes]
 *
 * Stores 2,000 MB in values of 16,000 bytes, restarts the nodes, and drops their segments from the page cache. Then puts
 * 1,000 small values per second before, during and after the scheduled scrub of all nodes, and during a requested scrub.
 * The machine is noisy, so each figure is the median over windows of five seconds.
 */
import { spawnSync } from "node:child_process";
import { closeSync, openSync, readdirSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../src/mod.ts";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";
import { grouped, median, tableOf } from "./markdown.ts";

const [megabytes = 2000, valueBytes = 16_000] = process.argv.slice(2).map(Number);
const windowMs = 5000;

const cluster = await ProcessCluster.start(3);
const client = connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 60_000 });
const windows = new Map<string, (readonly number[])[]>();
try {
  await store();
  await restart();
  for (let count = 0; count < 2; count++) await putForOneWindow(); // the JIT compiler warms up
  for (let isDone = false, after = 0; after < 10; after += Number(isDone)) {
    const before = await phase();
    const latencies = await putForOneWindow();
    if (before === (await phase())) record(before, latencies);
    isDone = before === "after";
  }
  const scrub = { isRunning: true };
  const scrubbed = client.admin.scrub({ timeoutMs: 600_000 }).finally(() => (scrub.isRunning = false));
  while (scrub.isRunning) {
    const latencies = await putForOneWindow();
    if (scrub.isRunning) record("requested scrub", latencies);
  }
  const [{ pass }] = (await scrubbed).nodes;
  const percentile = (all: (readonly number[])[], share: number): string =>
    median(all.map((sorted) => sorted[Math.floor(share * sorted.length)])).toFixed(2);
  const rows = [...windows].map(([name, all]) => [name, `${all.length}`, percentile(all, 0.5), percentile(all, 0.99)]);
  console.log(tableOf(["Phase", "Windows", "p50, ms", "p99, ms"], rows));
  console.log(
    `requested scrub: ${grouped(pass.bytes)} bytes in ${Date.parse(pass.ended_at) - Date.parse(pass.started_at)} ms`,
  );
  await measureRepair();
} finally {
  await client.close();
  await cluster.stop();
}

async function store(): Promise<void> {
  const count = Math.ceil((megabytes * 1e6) / valueBytes);
  let next = 0;
  const write = async (): Promise<void> => {
    const value = crypto.getRandomValues(new Uint8Array(Math.min(valueBytes, 65_536)));
    while (next < count) await client.put(`data/${next++}`, Buffer.alloc(valueBytes, value));
  };
  await Promise.all(Array.from({ length: 64 }, write));
  await cluster.caughtUp();
}

/** A node that has no record of a scrub begins one a minute after its start. */
async function restart(): Promise<void> {
  for (const id of cluster.ids) await cluster.kill(id, "SIGTERM");
  for (const id of cluster.ids) {
    rmSync(join(cluster.data(id), "scrub.json"), { force: true });
    for (const path of segmentsOf(id)) spawnSync("dd", [`if=${path}`, "iflag=nocache", "count=0"]);
  }
  for (const id of cluster.ids) cluster.start(id);
  await cluster.leader();
}

function segmentsOf(id: number): readonly string[] {
  const directory = join(cluster.data(id), "segments");
  return readdirSync(directory).map((name) => join(directory, name));
}

async function phase(): Promise<string> {
  const scrubs = (await cluster.statuses()).map((status) => status?.scrub);
  if (scrubs.some((scrub) => scrub?.running)) return "scheduled scrub";
  return scrubs.every((scrub) => scrub?.last) ? "after" : "before";
}

/** Returns the sorted latencies. Puts start on schedule, whether or not the earlier ones have ended. */
async function putForOneWindow(): Promise<readonly number[]> {
  const startedAt = performance.now();
  const puts: Promise<number>[] = [];
  while (puts.length < windowMs) {
    const now = performance.now();
    while (puts.length < Math.min(windowMs, now - startedAt))
      puts.push(client.put(`small/${puts.length}`, "v".repeat(100)).then(() => performance.now() - now));
    await sleep(1);
  }
  return (await Promise.all(puts)).sort((a, b) => a - b);
}

function record(name: string, latencies: readonly number[]): void {
  windows.set(name, [...(windows.get(name) ?? []), latencies]);
}

/** Counts all bytes that the node receives from its peers during the scrub, including heartbeats. */
async function measureRepair(): Promise<void> {
  const received = async (): Promise<number> => (await cluster.statusOf(2)).transport.bytes_received;
  const descriptor = openSync(join(cluster.data(2), "segments", "0-3.segment"), "r+");
  writeSync(descriptor, "corrupt", 1_000_000);
  closeSync(descriptor);
  const before = await received();
  const { nodes } = await client.admin.scrub({ timeoutMs: 600_000 });
  const fetched = (await cluster.statusOf(2)).scrub?.fetched_bytes;
  console.log(
    `repaired: ${nodes.map(({ pass }) => pass?.repaired).join()}; fetched ${fetched} bytes; received ${(await received()) - before} bytes`,
  );
}
