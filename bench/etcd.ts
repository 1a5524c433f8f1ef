/**
 * Loads proa's port for clients of etcd and etcd itself in turn, with the same client: that of etcd, in Go. Prints the medians and their
 * ratios, and where the processor time of a call goes; with `--write` that replaces the table in docs/reference/benchmarks.md.
 *
 *     bun bench/etcd.ts [--seconds 4] [--rounds 3] [--only TEXT] [--before PROGRAM] [--write]
 *
 * It takes Debian's packages etcd-server, golang-go and golang-etcd-server-dev. `--before` has another build of proa take part, `--only` leaves
 * out the rows without that text.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { RealCluster } from "../test/e2e/cluster.ts";
import { proaBinary } from "../test/helpers/binary.ts";
import { freePorts } from "../test/helpers/free_port.ts";
import { residentBytes } from "../test/helpers/resident_memory.ts";
import type { Comparison } from "./comparison.ts";
import { comparisonTable, headOf, loadNow, median, replaceTable, tableOf } from "./markdown.ts";
import { buildLoader, type EtcdMeasured, loadWith, startEtcd } from "./peers/etcd.ts";
import { withOwnSettings, type Work } from "./peers/peer.ts";
import { processorMicros } from "./peers/processor_time.ts";

/** Three nodes that speak the API of etcd. */
interface Side {
  readonly name: string;
  readonly pids: readonly number[];
  load(work: Work, seconds: number): Promise<EtcdMeasured>;
  stop(): Promise<void>;
}

interface Row extends Work {
  readonly what: string;
  /** What proa should do, as a multiple of etcd. */
  readonly goal: number;
}

/** What one call took of the processors. Microseconds. */
interface Cost {
  readonly client: number;
  readonly nodes: number;
}

const rows: readonly Row[] = [
  { what: "puts, 128 callers", op: "put", callers: 128, connections: 8, goal: 3 },
  { what: "gets, 128 callers", op: "get", callers: 128, connections: 8, goal: 2 },
  { what: "puts, 2,000 callers", op: "put", callers: 2000, connections: 16, goal: 3 },
  { what: "gets, 2,000 callers", op: "get", callers: 2000, connections: 16, goal: 2 },
];

const { values: options } = parseArgs({
  options: {
    seconds: { type: "string", default: "4" },
    rounds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
    before: { type: "string" },
    write: { type: "boolean", default: false },
  },
});
const seconds = Number(options.seconds);
const rounds = Number(options.rounds);

const directory = mkdtempSync(join(tmpdir(), "proa-bench-loader-"));
const sides: Side[] = [];
try {
  const loader = await buildLoader(directory);
  sides.push(await startProa("proa", proaBinary(), loader));
  if (options.before !== undefined) sides.push(await startProa("before", options.before, loader));
  sides.push(await startEtcd());
  await compare(rows.filter(({ what }) => what.includes(options.only)));
} finally {
  for (const side of sides) await side.stop();
  rmSync(directory, { recursive: true, force: true });
}

async function startProa(name: string, program: string, loader: string): Promise<Side> {
  const ports = await freePorts(3);
  const programs = Object.fromEntries(
    ports.map((port, i) => [i + 1, ["env", `PROA_ETCD_PORT=${port}`, ...withOwnSettings(program)]]),
  );
  const cluster = await RealCluster.start(3, [], { programs });
  const endpoints = ports.map((port) => `127.0.0.1:${port}`).join();
  return {
    name,
    pids: await Promise.all(cluster.ids.map((id) => cluster.pidOf(id))),
    load: (work, time) => loadWith(loader, endpoints, work, time),
    stop: () => cluster.stop(),
  };
}

async function compare(chosen: readonly Row[]): Promise<void> {
  const comparisons: Comparison[] = [];
  /** The most that a node of each side had at the end of a turn. */
  const megabytes = sides.map(() => 0);
  const costs: (readonly string[])[] = [];
  for (const { what, goal, ...work } of chosen) {
    const speeds = sides.map((): number[] => []);
    const taken = sides.map((): Cost[] => []);
    for (let round = 0; round <= rounds; round++) {
      for (const [place, side] of sides.entries()) {
        const { perSecond, cost } = await measure(side, work);
        megabytes[place] = Math.max(megabytes[place] ?? 0, ...side.pids.map((pid) => residentBytes(pid) / 1e6));
        console.error(
          `${what}, ${side.name}: ${Math.round(perSecond)}/s, µs of the client ${cost.client.toFixed(0)}, of the nodes ${cost.nodes.toFixed(0)}`,
        );
        if (round === 0) continue; // code is compiled in it
        speeds[place]?.push(perSecond);
        taken[place]?.push(cost);
      }
    }
    comparisons.push(comparisonOf({ what, unit: "/s", goal }, speeds));
    const micros = (pick: (cost: Cost) => number): readonly string[] =>
      taken.map((cost) => `${Math.round(median(cost.map(pick)))} µs`);
    costs.push([what, ...micros(({ client }) => client), ...micros(({ nodes }) => nodes)]);
  }
  const peaks = megabytes.map((peak) => [peak]);
  comparisons.push(comparisonOf({ what: "memory of the largest node, at most", unit: "MB", goal: 1 }, peaks));
  const head = headOf(`bun bench/etcd.ts --seconds ${seconds} --rounds ${rounds}`);
  const names = sides.map(({ name }) => name);
  const costHead = [
    "processor time of a call",
    ...names.map((name) => `client of ${name}`),
    ...names.map((name) => `nodes of ${name}`),
  ];
  const table = `${head}\n\n${comparisonTable(comparisons, loadNow())}\n${tableOf(costHead, costs)}`;
  if (options.write) replaceTable("etcd table", table);
  else console.log(table);
}

async function measure(side: Side, work: Work): Promise<{ readonly perSecond: number; readonly cost: Cost }> {
  const before = processorMicros(side.pids);
  const { perSecond, calls, processorMicros: client } = await side.load(work, seconds);
  return { perSecond, cost: { client: client / calls, nodes: (processorMicros(side.pids) - before) / calls } };
}

/** `values` of proa come first. */
function comparisonOf(
  { what, unit, goal }: Pick<Comparison, "what" | "unit"> & { readonly goal: number },
  [proa = [], ...others]: readonly (readonly number[])[],
): Comparison {
  const peers = new Map(others.map((values, place) => [sides[place + 1]?.name ?? "", values]));
  return { what, unit, proa, peers, goals: { etcd: goal } };
}
