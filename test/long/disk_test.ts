/**
 * Rules P7, P8, P11, P16 and P18 on a process whose disk is slow, failing, full or corrupt. A slow call hangs until
 * strace detaches.
 */
import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Client } from "../../src/mod.ts";
import { acknowledgementFile } from "../../src/storage/mod.ts";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { variants } from "../helpers/all_setups.ts";
import { denoProgram, proaBinary } from "../helpers/binary.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { writeUntilCompacted } from "../storage/crash_scenarios.ts";
import { attach } from "../storage/traced_process.ts";

const noStrace = missing(["strace"]);
const noMount = missing(["mount"], { root: true });
const traced = (title: string, body: () => Promise<void>): void =>
  test.skipIf(noStrace !== null)(`${title}${leftOut(noStrace)}`, body);

const frequentSnapshots = ["--snapshot-size", "256KiB", "--snapshot-entries", "20"];
/** A loaded machine may stop a node for longer than the default. */
const patient = ["--election-timeout", "3s"];
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const segments = range(100).map((number) => `segments/0-${number}.segment`);
const firstSnapshot = range(60).map((index) => `snapshots/0-${index}-1.snapshot.1.tmp`);

function valueOf(key: string, bytes = 40_000): Buffer {
  return createHash("shake256", { outputLength: bytes }).update(key).digest();
}

/** Node 1 leads, and is the only endpoint of `client`. By default, it is also the only process. */
function withNodes(options: object, body: (cluster: EmbeddedCluster, client: Client) => Promise<void>): Promise<void> {
  return withEmbedded({ flags: frequentSnapshots, programs: { 1: [proaBinary()] }, ...options }, async (cluster) => {
    await cluster.makeLeader(1);
    await body(cluster, cluster.client("default", [1]));
  });
}

/** Applies `fault` to the `calls` of a node on `files`, or on all files. `hits` counts those that it has affected. */
async function inject(cluster: EmbeddedCluster, { id = 1, calls, files = [], fault = "delay_exit=600s" }) {
  const paths = files.flatMap((file) => ["-P", join(cluster.data(id), file)]);
  const options = [...paths, "-e", `trace=${calls}`, "-e", `inject=${calls}:${fault}`];
  const state = { hits: 0 };
  const onLine = (line: string): void => void (state.hits += Number(/DELAYED|INJECTED/.test(line)));
  return Object.assign(state, await attach(await cluster.pidOf(id), options, onLine));
}

async function putAll(client: Client, keys: readonly string[], bytes?: number): Promise<void> {
  for (const key of keys) await client.put(key, valueOf(key, bytes));
}

async function expectValues(client: Client, keys: readonly string[], bytes?: number): Promise<void> {
  const found = await Promise.all(keys.map((key) => client.get(key)));
  expect(keys.filter((key, at) => !valueOf(key, bytes).equals(found[at].value))).toEqual([]);
}

/** Whether node `id` has acknowledged the put. It is not repeated. */
function putOnce(cluster: EmbeddedCluster, id: number, key: string, bytes?: number): Promise<boolean> {
  const response = cluster.fetch(id, `/v1/kv/${key}`, { method: "PUT", body: valueOf(key, bytes) });
  return response.then(({ ok }) => ok).catch(() => false);
}

/** Writes of each kind: synced inline, synced in the background, and stored in a segment. */
async function expectService(cluster: EmbeddedCluster, sizes = [10, 5000, 40_000]): Promise<void> {
  const client = cluster.client("default", [1]);
  for (const bytes of [...sizes, sizes[0]]) {
    await putAll(client, ["other"], bytes);
    await expectValues(client, ["other"], bytes);
  }
}

const programs = {
  "the executable": () => [proaBinary()],
  "a pool of two threads": () => ["env", "UV_THREADPOOL_SIZE=2", proaBinary()],
  Deno: () => [denoProgram()],
};

for (const name of variants(["the executable"], { extended: ["a pool of two threads", "Deno"] }))
  traced(`reads that wait for the disk delay no other client and cause no election: ${name}`, () =>
    withNodes(
      { flags: [...frequentSnapshots, ...patient], programs: { 1: programs[name]() } },
      async (cluster, client) => {
        const [sparse, cold] = ["sparse", "cold"].map((prefix) => range(21).map((at) => `${prefix}/${at}`));
        await putAll(client, [...sparse, ...cold]);
        const { last_index: last } = await cluster.statusOf(1);
        await putAll(client, Array(35).fill("filler"), 1);
        await until("a checkpoint", async () => (await cluster.statusOf(1)).snapshot_index >= last);
        await cluster.restart(1);
        await cluster.caughtUp();
        await cluster.makeLeader(1);
        await putAll(client, ["watched/a", "watched/b"], 1);
        const { term } = await cluster.statusOf(1);
        const completed: string[] = [];
        const waiting: Promise<unknown>[] = [];
        {
          await using reads = await inject(cluster, { calls: "pread64", files: segments });
          for (const key of sparse.filter((_, at) => at % 7 !== 0)) await client.delete(key);
          await client.admin.compact();
          await client.delete("cold/20");
          await until("a reclamation waits", () => reads.hits > 0);
          const { revision } = await client.delete("cold/19");
          // The library may repeat these reads on another node, whose disk works. The HTTP requests stay on node 1.
          waiting.push(
            ...cold.slice(0, 19).map((key) => expectValues(client, [key])),
            client.range({ prefix: "cold/" }),
            client.watch({ prefix: "cold/" }, { from: revision, previous: true }).next(),
          );
          const sizes = { "/v1/kv/cold/0": 40_000, "/v1/kv?prefix=cold/": 700_000, "/v1/snapshot": 800_000 };
          for (const [path, bytesMin] of Object.entries(sizes)) {
            const read = async (): Promise<void> => {
              const response = await cluster.fetch(1, path, { headers: { "x-proa-timeout-ms": "30000" } });
              expect((await response.bytes()).length).toBeGreaterThanOrEqual(bytesMin);
            };
            waiting.push(read().finally(() => completed.push(path)));
          }
          void Promise.allSettled(waiting); // a failure is reported below
          await expectService(cluster);
          await cluster.client("default", [1]).admin.addUser({ name: "ann", password: "a long password" });
          if (name === "the executable") await until("reads run in parallel", () => reads.hits === 8);
          await expectService(cluster);
          expect(completed).toEqual([]);
        }
        await Promise.all(waiting);
        expect((await cluster.statuses()).map((status) => status.term)).toEqual([term, term, term]);
      },
    ),
  );

traced("a leader keeps serving while it waits for the log payloads that a follower lacks", () =>
  withNodes({ flags: patient }, async (cluster, client) => {
    await cluster.kill(3);
    await putAll(client, ["a", "b", "c", "d", "e", "f"], 500_000); // more than the log keeps in memory
    const { term } = await cluster.statusOf(1);
    {
      await using reads = await inject(cluster, { calls: "pread64", files: segments });
      cluster.start(3);
      await until("the leader reads", () => reads.hits > 0);
      await expectService(cluster);
    }
    await cluster.caughtUp();
    expect((await cluster.statusOf(1)).term).toBe(term);
  }),
);

traced("a follower stores the values of a snapshot no faster than its disk syncs them", () =>
  withNodes({ programs: { 3: [proaBinary()] }, allowsFaults: true }, async (cluster, client) => {
    await cluster.isolate(3);
    await putAll(client, range(24).map(String), 500_000);
    await writeUntilCompacted(cluster, client);
    {
      await using syncs = await inject(cluster, { id: 3, calls: "fdatasync", files: segments });
      await cluster.heal();
      await until("the follower syncs values", () => syncs.hits > 0);
      await putAll(client, Array(60).fill("filler"), 1); // each wakes the follower
      expect(readdirSync(join(cluster.data(3), "segments")).length).toBeLessThan(12);
    }
    await cluster.caughtUp();
  }),
);

traced("a checkpoint that waits for the sync of its file, its segment or its directory delays no write", () =>
  withNodes({ nodes: 1 }, async (cluster, client) => {
    const checkpoints = (): number => cluster.log(1).split("snapshot taken").length;
    for (const files of [firstSnapshot, segments, ["snapshots"]]) {
      const before = checkpoints();
      {
        await using syncs = await inject(cluster, { calls: "fsync,fdatasync", files });
        await putAll(client, range(35).map(String), 1000);
        await until("the checkpoint waits", () => syncs.hits > 0);
        await expectService(cluster, [10, 5000]);
        expect(checkpoints()).toBe(before);
      }
      await until("the checkpoint is complete", () => checkpoints() > before);
      await client.admin.erase(); // leaves no checkpoint in progress
    }
  }),
);

traced("P18 a node syncs its notes after a checkpoint of the write-ahead log, and no put waits for that", () =>
  withNodes({ nodes: 1 }, async (cluster, client) => {
    await client.put("k", "v"); // the first note after a start is always synced
    await using syncs = await inject(cluster, { calls: "fdatasync", files: [acknowledgementFile] });
    await client.admin.erase(); // empties the write-ahead log
    await expectService(cluster);
    await until("the notes are synced", () => syncs.hits > 0);
  }),
);

traced("P7 a node exits with 9 if a write or a sync of a segment or a snapshot fails", () =>
  withNodes({ nodes: 1 }, async (cluster, client) => {
    const always = [
      ["EIO", "fsync", firstSnapshot, 1000],
      ["ENOSPC", "pwrite64", segments, 40_000],
      ["EIO", "fdatasync", segments, 40_000],
      ["EIO", "fsync", ["segments"], 40_000],
    ];
    const extended = [
      ["ENOSPC", "pwrite64", segments, 1000],
      ["EIO", "fdatasync", segments, 1000],
      ["EIO", "fsync", ["snapshots"], 1000],
    ];
    for (const [round, [fault, calls, files, bytes]] of [...always, ...variants([], { extended })].entries()) {
      const [acknowledged, logged] = [[`before ${round}`], cluster.log(1).length];
      await putAll(client, acknowledged, bytes);
      {
        await using _failing = await inject(cluster, { calls, files, fault: `error=${fault}` });
        for (const key of range(100).map((at) => `${round}/${at}`)) {
          if (!(await putOnce(cluster, 1, key, bytes))) break;
          acknowledged.push(key);
        }
        await until(`the exit after ${fault} from ${calls} on ${files.at(-1)}`, () => !cluster.isRunning(1));
      }
      expect(await cluster.exitOf(1)).toBe(9);
      expect(cluster.log(1).slice(logged)).toMatch(
        new RegExp(`error: Cannot \\w+ .*${fault}.*\nhint: repair the disk`),
      );
      if (calls !== "fsync" && bytes > 1000) expect(acknowledged).toHaveLength(1);
      cluster.start(1);
      await expectValues(client, acknowledged, bytes);
    }
  }),
);

test("a node with few descriptors uses many segments, and leaves foreign files alone", () =>
  withNodes(
    { nodes: 1, programs: { 1: ["sh", "-c", 'ulimit -n 64; exec "$@"', "sh", proaBinary()] } },
    async (cluster, client) => {
      const folder = join(cluster.data(1), "segments");
      const keys = range(80).map(String);
      await putAll(client, keys, 270_000);
      await cluster.kill(1);
      const foreign = ["0-1.segment.bak", "folder", "link", "notes.txt"];
      for (const name of ["0-1.segment.bak", "notes.txt"]) writeFileSync(join(folder, name), "x");
      mkdirSync(join(folder, "folder"));
      symlinkSync("nowhere", join(folder, "link"));
      cluster.start(1);
      await expectValues(client, keys, 270_000);
      await client.deleteRange({});
      await putAll(client, Array(40).fill("filler"), 1);
      await client.admin.compact();
      await until("the segments are removed", () => readdirSync(folder).length === foreign.length);
      expect(readdirSync(folder).sort()).toEqual(foreign);
    },
  ));

test.skipIf(noStrace !== null)(
  `P16 P7 the others continue if the leader's sync hangs, or fails and ends it with 9${leftOut(noStrace)}`,
  () =>
    withNodes({ flags: [] }, async (cluster) => {
      const [others, calls] = [cluster.client("default", [2, 3]), "fsync,fdatasync"];
      {
        await using _hanging = await inject(cluster, { calls });
        void putOnce(cluster, 1, "stuck", 10);
        await cluster.leader([2, 3]);
        await putAll(others, ["hung"], 10);
      }
      await cluster.caughtUp();
      await cluster.makeLeader(1);
      await using _failing = await inject(cluster, { calls, fault: "error=EIO" });
      // The node continues while a write of this size is synced, and learns of the failure later.
      const during = (await putOnce(cluster, 1, "during", 30_000)) ? ["during"] : [];
      expect(await cluster.exitOf(1)).toBe(9);
      expect(cluster.log(1)).toMatch(/error: Cannot write to .*raft\.db: disk I\/O error.*\nhint: repair the disk/);
      await putAll(others, ["failed"], 10);
      await expectValues(others, during, 30_000);
      cluster.start(1);
      await cluster.caughtUp();
      await expectValues(others, ["hung", "failed"], 10);
    }),
);

test("P11 mid-log corruption is rejected with exit 9, and a torn tail is recovered", () =>
  withNodes({ flags: [] }, async (cluster, client) => {
    await putAll(client, range(5).map(String), 10);
    await cluster.kill(1);
    const path = join(cluster.data(1), "raft.db-wal");
    const whole = readFileSync(path);
    const writtenBytes = whole.findLastIndex((byte) => byte !== 0) + 1; // the rest is preallocated
    writeFileSync(path, whole.with(writtenBytes >> 1, whole[writtenBytes >> 1] ^ 4));
    cluster.start(1);
    expect(await cluster.exitOf(1)).toBe(9);
    expect(cluster.log(1)).toMatch(
      /Cannot open .*: frame \d+ of raft\.db-wal is corrupt\nhint: .*proa node repair --data/,
    );
    expect(await cluster.exits(7, "log verify n1")).toContain("raft.db-wal: frame");
    writeFileSync(path, whole.subarray(0, writtenBytes - 100));
    await cluster.leader([2, 3]);
    cluster.start(1);
    await putAll(client, ["later"], 10);
    await cluster.caughtUp();
    await expectValues(client, ["0", "4", "later"], 10);
  }));

test.skipIf(noMount !== null)(
  `P8 a leader whose disk fills before the alarm exits with 9, and catches up once space is freed${leftOut(noMount)}`,
  () =>
    withNodes({ flags: [] }, (cluster, client) =>
      cluster.onSmallDisk(1, "48m", async () => {
        await cluster.makeLeader(1);
        const [others, acknowledged] = [cluster.client("default", [2, 3]), ["before"]];
        await putAll(client, acknowledged, 2 ** 20);
        await cluster.host.run("rm n1/raft.db-reserve; cat /dev/zero > n1/other");
        for (let count = 0; cluster.isRunning(1) && count < 2000; count++) {
          if (await putOnce(cluster, 2, `big-${count}`, 2 ** 20)) acknowledged.push(`big-${count}`);
          else await others.delete("k".repeat(1000)); // the alarm was first, but deletes still reach the log
        }
        expect(await cluster.exitOf(1)).toBe(9);
        expect(cluster.log(1)).toMatch(/proa: error: Cannot write .*(full|I\/O error|ENOSPC).*\nhint: /);
        await putAll(others, ["after"], 10);
        await cluster.host.ok("rm n1/other");
        cluster.start(1);
        await cluster.caughtUp();
        await expectValues(client, acknowledged, 2 ** 20);
      }),
    ),
);
