/**
 * Stores objects of 4 KiB on three nodes with a memory limit, and overwrites them. One follower is paused meanwhile, so it
 * catches up by snapshot while it still holds its old state. Prints the peak memory and the disk writes. Linux only.
 *
 *     bun bench/large_data.ts [OBJECTS] [LIMIT]
 */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../src/mod.ts";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";

const [objects = 500_000, limitBytes = 3.5e9] = process.argv.slice(2).map(Number);
const cluster = await ProcessCluster.start(3, ["--memory-limit", `${limitBytes}`]);
const client = connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 120_000 });
const value = randomBytes(4096);
const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
let puts = 0;

async function writeWhile(condition: () => boolean, callers = 256): Promise<void> {
  const caller = async (): Promise<void> => {
    while (condition()) await client.put(`/registry/pods/${(puts++ * 7919) % objects}`, value);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

function report(step: string): void {
  const field = (file: string, name: string): readonly number[] =>
    pids.map((pid) =>
      Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(readFileSync(`/proc/${pid}/${file}`, "utf8"))?.[1]),
    );
  const gigabytes = (sizes: readonly number[]): string => sizes.map((bytes) => (bytes / 1e9).toFixed(2)).join(", ");
  const peaks = field("status", "VmHWM").map((kibibytes) => 1024 * kibibytes);
  const alarms = cluster.ids.filter((id) => cluster.log(id).includes("alarm")).length;
  console.log(
    `${step}, ${puts} puts: peak ${gigabytes(peaks)} GB; written ${gigabytes(field("io", "write_bytes"))} GB; ${alarms} alarms`,
  );
  if (alarms > 0 || Math.max(...peaks) > limitBytes) process.exitCode = 1;
}

try {
  await writeWhile(() => puts < objects);
  report("stored");
  const leader = await cluster.leader();
  const follower = (leader % 3) + 1;
  const needed = (await cluster.statusOf(leader)).last_index;
  cluster.pause(follower);
  while ((await cluster.statusOf(leader)).first_index <= needed + 100) {
    const end = puts + objects / 10;
    await writeWhile(() => puts < end);
  }
  report("overwritten");
  const target = (await cluster.statusOf(leader)).last_index;
  cluster.resume(follower);
  let isBehind = true;
  const writing = writeWhile(() => isBehind, 1);
  while (((await cluster.status(follower))?.applied_index ?? 0) < target) await sleep(1000);
  isBehind = false;
  await writing;
  report(
    `node ${follower} caught up ${cluster.log(follower).includes("snapshot installed") ? "by snapshot" : "from the log"}`,
  );
} finally {
  client.close();
  await cluster.stop();
}
