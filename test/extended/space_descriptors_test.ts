/** Nodes with 1,024 descriptors take, send and receive the snapshots of many spaces while clients fill them. */
import { expect, test } from "bun:test";
import process from "node:process";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until, untilDone } from "../helpers/until.ts";
import { handshake, RawClient } from "../net/http/wire_bytes.ts";

const reason = missing(["prlimit"]);
const limited = ["prlimit", "--nofile=1024:1024", proaBinary()];
/** Once a week, the nightly run asks for 1,000. */
const spaces = Array.from({ length: Number(process.env["TEST_SPACES"] ?? 200) }, (_, at) => `s${at}`);
const flags = ["--memory", "small", "--snapshot-entries", "2", "--election-timeout", "3s"];
/** Enough for the trailing log to move past a follower that is down. */
const rounds = 5;
/** The connections of the test's own requests. */
const callers = 20;
/** Two chunks, so that a transfer outlasts a turn of its receiver. */
const valueOf = (round: number): string => `${round}`.repeat(round === rounds - 3 ? 70_000 : 10);

test.skipIf(reason !== null)(
  `a full node catches up in ${spaces.length} spaces from full leaders${leftOut(reason)}`,
  async () => {
    const cluster = await ProcessCluster.start(3, flags, { programs: { 1: limited, 2: limited, 3: limited } });
    const send = (id: number, path: string, init: RequestInit = {}): Promise<string | null> =>
      cluster.fetch(id, `/v1/${path}`, init).then(
        async (response) => [await response.text()].find(() => response.ok) ?? null,
        () => null,
      );
    const write = (round: number): Promise<void> =>
      forEach(spaces, (name) =>
        until(`${name} is written`, async () => {
          return (await send(1, `spaces/${name}/kv/k${round}`, { method: "PUT", body: valueOf(round) })) !== null;
        }),
      );
    await withLogs(cluster, async () => {
      await forEach(spaces, (name) =>
        until(`${name} exists`, async () => {
          const created = await send(1, "spaces", { method: "POST", body: JSON.stringify({ name }) });
          return (created ?? (await send(1, `spaces/${name}`))) !== null;
        }),
      );
      await write(0);
      await cluster.kill(3);
      for (const id of [1, 2]) await fill(cluster, id);
      for (let round = 1; round <= rounds; round++) await write(round);

      // The leaders wait until the follower is full.
      for (const id of [1, 2]) cluster.pause(id);
      cluster.start(3);
      await cluster.statusOf(3);
      await fill(cluster, 3);
      for (const id of [1, 2]) cluster.resume(id);
      const behind = new Set(spaces);
      const hasCaughtUp = async (): Promise<boolean> => {
        expect(cluster.ids.filter((id) => cluster.isRunning(id))).toEqual([1, 2, 3]);
        await forEach([...behind], async (name) => {
          if ((await send(3, `spaces/${name}/kv/k${rounds}?consistency=stale`)) !== null) behind.delete(name);
        });
        return behind.size === 0;
      };
      await untilDone("the follower has caught up", hasCaughtUp, { progress: () => `${behind.size}` });
    }).finally(() => cluster.stop());
  },
);

/** Takes every client slot of a node, except those of the test's own requests. */
async function fill(cluster: ProcessCluster, id: number): Promise<void> {
  const clients: RawClient[] = [];
  for (;;) {
    const client = await new RawClient(cluster.portsOf(id).service).send(handshake(""));
    if (!(await client.read("\r\n\r\n")).includes(" 101 ")) break;
    clients.push(client);
  }
  expect(clients.length).toBeGreaterThan(880);
  for (const { socket } of clients.slice(0, callers)) socket.destroy();
}

async function forEach(names: readonly string[], work: (name: string) => Promise<unknown>): Promise<void> {
  const rest = names.values();
  const caller = async (): Promise<void> => {
    for (const name of rest) await work(name);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}
