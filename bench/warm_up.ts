/**
 * What the warm-up gains, on three nodes with etcd's Go client: `bun bench/warm_up.ts [ROUNDS]`. Each round starts two
 * clusters, one of them without the warm-up, and leaves them idle until it has ended. It needs Go, like compare.ts.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { buildBinary } from "../scripts/build.ts";
import { Cluster } from "./compare/cluster.ts";
import { buildGoLoad } from "./compare/go_load.ts";
import type { Result } from "./compare/rows.ts";
import { headOf, median, tableOf } from "./markdown.ts";

type Figures = Record<string, number>;

const idleMs = 45_000;
const steady = [["rate", 1000], 2] as const;
const rounds = Number(process.argv[2] ?? 3);
const columns = [
  { title: "With the warm-up", env: {}, results: [] as Figures[] },
  { title: "Without", env: { TEST_PROA_WARM_UP: "off" }, results: [] as Figures[] },
];

// Exit handlers stop the clusters.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const options = { kind: "proa", program: buildBinary(), client: "etcd", delayMs: 0, issuer: null } as const;
buildGoLoad();
for (let round = 0; round < rounds; round++) {
  const started = await Promise.all(
    columns.map(async ({ env, results }) => ({ results, cluster: await Cluster.start({ ...options, env }) })),
  );
  await sleep(idleMs);
  for (const { results, cluster } of round % 2 === 0 ? started : started.toReversed())
    results.push(await measure(cluster).finally(cluster.stop));
}
const rows = Object.keys(columns[0]?.results[0] ?? {}).map((name) => [
  name,
  ...columns.map(({ results }) => median(results.map((figures) => figures[name] ?? NaN)).toFixed(1)),
]);
console.log(`${headOf(`bun bench/warm_up.ts ${rounds}`)}\n`);
console.log(tableOf(["Workload", ...columns.map(({ title }) => title)], rows));

async function measure(cluster: Cluster): Promise<Figures> {
  const idleMb = (Math.max(...cluster.procField("status", "VmRSS")) * 1024) / 1e6;
  const { meanMs = NaN } = await cluster.run(["put", 1], 0.3);
  const first = await cluster.run(...steady);
  const afterFailover = await cluster.runAfterFailover(...steady);
  const afterRestarts: Result[] = [];
  for (const node of cluster.pids.keys()) {
    await cluster.startNodes([node]);
    afterRestarts.push(await cluster.run(...steady));
  }
  return {
    "Memory of an idle node, MB": idleMb,
    "The first puts of one caller: mean, ms": meanMs,
    "Then 1,000 puts/s: p99, ms": first.p99Ms ?? NaN,
    "The same after a failover: p99, ms": afterFailover.p99Ms ?? NaN,
    "The same after each restart of a rolling restart: p99, ms": median(afterRestarts.map(({ p99Ms = NaN }) => p99Ms)),
  };
}
