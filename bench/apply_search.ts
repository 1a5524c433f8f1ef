/**
 * Compares `kv apply` with `kv import`, and the effect of a search on puts with that of a listing, on three real processes:
 *
 *     bun bench/apply_search.ts [keys to search]
 *
 * The commands change all 1,000 keys of a YAML file, in turn. The search finds nothing among 1,000,000 keys. One client puts
 * meanwhile, one key after the other.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../src/mod.ts";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";
import { median, tableOf } from "./markdown.ts";

const [keyCount = 1_000_000] = process.argv.slice(2).map(Number);
const cluster = await ProcessCluster.start(3);
const client = connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 60_000 });
try {
  await compareWrites();
  for (let start = 0; start < keyCount; start += 10_000)
    await Promise.all(Array.from({ length: 10_000 }, (_, at) => client.put(`data/${start + at}/setting`, "value")));
  await cluster.caughtUp();
  await compareReads();
} finally {
  client.close();
  await cluster.stop();
}

async function compareWrites(): Promise<void> {
  const path = join(cluster.directory, "app.yaml");
  const times = new Map(["apply", "import", "import --delete"].map((verb) => [verb, new Array<number>()]));
  for (let round = 0; round < 21; round++) {
    for (const [verb, all] of times) {
      writeFileSync(path, Array.from({ length: 1000 }, (_, at) => `key${at}: ${verb} ${round}\n`).join(""));
      const startedAt = performance.now();
      await cluster.ok("kv", ...verb.split(" "), path, "--prefix", `${verb}/`); // an import would be a hotfix
      all.push(performance.now() - startedAt);
    }
  }
  const rows = [...times].map(([verb, all]) => [`kv ${verb}`, median(all).toFixed(0)]);
  console.log(tableOf(["1,000 changed keys", "Median, ms"], rows));
}

async function compareReads(): Promise<void> {
  const endpoints = cluster.endpoint(await cluster.leader());
  const runs = new Map(["--keys-only", "--search password"].map((flags) => [flags, new Array<readonly number[]>()]));
  for (let round = 0; round < 5; round++) {
    for (const [flags, all] of runs) {
      const [startedAt, latencies] = [performance.now(), new Array<number>()];
      const listing = { isRunning: true };
      const ended = cluster.proa(["kv", "ls", ...flags.split(" ")], { endpoints });
      void ended.finally(() => (listing.isRunning = false));
      while (listing.isRunning) {
        const sentAt = performance.now();
        await client.put("other", "1");
        latencies.push(performance.now() - sentAt);
      }
      if ((await ended).status !== 0) throw new Error((await ended).stderr);
      latencies.sort((a, b) => a - b);
      const at = (share: number): number => latencies[Math.floor(share * (latencies.length - 1))];
      all.push([performance.now() - startedAt, at(0.5), at(0.99), at(1)]);
    }
  }
  const rows = [...runs].map(([flags, all]) => [
    `kv ls ${flags}`,
    ...all[0].map((_, column) => median(all.map((run) => run[column])).toFixed(1)),
  ]);
  console.log(tableOf(["Medians of 5 runs", "Duration, ms", "Put p50, ms", "Put p99, ms", "Slowest put, ms"], rows));
}
