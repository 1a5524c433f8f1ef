/**
 * Runs a mixed load through both APIs, and prints the memory and the file descriptors of each node over time.
 *
 * The load is 1,000 puts, reads, compare-and-swaps and deletes per second, with 1,100 open watches. Ten clients per
 * second connect, open a watch, keep a lease alive, and disconnect without cleaning up. Memory grows until the history
 * reaches its retention limit.
 */
import { readdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { grouped, tableOf } from "../markdown.ts";
import type { Cluster } from "./cluster.ts";

const samples = 12;

export async function soak(cluster: Cluster, { seconds, scale }: { seconds: number; scale: number }): Promise<void> {
  const startedAt = performance.now();
  const sample = (label = `${Math.round((performance.now() - startedAt) / 1000)} s`): void => {
    const memory = cluster.procField("status", "RssAnon").map((kib) => Math.round((kib * 1024) / 1e6));
    const descriptors = cluster.pids.map((pid) => readdirSync(`/proc/${pid}/fd`).length);
    console.log(`| ${label} | ${memory.join(", ")} | ${descriptors.join(", ")} |`);
  };
  console.log(tableOf(["Time", "Anonymous memory of each node, MB", "Descriptors"], []).trimEnd());
  sample("before");
  const timer = setInterval(() => sample(), (seconds * 1000) / samples).unref();
  const workload = ["mixed", Math.ceil(500 * scale)] as const;
  const results = await Promise.all([
    cluster.run(workload, seconds, "etcd"),
    cluster.run(workload, seconds, "library"),
  ]);
  clearInterval(timer);
  await sleep(2000);
  sample("after");
  console.log(`\n${grouped(results.reduce((sum, { operations = 0 }) => sum + operations, 0))} operations succeeded.`);
}
