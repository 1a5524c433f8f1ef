/**
 * Measures every row of the tables in docs/reference/benchmarks.md on the compiled executable, one after the other in one session,
 * and prints them as Markdown. With `--write` it replaces those in that file. About ten minutes.
 *
 *     bun bench/table.ts [--seconds 4] [--rounds 3] [--keys 1000000] [--only PART,PART] [--dongting CLASSES] [--before PROGRAM] [--write]
 *
 * The parts are peers, throughput, overload, keys, failover and growth. The first loads other stores in turn with proa: etcd (Debian: etcd-server,
 * etcd-client, golang-go and golang-etcd-server-dev), and Dongting where the directory with its compiled classes is named. `--before` has
 * another build of proa take part.
 */
import { parseArgs } from "node:util";
import type { BenchJson } from "../cli/commands/bench/report.ts";
import { compare, type Comparison } from "./comparison.ts";
import { comparisonTable, grouped, headOf, loadNow, median, replaceTable, tableOf } from "./markdown.ts";
import { RealCluster } from "../test/e2e/cluster.ts";
import { residentBytes } from "../test/helpers/resident_memory.ts";
import { until } from "../test/helpers/until.ts";
import { run } from "../test/helpers/run.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "4" },
    rounds: { type: "string", default: "3" },
    keys: { type: "string", default: "1000000" },
    only: { type: "string", default: "peers,throughput,overload,keys,failover,growth" },
    dongting: { type: "string" },
    before: { type: "string" },
    write: { type: "boolean", default: false },
  },
});
const seconds = Number(values.seconds);
/** Nodes compile what runs often: that takes a few seconds. */
const warmupS = 5;
/** Long enough that a leader that is late now and then would lose its office. */
const overloadSeconds = 60;
/** How often a leader is killed, and how often it hands over. */
const failovers = "10";

/** One line of the table. */
interface Row {
  readonly what: string;
  readonly goal: string;
  readonly proa: string;
  readonly met: boolean | null;
  readonly load: string;
}

const rows: Row[] = [];
let comparisons: readonly Comparison[] = [];
const parts: Readonly<Record<string, () => Promise<void>>> = {
  peers: async () => {
    const { dongting = null, before = null } = values;
    comparisons = await compare({ rounds: Number(values.rounds), seconds, dongting, before });
  },
  throughput: measureThroughput,
  overload: measureOverload,
  keys: measureManyKeys,
  failover: measureFailover,
  growth: measureGrowth,
};
for (const name of values.only.split(",")) {
  const part = parts[name];
  if (part === undefined) throw new Error(`the parts are ${Object.keys(parts).join(", ")}, not ${name}`);
  await part();
}
finish();

async function measureThroughput(): Promise<void> {
  await withCluster(3, async (cluster) => {
    const puts = await bench(cluster, "--in-flight 2000");
    rate("puts, 2,000 in flight, 1 connection", puts);
    rate("puts, 10,000 in flight, 2 connections", await bench(cluster, "--in-flight 10000 --connections 2"));
    rate("linearizable gets, 2,000 in flight", await bench(cluster, "--op get --in-flight 2000"), 1_000_000);
    const half = Math.max(1, Math.round(puts.ops_per_s / 2));
    const [, reads] = await Promise.all([
      bench(cluster, `--rate ${half}`),
      bench(cluster, "--op get --in-flight 8 --connections 8"),
    ]);
    row(`gets while ${grouped(half)} puts/s are written: p99`, "≤ 5 ms", ms(reads.p99_us), reads.p99_us <= 5000);
  });
}

async function measureOverload(): Promise<void> {
  await withCluster(3, async (cluster) => {
    const before = await cluster.status(await cluster.leader());
    const ends = await Promise.all([1, 2, 3, 4].map(() => bench(cluster, "--in-flight 5000", overloadSeconds)));
    const after = await cluster.status(await cluster.leader());
    const sum = (pick: (end: BenchJson) => number): number => ends.reduce((total, end) => total + pick(end), 0);
    const worst = Math.max(...ends.map(({ p99_us }) => p99_us));
    const calm = before?.term === after?.term && sum(({ unknown }) => unknown) === 0;
    row(
      `20,000 puts in flight from 4 clients, ${overloadSeconds} s`,
      "no leader change, none unknown, p99 ≤ 250 ms",
      `${calm ? "leader kept" : `term ${before?.term} → ${after?.term}`}, ${grouped(sum((end) => end.ops_per_s))}/s, ` +
        `${grouped(sum((end) => end.not_applied))} refused, ${sum((end) => end.unknown)} unknown, p99 ${ms(worst)}`,
      calm && worst <= 250_000,
    );
  });
}

async function measureManyKeys(): Promise<void> {
  await withCluster(3, async (cluster) => {
    const keys = grouped(Number(values.keys));
    const many = `--key-count ${values.keys} --in-flight 2000`;
    await bench(cluster, `--op get ${many}`, 1); // puts every key once before it begins
    const puts = await bench(cluster, many);
    const rss = memoryOf(await pids(cluster));
    row(`puts over ${keys} keys, 2,000 in flight`, "", `${grouped(puts.ops_per_s)}/s`, null);
    row(`memory of the largest node with ${keys} keys`, "≤ 600 MB", `${rss} MB`, rss <= 600);
    await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
    const start = performance.now();
    for (const id of cluster.ids) cluster.start(id);
    await until("a put is served", async () => (await cluster.proa(["kv", "put", "again", "1"])).status === 0);
    const took = performance.now() - start;
    const goalMs = 4000 * (etcdPutMs() ?? 1);
    const goal = etcdPutMs() === null ? "≤ 4 s" : `≤ 4 s for each ms of a lone put of etcd: ${ms(goalMs * 1000)}`;
    row(`restart of all nodes with ${keys} keys, to the next put`, goal, ms(took * 1000), took <= goalMs);
  });
}

/** How fast the machine is at this hour, by what etcd needs for one put; null where that was not measured. */
function etcdPutMs(): number | null {
  const times = comparisons.find(({ unit }) => unit === "µs")?.peers.get("etcd");
  return times === undefined ? null : median(times) / 1000;
}

async function measureFailover(): Promise<void> {
  for (const [mode, what, goal, worst] of [
    ["kill", "`kill -9` of the leader to the next acknowledged put", "median ≤ 600 ms, worst ≤ 1.5 s", 1500],
    ["transfer", "planned transfer under load: the longest pause", "median ≤ 50 ms", Infinity],
  ] as const) {
    const end = await run(process.execPath, ["bench/failover.ts", mode, failovers]);
    const result = JSON.parse(end.stdout.trim().split("\n").at(-1) ?? "{}");
    const met = Number(result.median_ms) <= (mode === "kill" ? 600 : 50) && Number(result.worst_ms) <= worst;
    row(`${what}, ${failovers} times`, goal, `median ${result.median_ms} ms, worst ${result.worst_ms} ms`, met);
  }
}

/** What happens when there is more of something. */
async function measureGrowth(): Promise<void> {
  await withCluster(3, async (cluster) => {
    for (const [size, inFlight] of [
      [16, 2000],
      [1024, 2000],
      [16 * 1024, 256],
      [64 * 1024, 64],
    ] as const) {
      const end = await bench(cluster, `--value-size ${size} --in-flight ${inFlight}`, 2);
      const megabytes = ((end.ops_per_s * size) / 1e6).toFixed(1);
      row(`puts of ${size} B, ${inFlight} in flight`, "", `${grouped(end.ops_per_s)}/s, ${megabytes} MB/s`, null);
    }
    const end = await bench(cluster, "--key-count 100000 --in-flight 2000", 2);
    row("puts over 100,000 keys, 2,000 in flight", "", `${grouped(end.ops_per_s)}/s`, null);
  });
  for (const nodes of [1, 5]) {
    await withCluster(nodes, async (cluster) => {
      const end = await bench(cluster, "--in-flight 2000", 2);
      row(`puts on ${nodes} node${nodes === 1 ? "" : "s"}, 2,000 in flight`, "", `${grouped(end.ops_per_s)}/s`, null);
    });
  }
}

async function withCluster(nodes: number, measure: (cluster: RealCluster) => Promise<void>): Promise<void> {
  const cluster = await RealCluster.start(nodes);
  try {
    await measure(cluster);
  } finally {
    await cluster.stop();
  }
}

async function bench(cluster: RealCluster, options: string, durationS = seconds): Promise<BenchJson> {
  const args = ["bench", ...options.split(" "), "--duration", `${durationS}s`, "--warmup", `${warmupS}s`, "--json"];
  const end = await cluster.proa(args);
  if (end.stdout === "") throw new Error(`proa ${args.join(" ")}: ${end.stderr}`);
  console.error(`proa ${args.join(" ")}: ${end.stdout.trimEnd()}`);
  return JSON.parse(end.stdout);
}

async function pids(cluster: RealCluster): Promise<readonly number[]> {
  const statuses = await cluster.statuses();
  return statuses.flatMap((status) => (status !== null && "pid" in status ? [Number(status.pid)] : []));
}

/** The resident memory of the largest process, in MB. */
function memoryOf(processes: readonly number[]): number {
  return Math.round(Math.max(...processes.map(residentBytes)) / 1e6);
}

function rate(what: string, end: BenchJson, goal: number | null = null): void {
  const wanted = goal === null ? "" : `≥ ${grouped(goal)}/s`;
  row(what, wanted, `${grouped(end.ops_per_s)}/s`, goal === null ? null : end.ops_per_s >= goal);
}

function row(what: string, goal: string, proa: string, met: boolean | null): void {
  rows.push({ what, goal, proa, met, load: loadNow() });
  console.error(`${what}: ${proa}${met === null ? "" : met ? " (met)" : ` (not met: ${goal})`}`);
}

function finish(): void {
  const head = headOf(`bun bench/table.ts --seconds ${seconds}`);
  const own = tableOf(
    ["what", "goal", "proa", "met", "load of the minute before"],
    rows.map(({ what, goal, proa, met, load }) => [what, goal, proa, met === null ? "" : met ? "yes" : "no", load]),
  );
  const parts = [comparisons.length === 0 ? "" : comparisonTable(comparisons, loadNow()), rows.length === 0 ? "" : own];
  const table = `${head}\n\n${parts.filter((part) => part !== "").join("\n")}`;
  if (!values.write) return console.log(table);
  replaceTable("table", table);
}

function ms(micros: number): string {
  return micros < 1000 ? `${Math.round(micros)} µs` : `${(micros / 1000).toFixed(micros < 10_000 ? 1 : 0)} ms`;
}
