/**
 * Stores more data than fits under a memory limit, then overwrites, reads, backs up and restarts it, and adds a follower
 * while writes continue. Prints the time of each step, and each node's peak memory, disk writes and peak disk use. Exits
 * with 1 after an alarm, a wrong value or a peak above the limit. Linux only.
 *
 *     bun bench/large_data.ts [OBJECTS] [VALUE_BYTES] [LIMIT_BYTES] [NODES] [STEP…]
 */
import { execFileSync } from "node:child_process";
import { randomBytes, randomInt } from "node:crypto";
import { readdirSync, readFileSync, statfsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../src/mod.ts";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";

const [objects = 1_000_000, valueBytes = 4096, limitBytes = 2 ** 30, nodes = 3] = process.argv.slice(2, 6).map(Number);
const steps = { overwrite, read, cold, backup, restart, follower };
const chosen = process.argv.length > 6 ? process.argv.slice(6) : Object.keys(steps);
const dataBytes = objects * valueBytes;
const neededBytes =
  dataBytes * (chosen.includes("overwrite") ? 1.7 : 1.1) * nodes + (chosen.includes("follower") ? 2.2 * dataBytes : 0);
const { bavail, bsize } = statfsSync(tmpdir());
if (bavail * bsize < neededBytes + dataBytes)
  throw new Error(`${tmpdir()} needs ${gigabytes([neededBytes + dataBytes])} GB`);

const cluster = await ProcessCluster.start(nodes, ["--memory-limit", `${limitBytes}`]);
const client = connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 60_000 });
/** About a megabyte in flight. */
const callers = Math.min(256, Math.ceil(2 ** 20 / valueBytes));
const filler = randomBytes(valueBytes);
const diskPeaks = new Map<number, number>();
const diskTimer = setInterval(measureDisks, 1000);

function keyOf(object: number): string {
  return `/registry/pods/${object}`;
}

function put(object: number): Promise<unknown> {
  const value = Buffer.from(filler);
  value.writeUInt32BE(object);
  return client.put(keyOf(object), value);
}

async function check(object: number): Promise<void> {
  const value = Buffer.from((await client.get(keyOf(object)))?.value ?? []);
  if (value.length !== valueBytes || value.readUInt32BE() !== object || !value.subarray(4).equals(filler.subarray(4)))
    throw new Error(`${keyOf(object)} has a wrong value`);
}

async function repeat(count: number, call: (at: number) => Promise<unknown>, concurrency = callers): Promise<string> {
  const startedAt = performance.now();
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, caller));
  return `${Math.round((1000 * count) / (performance.now() - startedAt))}/s`;
}

/** Random keys leave every segment partly alive, which is the worst case for reclamation. */
function overwrite(): Promise<string> {
  return repeat(objects, () => put(randomInt(objects)));
}

function read(): Promise<string> {
  return repeat(objects, check);
}

/** Random gets after the node's files have left the page cache. */
async function cold(): Promise<string> {
  const rates: string[] = [];
  for (const concurrency of [1, callers]) {
    execFileSync("sync");
    for (const path of cluster.ids.flatMap(filesOf))
      execFileSync("sh", ["-c", 'dd if="$0" iflag=nocache count=0 status=none 2>/dev/null || true', path]);
    const count = Math.min(Math.ceil(objects / 20), 2000 * concurrency);
    rates.push(`${await repeat(count, () => check(randomInt(objects)), concurrency)} with ${concurrency} callers`);
  }
  return rates.join(", ");
}

async function backup(): Promise<string> {
  let bytes = 0;
  for await (const chunk of (await cluster.fetch(1, "/v1/snapshot")).body ?? []) bytes += chunk.length;
  if (bytes < dataBytes) throw new Error(`the backup has only ${bytes} bytes`);
  return `${gigabytes([bytes])} GB`;
}

async function restart(): Promise<string> {
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  for (const id of cluster.ids) cluster.start(id);
  await put(0);
  await caughtUp(cluster.ids);
  return "after kill -9";
}

async function follower(): Promise<string> {
  const id = nodes + 1;
  await cluster.reserve(id);
  await cluster.ok("cluster", "add", `${id}`, ...cluster.addresses(id), "--learner");
  cluster.start(id);
  let [isBehind, puts] = [true, 0];
  const write = async (): Promise<void> => {
    for (; isBehind; puts++) await put(randomInt(objects));
  };
  const writing = Promise.all(Array.from({ length: 4 }, write));
  await caughtUp([id]);
  isBehind = false;
  await writing;
  return `${puts} puts meanwhile`;
}

async function caughtUp(ids: readonly number[]): Promise<void> {
  for (const id of ids) {
    const lag = async (): Promise<number> =>
      (await cluster.statusOf(await cluster.leader())).commit_index -
      ((await cluster.status(id))?.applied_index ?? -Infinity);
    while ((await lag()) > 0) await sleep(100);
  }
}

function filesOf(id: number): readonly string[] {
  const entries = readdirSync(cluster.data(id), { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
}

function measureDisks(): void {
  for (const id of cluster.ids.filter((other) => cluster.log(other) !== "")) {
    const bytes = filesOf(id).reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);
    diskPeaks.set(id, Math.max(diskPeaks.get(id) ?? 0, bytes));
  }
}

function gigabytes(sizes: readonly number[]): string {
  return sizes.map((bytes) => (bytes / 1e9).toFixed(2)).join(", ");
}

async function run(name: string, step: () => Promise<string>): Promise<void> {
  const startedAt = performance.now();
  const result = await step();
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
  const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
  const field = (file: string, fieldName: string): readonly number[] =>
    pids.map((pid) =>
      Number(new RegExp(`^${fieldName}:\\s*(\\d+)`, "m").exec(readFileSync(`/proc/${pid}/${file}`, "utf8"))?.[1]),
    );
  measureDisks();
  const peaks = field("status", "VmHWM").map((kibibytes) => 1024 * kibibytes);
  const alarms = cluster.ids.filter((id) => cluster.log(id).includes("alarm")).length;
  const terms = new Set((await cluster.statuses()).map((status) => status?.term));
  console.log(
    `${name}: ${seconds} s, ${result}; memory ${gigabytes(peaks)} GB; written ${gigabytes(field("io", "write_bytes"))} GB; ` +
      `disk ${gigabytes([...diskPeaks.values()])} GB; term ${[...terms].join()}; ${alarms} alarms`,
  );
  if (alarms > 0 || Math.max(...peaks) > limitBytes) process.exitCode = 1;
}

try {
  await run(`store ${gigabytes([dataBytes])} GB`, () => repeat(objects, (at) => put((at * 7919) % objects)));
  for (const [name, step] of Object.entries(steps)) if (chosen.includes(name)) await run(name, step);
} finally {
  clearInterval(diskTimer);
  client.close();
  await cluster.stop();
}
