/**
 * Measures the limits of the native protocol with `proa bench`, which sends prebuilt batches.
 *
 *     bun bench/capacity.ts [--seconds 4] [--only throughput,overload,values,nodes]
 */
import { parseArgs } from "node:util";
import type { BenchJson } from "../cli/commands/bench/report.ts";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";
import { grouped, headOf, tableOf } from "./markdown.ts";

const parts: Readonly<Record<string, () => Promise<void>>> = {
  throughput: () =>
    withCluster(3, async (cluster) => {
      add("Puts, 2,000 in flight", await bench(cluster, "--in-flight 2000"));
      add("Linearizable gets, 2,000 in flight", await bench(cluster, "--op get --in-flight 2000"));
      add("Lease gets, 2,000 in flight", await bench(cluster, "--op get --consistency lease --in-flight 2000"));
      add("Puts on 128 connections, one each", await bench(cluster, "--in-flight 128 --connections 128"));
    }),
  overload: () =>
    withCluster(3, async (cluster) => {
      const term = async (): Promise<number> => (await cluster.status(await cluster.leader()))?.term ?? NaN;
      const before = await term();
      const result = await bench(cluster, "--in-flight 20000 --connections 4");
      add(`Puts, 20,000 in flight (${(await term()) - before} elections)`, result);
    }),
  values: () =>
    withCluster(3, async (cluster) => {
      for (const bytes of [16, 1024, 16_384, 65_536]) {
        const inFlight = Math.min(2000, 2 ** 22 / bytes);
        const result = await bench(cluster, `--value-size ${bytes} --in-flight ${inFlight}`);
        add(`Puts of ${grouped(bytes)} bytes, ${grouped(inFlight)} in flight`, result);
      }
    }),
  async nodes() {
    for (const size of [1, 5])
      await withCluster(size, async (cluster) => {
        add(`Puts, 2,000 in flight, cluster of ${size}`, await bench(cluster, "--in-flight 2000"));
      });
  },
};

const { values } = parseArgs({
  options: { seconds: { type: "string", default: "4" }, only: { type: "string", default: Object.keys(parts).join() } },
});
const rows: string[][] = [];
for (const name of values.only.split(",")) {
  const part = parts[name];
  if (part === undefined) throw new Error(`Unknown part ${name}: the parts are ${Object.keys(parts).join(", ")}`);
  await part();
}
console.log(`${headOf(["bun bench/capacity.ts", ...process.argv.slice(2)].join(" "))}\n`);
console.log(tableOf(["Workload", "Throughput", "p99", "Rejected", "Unknown outcome"], rows));

async function withCluster(size: number, measure: (cluster: ProcessCluster) => Promise<void>): Promise<void> {
  const cluster = await ProcessCluster.start(size);
  await measure(cluster).finally(() => cluster.stop());
}

async function bench(cluster: ProcessCluster, options: string): Promise<BenchJson> {
  const duration = `${values.seconds}s`;
  const args = ["bench", ...options.split(" "), "--duration", duration, "--warmup", duration, "--json"];
  const { stdout, stderr } = await cluster.proa(args);
  if (stdout === "") throw new Error(`proa ${args.join(" ")}: ${stderr}`);
  return JSON.parse(stdout) as BenchJson;
}

function add(title: string, { ops_per_s, p99_us, not_applied, unknown }: BenchJson): void {
  const p99 = `${(p99_us / 1000).toFixed(1)} ms`;
  rows.push([title, `${grouped(ops_per_s)}/s`, p99, grouped(not_applied), grouped(unknown)]);
}
