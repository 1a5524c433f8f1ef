/** The part of `bench/table.ts` that loads proa and other stores in turn, in one run, so that what else the machine does falls on all of them. */
import { type ChildProcess, spawn } from "node:child_process";
import type { BenchJson } from "../cli/commands/bench/report.ts";
import { RpcConnection } from "../src/client/rpc/connection.ts";
import { systemClock } from "../src/runtime/system_clock.ts";
import { ByteWriter } from "../src/lib/byte_writer.ts";
import { writeGet } from "../src/wire/mod.ts";
import { RealCluster } from "../test/e2e/cluster.ts";
import { proaBinary } from "../test/helpers/binary.ts";
import { freePorts } from "../test/helpers/free_port.ts";
import { residentBytes } from "../test/helpers/resident_memory.ts";
import { run } from "../test/helpers/run.ts";
import { startDongting } from "./peers/dongting.ts";
import { type EtcdPeer, startEtcd } from "./peers/etcd.ts";
import { type Measured, type Peer, withOwnSettings, type Work } from "./peers/peer.ts";

/** A row: how much proa does in each round, and how much each peer does; in what is wanted, so that more is better, or less. */
export interface Comparison {
  readonly what: string;
  readonly unit: "/s" | "µs" | "MB" | "ms";
  readonly proa: readonly number[];
  /** By name. */
  readonly peers: ReadonlyMap<string, readonly number[]>;
  /** What proa should be, as a part or a multiple of each peer. */
  readonly goals: Readonly<Record<string, number>>;
}

interface Row extends Work {
  readonly what: string;
  /** Of the options of `proa bench`. */
  readonly options: string;
  /** Whether the time of one request counts, and not how many there are. */
  readonly isTime?: true;
  /** Of a row under which memory is compared, too. */
  readonly memoryGoals?: Comparison["goals"];
  readonly goals: Readonly<Record<string, number>>;
}

const rows: readonly Row[] = [
  {
    what: "one put at a time",
    ...{ op: "put", callers: 1, connections: 1, options: "--in-flight 1", isTime: true },
    goals: { etcd: 0.45, Dongting: 0.9 },
  },
  {
    what: "puts, 128 connections with one request each",
    ...{ op: "put", callers: 128, connections: 128, options: "--in-flight 128 --connections 128" },
    goals: { etcd: 4 },
  },
  {
    what: "puts, 128 callers on one connection",
    ...{ op: "put", callers: 128, connections: 1, options: "--callers 128" },
    goals: { Dongting: 3 },
  },
  {
    what: "puts, 2,000 in flight",
    ...{ op: "put", callers: 2000, connections: 1, options: "--in-flight 2000" },
    goals: { etcd: 15, Dongting: 3 },
    memoryGoals: { etcd: 1.2 },
  },
  {
    what: "gets, 128 connections with one request each",
    ...{ op: "get", callers: 128, connections: 128, options: "--op get --in-flight 128 --connections 128" },
    goals: { etcd: 6 },
  },
  {
    what: "lease gets, 2,000 in flight",
    ...{ op: "get", callers: 2000, connections: 1, options: "--op get --consistency lease --in-flight 2000" },
    goals: { Dongting: 8 },
  },
];

/** `dongting` is the directory with the classes of Dongting, and `before` another build of proa; null leaves them out. */
export async function compare(options: {
  readonly rounds: number;
  readonly seconds: number;
  readonly dongting: string | null;
  readonly before: string | null;
}): Promise<readonly Comparison[]> {
  const { dongting, before } = options;
  const proa = await startProa("proa", proaBinary());
  const sides: Side[] = [proa];
  try {
    if (before !== null) sides.push(await startProa("before", before));
    const etcd = await startEtcd();
    sides.push(etcd);
    if (dongting !== null) sides.push(await startDongting(dongting));
    const found: Comparison[] = [];
    for (const row of rows) found.push(...(await compareLoad(row, sides, options)));
    found.push(await compareWithEcho(proa.cluster, options));
    found.push(await compareCommands(proa.cluster, etcd));
    return found;
  } finally {
    for (const side of sides) await side.stop();
  }
}

/** A peer, or a build of proa, which needs the options of a row. */
interface Side extends Omit<Peer, "load"> {
  load(row: Row, seconds: number): Promise<Measured | null>;
}

async function startProa(name: string, program: string): Promise<Side & { readonly cluster: RealCluster }> {
  const node = withOwnSettings(program);
  const cluster = await RealCluster.start(3, [], { programs: { 1: node, 2: node, 3: node } });
  const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
  return {
    name,
    cluster,
    async load({ options }, seconds) {
      const args = ["bench", ...options.split(" "), "--duration", `${seconds}s`, "--warmup", "1s", "--json"];
      const end = await run(program, [...args, "-e", cluster.endpoints]);
      if (end.stdout === "") throw new Error(`proa ${args.join(" ")}: ${end.stderr}`);
      const { ops_per_s: perSecond, p50_us: micros } = JSON.parse(end.stdout) as BenchJson;
      return { perSecond, micros };
    },
    get residentBytes() {
      return Math.max(...pids.map(residentBytes));
    },
    stop: () => cluster.stop(),
  };
}

/** The row, and that of memory where it has one: read at the end of each turn, before a node gives any back. */
async function compareLoad(
  row: Row,
  sides: readonly Side[],
  { rounds, seconds }: { readonly rounds: number; readonly seconds: number },
): Promise<readonly Comparison[]> {
  const { what, isTime = false, goals, memoryGoals } = row;
  const turns = new Map<string, readonly (Measured & { readonly megabytes: number })[]>();
  for (let round = 0; round <= rounds; round++) {
    for (const side of sides) {
      const measured = await side.load(row, seconds);
      if (measured === null || round === 0) continue; // in the first, code is compiled
      turns.set(side.name, [...(turns.get(side.name) ?? []), { ...measured, megabytes: side.residentBytes / 1e6 }]);
    }
  }
  const valuesOf = (field: keyof Measured | "megabytes"): Pick<Comparison, "proa" | "peers"> => {
    const [own, ...peers] = [...turns].map(([name, all]) => [name, all.map((turn) => turn[field])] as const);
    return { proa: own?.[1] ?? [], peers: new Map(peers) };
  };
  const speed: Comparison = { what, unit: isTime ? "µs" : "/s", ...valuesOf(isTime ? "micros" : "perSecond"), goals };
  if (memoryGoals === undefined) return [speed];
  const memory = "memory of the largest node under these puts";
  return [speed, { what: memory, unit: "MB", ...valuesOf("megabytes"), goals: memoryGoals }];
}

async function compareWithEcho(
  cluster: RealCluster,
  { rounds, seconds }: { readonly rounds: number; readonly seconds: number },
): Promise<Comparison> {
  const [port = 0] = await freePorts(1);
  const echo: ChildProcess = spawn(process.execPath, ["bench/peers/echo.ts", `${port}`], { stdio: "ignore" });
  const proa: number[] = [];
  const echoed: number[] = [];
  try {
    const leader = cluster.endpoint(await cluster.leader());
    for (let round = 0; round <= rounds; round++) {
      const [own, other] = [await getsFrom(leader, seconds), await getsFrom(`127.0.0.1:${port}`, seconds)];
      if (round === 0) continue;
      proa.push(own);
      echoed.push(other);
    }
  } finally {
    echo.kill("SIGKILL");
  }
  const what = "the same gets, against an echo of as many bytes on the same server";
  return { what, unit: "/s", proa, peers: new Map([["echo", echoed]]), goals: { echo: 0.6 } };
}

/** Gets a second of 128 connections with one request each. */
async function getsFrom(endpoint: string, seconds: number): Promise<number> {
  const body = new ByteWriter(64);
  writeGet(body, new TextEncoder().encode("bench/0000000001"));
  const request = { kind: "read", consistency: "linearizable", hops: 0, group: 0, timeoutMs: 5000, count: 1 } as const;
  const connections = Array.from(
    { length: 128 },
    () => new RpcConnection({ endpoint, timers: systemClock, connectTimeoutMs: 5000 }),
  );
  let count = 0;
  const startedAt = performance.now();
  const ask = (connection: RpcConnection): Promise<void> =>
    new Promise((resolve) => {
      connection.request({ ...request, body: body.peek() }, () => {
        count++;
        resolve();
      });
    });
  const call = async (connection: RpcConnection): Promise<void> => {
    while (performance.now() - startedAt < seconds * 1000) await ask(connection);
  };
  await Promise.all(connections.map(call));
  for (const connection of connections) connection.close();
  return (count * 1000) / (performance.now() - startedAt);
}

/** What a user waits for a command. */
async function compareCommands(cluster: RealCluster, etcd: EtcdPeer): Promise<Comparison> {
  const ours = { ...process.env, PROA_ENDPOINTS: cluster.endpoints };
  const theirs = { ...process.env, ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: etcd.endpoints };
  const timed = async (program: string, env: typeof ours): Promise<number> => {
    const startedAt = performance.now();
    await run(program, program === "etcdctl" ? ["get", "bench/1"] : ["kv", "get", "bench/0000000001"], { env });
    return performance.now() - startedAt;
  };
  const [proa, others]: [number[], number[]] = [[], []];
  for (let round = 0; round < 40; round++) {
    proa.push(await timed(proaBinary(), ours));
    others.push(await timed("etcdctl", theirs));
  }
  return { what: "`kv get` as a command", unit: "ms", proa, peers: new Map([["etcd", others]]), goals: { etcd: 1.1 } };
}
