/**
 * What many spaces cost, on three nodes of the compiled executable (Linux):
 *
 *     bun bench/spaces.ts idle [count]     processor time and memory of nodes where nothing happens, and a restart of all; default: 1,000
 *     bun bench/spaces.ts busy [count]     puts without a pause in each space: the slowest against the median; default: 100
 *     bun bench/spaces.ts kill [count]     the longest pause of each space when a node is killed; default: 30
 */
import { loadavg } from "node:os";
import { connect } from "../src/connect.ts";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";
import { until } from "../test/helpers/until.ts";
import { residentBytes } from "../test/helpers/resident_memory.ts";
import { median } from "./markdown.ts";
import { processorMicros } from "./cpu_time.ts";

const usualCounts: Readonly<Record<string, number>> = { idle: 1000, busy: 100, kill: 30 };
/** How many requests are under way while spaces are made or tried. */
const callers = 32;

const [mode = "idle", countText = `${usualCounts[mode]}`] = process.argv.slice(2);
const names = Array.from({ length: Number(countText) }, (_, at) => `s${at}`);
const measures: Readonly<Record<string, () => Promise<void>>> = { idle, busy, kill };
const measure = measures[mode];
if (measure === undefined) throw new Error(`the modes are ${Object.keys(measures).join(", ")}, not ${mode}`);

const cluster = await ProcessCluster.start();
const endpoints = cluster.endpoints.split(",");
try {
  await measure();
  console.log(`load ${loadavg()[0]?.toFixed(1)}`);
} finally {
  await cluster.stop();
}

async function idle(): Promise<void> {
  await rest("no spaces");
  console.log(`made in ${await secondsOf(makeAll)} s`);
  await rest(`${names.length} spaces`);
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  const startedAt = performance.now();
  for (const id of cluster.ids) cluster.start(id);
  await cluster.leader();
  const first = seconds(performance.now() - startedAt);
  await forEach(names, (name) => put(name, 1));
  console.log(
    `restart: default serves after ${first} s, and all spaces have taken a put after ${seconds(performance.now() - startedAt)} s`,
  );
}

/** What the nodes take in 20 seconds in which nobody asks them for anything. */
async function rest(what: string): Promise<void> {
  await pause(40_000); // until the code that has run is compiled, and the memory collected
  const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
  const before = pids.map((pid) => processorMicros([pid]));
  await pause(20_000);
  const shares = pids.map((pid, at) => ((processorMicros([pid]) - (before[at] ?? 0)) / 20_000_000) * 100);
  const memory = pids.map((pid) => Math.round(residentBytes(pid) / 1e6));
  console.log(`${what}: ${shares.map((share) => share.toFixed(1)).join(", ")} % of a core, ${memory.join(", ")} MB`);
}

/** Two clients in each space, for eight seconds, of which six count. */
async function busy(): Promise<void> {
  await makeAll();
  const counts = names.map(() => 0);
  let isGoing = true;
  let failed = 0;
  const loads = names.map(async (space, at) => {
    using client = connect({ endpoints, space });
    const load = async (key: string): Promise<void> => {
      while (isGoing) {
        const isDone = await client.put(key, "v").then(
          () => true,
          () => false,
        );
        if (isDone) counts[at] = (counts[at] ?? 0) + 1;
        else failed++;
      }
    };
    await Promise.all([load("a"), load("b")]);
  });
  await pause(2000);
  counts.fill(0);
  await pause(6000);
  isGoing = false;
  const slowest = Math.min(...counts) / median(counts);
  console.log(
    `slowest ÷ median ${slowest.toFixed(2)}, all ${Math.round(counts.reduce((sum, count) => sum + count) / 6)} puts/s, ${failed} failed`,
  );
  await Promise.all(loads);
}

/** Each space gets a put every 20 ms, at the nodes that stay. */
async function kill(): Promise<void> {
  await makeAll();
  const pauses = names.map(() => 0);
  let isGoing = true;
  const loads = names.map(async (name, at) => {
    for (let last = performance.now(); isGoing; await pause(20)) {
      const isDone = await put(name, 1 + (at % 2));
      const now = performance.now();
      pauses[at] = Math.max(pauses[at] ?? 0, now - last);
      if (isDone) last = now;
    }
  });
  await pause(2000);
  const { spaces } = JSON.parse((await cluster.proa(["space", "ls", "--json"])).stdout) as {
    readonly spaces: readonly { readonly name: string; readonly leader: number }[];
  };
  const usual = Math.max(...pauses);
  pauses.fill(0);
  await cluster.kill(3);
  await pause(5000);
  isGoing = false;
  await Promise.all(loads);
  const leaders = new Map(spaces.map(({ name, leader }) => [name, leader]));
  const longest = (led: boolean): string => {
    const found = pauses.filter((_, at) => (leaders.get(names[at] ?? "") === 3) === led);
    return `${found.length} spaces, median ${Math.round(median(found))} ms, longest ${Math.round(Math.max(...found))} ms`;
  };
  console.log(`before: longest pause ${Math.round(usual)} ms`);
  console.log(`led by the killed node: ${longest(true)}\nled by others: ${longest(false)}`);
}

async function makeAll(): Promise<void> {
  await cluster.proa(["space", "create", names[0] ?? ""]); // has the cluster agree on spaces
  await forEach(names.slice(1), async (name) => {
    const answer = await send("POST", `${cluster.endpoint(1)}/v1/spaces`, JSON.stringify({ name }));
    return answer === 200;
  });
  await forEach(names, (name) => put(name, 1));
}

async function put(space: string, node: number): Promise<boolean> {
  return (await send("PUT", `${cluster.endpoint(node)}/v1/spaces/${space}/kv/x`, "1")) === 200;
}

async function send(method: string, url: string, body: string): Promise<number> {
  return fetch(`http://${url}`, { method, body }).then(
    ({ status }) => status,
    () => 0,
  );
}

/** Tries `work` for each name until it is done, for many at a time. */
async function forEach(all: readonly string[], work: (name: string) => Promise<boolean>): Promise<void> {
  const waiting = [...all];
  const caller = async (): Promise<void> => {
    for (let name = waiting.pop(); name !== undefined; name = waiting.pop()) {
      const current = name;
      await until(`${current} is served`, () => work(current));
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

async function secondsOf(work: () => Promise<void>): Promise<string> {
  const startedAt = performance.now();
  await work();
  return seconds(performance.now() - startedAt);
}

function seconds(ms: number): string {
  return (ms / 1000).toFixed(1);
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
