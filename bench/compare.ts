/** Compares proa with etcd on the workloads of a control plane. docs/reference/benchmarks.md describes the method. */
import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { buildBinary } from "../scripts/build.ts";
import { Cluster, type ClusterOptions } from "./compare/cluster.ts";
import { startDongting } from "./compare/dongting.ts";
import { buildGoLoad } from "./compare/go_load.ts";
import { type Measured, report, summary } from "./compare/report.ts";
import { type Result, type Row, suites } from "./compare/rows.ts";
import { soak } from "./compare/soak.ts";
import { headOf } from "./markdown.ts";

type Store = Pick<Cluster, "run" | "stop">;

const rowNames = suites(1).flatMap((suite) => suite.map(({ name }) => name));
const comparing = ["etcd", "before", "dongting", "library", "only", "rounds", "seconds"];
const options = new Command("bun bench/compare.ts")
  .option("--etcd <program>", "the etcd executable, 3.5.30 or newer")
  .option("--proa <program>", "the proa executable (default: built from these sources)")
  .option("--before <program>", "another proa executable to compare with")
  .option("--dongting <classes>", "the compiled classes of Dongting, for the rows of puts and gets")
  .option("--no-library", "omit the column of proa's client library")
  .addOption(new Option("--only <rows...>", "the rows to run").choices(rowNames))
  .option("--rounds <number>", "measured runs of each row", positive, 3)
  .option("--seconds <number>", "the duration of a timed run", positive, 5)
  .option("--scale <factor>", "multiplies objects, watchers, leases and the rate of --soak", positive, 1)
  .option("--delay <ms>", "one-way delay between nodes", positive)
  .option("--tls", "use TLS for clients and between nodes")
  .addOption(
    new Option("--soak <seconds>", "run a mixed load on proa instead").argParser(positive).conflicts(comparing),
  )
  .parse()
  .opts();

// Exit handlers stop the clusters.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const proa = resolve(options.proa ?? buildBinary());
buildGoLoad();
if (options.soak === undefined) await compare();
else {
  const cluster = await start("proa", proa);
  await soak(cluster, { seconds: options.soak, scale: options.scale }).finally(cluster.stop);
}

async function compare(): Promise<void> {
  const { etcd, before, dongting, library, only = rowNames } = options;
  if (dongting !== undefined && (options.tls ?? options.delay) !== undefined)
    throw new Error("--dongting supports neither --tls nor --delay");
  const version = etcd === undefined ? "" : execFileSync(etcd, ["--version"], { encoding: "utf8" }).split("\n")[0];
  const columns = new Map<string, () => Promise<Store>>([["proa", () => start("proa", proa)]]);
  if (etcd !== undefined) columns.set("etcd", () => start("etcd", etcd));
  if (library) columns.set("proa, library", () => start("proa", proa, "library"));
  if (before !== undefined) columns.set("before", () => start("proa", before));
  if (dongting !== undefined) columns.set("Dongting", () => startDongting(dongting));

  const measured: Measured[] = [];
  for (const suite of suites(options.scale)) {
    if (!suite.some(({ name }) => only.includes(name))) continue;
    const stores = new Map<string, Store>();
    try {
      for (const [column, begin] of columns) stores.set(column, await begin());
      for (const row of suite)
        if (row.mode === "setup" || only.includes(row.name)) measured.push(await measure(row, stores));
    } finally {
      for (const store of stores.values()) store.stop();
    }
  }
  console.log(`${headOf(["bun bench/compare.ts", ...process.argv.slice(2)].join(" "))} ${version}\n`);
  console.log(report([...columns.keys()], measured));
}

/** The stores take turns in each round, so that a disturbance affects all of them. A failure leaves the cell empty. */
async function measure(row: Row, stores: ReadonlyMap<string, Store>): Promise<Measured> {
  const rounds = new Map([...stores.keys()].map((column): [string, Result[]] => [column, []]));
  const last = row.mode === "setup" ? 1 : options.rounds;
  for (let round = row.mode === "warm" ? 0 : 1; round <= last; round++) {
    for (const [column, store] of stores) {
      if (!rounds.has(column)) continue;
      const label = `${row.name}, ${round === 0 ? "warm-up" : `round ${round}`}, ${column}:`;
      try {
        const result = await store.run(row.workload, options.seconds);
        console.error(label, summary(row, result));
        if (round > 0) rounds.get(column)?.push(result);
      } catch (error) {
        console.error(label, error);
        rounds.delete(column);
        process.exitCode = 1;
      }
    }
  }
  return { row, rounds };
}

function start(kind: "proa" | "etcd", program: string, client: ClusterOptions["client"] = "etcd"): Promise<Cluster> {
  return Cluster.start({ kind, program, client, delayMs: options.delay ?? 0, issuer: options.tls ? proa : null });
}

function positive(text: string): number {
  const number = Number(text);
  if (number > 0 && Number.isFinite(number)) return number;
  throw new InvalidArgumentError("Expected a positive number.");
}
