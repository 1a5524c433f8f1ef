/**
 * Measures what authors cost, on one node with users, and how long the history of a quiet prefix takes:
 *
 *     bun bench/authors.ts BEFORE [rounds]
 *
 * BEFORE is an executable that records no authors, such as 0.4.0. Each round starts a new node of each build, because
 * two processes of one build differ by several percent. The two nodes then take turns under the same load. The position
 * in those turns changes the result by up to 10%, so the builds swap positions in each round.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { join, resolve } from "node:path";
import { type Client, connect } from "../src/mod.ts";
import { proaBinary } from "../test/helpers/binary.ts";
import { freePorts } from "../test/helpers/free_port.ts";
import { inTempDirectory } from "../test/helpers/temp_directory.ts";
import { processorMicros } from "./cpu_time.ts";
import { grouped, median, tableOf } from "./markdown.ts";

const [before = "", rounds = "20"] = process.argv.slice(2);
const programs = [proaBinary(), resolve(before)];
const userCounts = [1, 32];
const callers = 512;
const turnsPerRound = 6;
const putsPerTurn = 20_000;
const value = new Uint8Array(256);

interface Node {
  readonly pid: number;
  /** One for each user. */
  readonly clients: readonly Client[];
  stop(): Promise<void>;
}

const ratios = userCounts.map(() => ({ throughput: [] as number[], cpu: [] as number[] }));
for (let round = 0; round < Number(rounds); round++) {
  await inTempDirectory(async (directory) => {
    const own = round % 2;
    const ordered = own === 0 ? programs : programs.toReversed();
    const nodes = await Promise.all(ordered.map((program, at) => start(program, join(directory, String(at)))));
    try {
      for (const [row, users] of userCounts.entries()) {
        const totals = nodes.map(() => ({ elapsedMs: 0, cpuMicros: 0 }));
        for (let turn = -2; turn < turnsPerRound; turn++) {
          for (const at of turn % 2 === 0 ? [0, 1] : [1, 0]) {
            const { elapsedMs, cpuMicros } = await putMany(nodes[at], users);
            if (turn < 0) continue; // the JIT compiler warms up
            totals[at].elapsedMs += elapsedMs;
            totals[at].cpuMicros += cpuMicros;
          }
        }
        ratios[row].throughput.push(totals[1 - own].elapsedMs / totals[own].elapsedMs);
        ratios[row].cpu.push(totals[own].cpuMicros / totals[1 - own].cpuMicros);
      }
      if (round === 0) await measureHistory(nodes[0]);
    } finally {
      await Promise.all(nodes.map((node) => node.stop()));
    }
  });
}
const rows = ratios.map(({ throughput, cpu }, row) => [`${userCounts[row]}`, meanText(throughput), meanText(cpu)]);
console.log(tableOf(["Users", "Puts per second ÷ before", "CPU time of the node ÷ before"], rows));

/** The mean and its standard error, over pairs of rounds. */
function meanText(ofRounds: readonly number[]): string {
  const values = ofRounds.flatMap((ratio, at) => (at % 2 === 0 ? [] : Math.sqrt(ratio * ofRounds[at - 1])));
  const mean = values.reduce((sum, one) => sum + one, 0) / values.length;
  const variance = values.reduce((sum, one) => sum + (one - mean) ** 2, 0) / (values.length - 1);
  return `${mean.toFixed(3)} ± ${Math.sqrt(variance / values.length).toFixed(3)}`;
}

async function start(program: string, data: string): Promise<Node> {
  const [peer, service] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const node = spawn(program, ["node", "start", "--id", "1", "--servers", `1,${peer},${service}`, "--data", data], {
    stdio: "ignore",
  });
  const proa = (...args: readonly string[]): void => void spawnSync(program, [...args, "-e", service]);
  const users = Array.from({ length: Math.max(...userCounts) }, (_, at) => `service-${at}`);
  proa("wait", "ready");
  for (const user of users) proa("user", "add", `${user}:secret`, "--role", "root");
  proa("auth", "enable");
  const clients = users.map((user) =>
    connect({ endpoints: [service], credentials: { user, password: "secret" }, timeoutMs: 60_000 }),
  );
  for (const client of clients) await client.revision();
  const stop = async (): Promise<void> => {
    for (const client of clients) client.close();
    node.kill("SIGKILL");
    await once(node, "exit");
  };
  return { pid: node.pid ?? 0, clients, stop };
}

async function putMany({ pid, clients }: Node, users: number, count = putsPerTurn) {
  const cpuBefore = processorMicros([pid]);
  const startedAt = performance.now();
  let next = 0;
  const call = async (caller: number): Promise<void> => {
    while (next < count) await clients[caller % users].put(`busy/${next++ % 10_000}`, value);
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => call(caller)));
  return { elapsedMs: performance.now() - startedAt, cpuMicros: processorMicros([pid]) - cpuBefore };
}

async function measureHistory(node: Node): Promise<void> {
  const [client] = node.clients;
  await client.admin.changeSettings({ history_revisions: 2_000_000, history_bytes: 2 ** 30 });
  for (let at = 0; at < 200; at++) await client.put(`app/${at % 50}`, "value");
  const later = 1_000_000;
  await putMany(node, 1, later);
  const times = [];
  for (let count = 0; count < 21; count++) {
    const startedAt = performance.now();
    const { revisions } = await client.history({ prefix: "app/" }, { limit: 20 });
    if (revisions.length !== 20) throw new Error("the listing is incomplete");
    times.push(performance.now() - startedAt);
  }
  console.log(`the last 20 changes of a prefix, before ${grouped(later)} others: ${median(times).toFixed(1)} ms`);
  await client.admin.changeSettings({ history_revisions: 100_000 });
  await client.admin.compact(await client.revision());
}
