/**
 * Finds what the slowest 1% of the puts wait for, at 1,000 puts/s of etcd's Go client on three nodes. It needs Linux,
 * root and perf, and Go like compare.ts. docs/internals/performance.md describes the method.
 *
 *     bun bench/tail.ts [--proa PROGRAM] [--rounds 3] [--seconds 4] [new] [secure]
 */
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { buildBinary } from "../scripts/build.ts";
import { Cluster } from "./compare/cluster.ts";
import { buildGoLoad } from "./compare/go_load.ts";
import { headOf, tableOf } from "./markdown.ts";
import { type Interval, startTrace, type Timeline, type Trace } from "./tail/trace.ts";

/** An instant counts for the first cause that applies. */
const causes = ["Collection", "Compilation", "A core", "Sync", "Snapshot", "Executing", "Client, network"] as const;
type Cause = (typeof causes)[number];

/** The microseconds that one put spent on each cause. */
type Waits = ReadonlyMap<Cause, number>;

/** The resolution of the attribution. */
const stepMicros = 20;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    proa: { type: "string" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "4" },
  },
});

// Exit handlers stop the clusters.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const program = resolve(values.proa ?? buildBinary());
buildGoLoad();
const lines: (readonly string[])[] = [];
for (const scenario of positionals.length > 0 ? positionals : ["new", "secure"]) {
  if (scenario !== "new" && scenario !== "secure") throw new Error("The scenarios are new and secure");
  const puts: Waits[] = [];
  for (let round = 0; round < Number(values.rounds); round++) puts.push(...(await measure(scenario === "secure")));
  puts.sort((a, b) => total(a) - total(b));
  const between = (from: number, to: number): readonly Waits[] => puts.slice(from * puts.length, to * puts.length);
  lines.push(
    line(`${scenario}: the slowest 1%`, between(0.99, 1)),
    line(`${scenario}: the median`, between(0.45, 0.55)),
  );
}
console.log(`${headOf(["bun bench/tail.ts", ...process.argv.slice(2)].join(" "))}\n`);
console.log(tableOf(["Mean, ms", "Total", ...causes], lines));

async function measure(isSecure: boolean): Promise<readonly Waits[]> {
  const endTrace = await startTrace();
  const network = isSecure ? { delayMs: 2, issuer: program } : { delayMs: 0, issuer: null };
  const env = { BUN_JSC_logGC: "1" };
  const cluster = await Cluster.start({ kind: "proa", program, client: "etcd", env, ...network });
  try {
    if (isSecure) {
      await cluster.run(["put", 128], 5); // as the earlier rows of compare.ts do
      await cluster.run(["rate", 1000], 2);
    }
    const { calls } = await cluster.run(["timed-rate", 1000], Number(values.seconds));
    const { leader } = await cluster.findLeader();
    const trace = await endTrace(() => cluster.pids.map((pid) => ({ pid, output: cluster.outputOf(pid) })));
    return attribute(calls ?? [], leader, trace);
  } finally {
    cluster.stop();
  }
}

/** A state delays a put if it holds on the leader, on the node that received the put, or on both followers. */
function attribute(calls: readonly (readonly [number, number, number])[], leader: number, trace: Trace): Waits[] {
  const start = Math.min(...calls.map(([, due]) => due));
  const stepOf = (time: number): number => Math.max(0, Math.round((time - start) / stepMicros));
  const steps = stepOf(Math.max(...calls.map(([, , end]) => end)));
  const sample = (intervals: readonly Interval[]): Uint8Array =>
    intervals.reduce((holds, [from, to]) => holds.fill(1, stepOf(from), stepOf(to)), new Uint8Array(steps));
  const compiling = sample(trace.compiling);
  const states = (state: keyof Timeline): readonly Uint8Array[] => trace.nodes.map((node) => sample(node[state]));
  const [collection, runnable, running] = [states("collection"), states("runnable"), states("running")];
  const [sync, snapshot] = [states("sync"), states("snapshot")];
  return calls.map(([receiver, due, end]) => {
    const waits = new Map<Cause, number>();
    for (let step = stepOf(due); step < stepOf(end); step++) {
      const delays = (nodes: readonly Uint8Array[]): boolean =>
        nodes[leader]?.[step] === 1 ||
        nodes[receiver]?.[step] === 1 ||
        nodes.every((holds, node) => node === leader || holds[step] === 1);
      const applies: Record<Cause, boolean> = {
        Collection: delays(collection),
        Compilation: delays(runnable) && compiling[step] === 1,
        "A core": delays(runnable),
        Sync: delays(sync),
        Snapshot: delays(running) && delays(snapshot),
        Executing: delays(running),
        "Client, network": true,
      };
      const cause = causes.find((name) => applies[name]) ?? "Client, network";
      waits.set(cause, (waits.get(cause) ?? 0) + stepMicros);
    }
    return waits;
  });
}

function total(waits: Waits): number {
  return waits.values().reduce((sum, micros) => sum + micros, 0);
}

function line(title: string, puts: readonly Waits[]): readonly string[] {
  const meanMs = (micros: (waits: Waits) => number): string =>
    (puts.reduce((sum, waits) => sum + micros(waits), 0) / puts.length / 1000).toFixed(1);
  return [title, meanMs(total), ...causes.map((cause) => meanMs((waits) => waits.get(cause) ?? 0))];
}
