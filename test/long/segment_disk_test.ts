/** Real nodes whose segments are slow, failing or misplaced. A slow call hangs until strace detaches. */
import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Client, connect } from "../../src/mod.ts";
import { type Place, ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { variants } from "../helpers/all_setups.ts";
import { denoProgram, proaBinary } from "../helpers/binary.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { writeUntilCompacted } from "../storage/crash_scenarios.ts";
import { attach } from "../storage/traced_process.ts";

const noStrace = missing(["strace"]);
const traced = (title: string, body: () => Promise<void>): void =>
  test.skipIf(noStrace !== null)(`${title}${leftOut(noStrace)}`, body);

const frequentSnapshots = ["--snapshot-size", "256KiB", "--snapshot-entries", "20"];
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const segments = range(100).map((number) => `segments/0-${number}.segment`);
const firstSnapshot = range(60).map((index) => `snapshots/0-${index}-1.snapshot.1.tmp`);

function valueOf(key: string, bytes = 40_000): Buffer {
  return createHash("shake256", { outputLength: bytes }).update(key).digest();
}

/** Node 1 leads, and is the only endpoint of `client`. */
async function withNodes(
  { count = 1, flags = frequentSnapshots, ...place }: Place & { count?: number; flags?: readonly string[] },
  body: (cluster: ProcessCluster, client: Client) => Promise<void>,
): Promise<void> {
  const cluster = await ProcessCluster.start(count, flags, place);
  await using client = connect({ endpoints: [cluster.endpoint(1)], timeoutMs: 30_000 });
  await withLogs(cluster, async () => {
    await until("segments are enabled", async () => (await cluster.statusOf(1)).level.agreed >= 7);
    await lead(cluster);
    await body(cluster, client);
  }).finally(() => cluster.stop());
}

async function lead(cluster: ProcessCluster): Promise<void> {
  if ((await cluster.leader()) !== 1) await cluster.ok("leader", "transfer", "--to", "1");
}

/** Applies `fault` to the `calls` of a node on `files`. `hits` counts those that it has affected. */
async function inject(cluster: ProcessCluster, { id = 1, calls, files, fault = "delay_exit=600s" }) {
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
  for (const key of keys) expect([key, valueOf(key, bytes).equals((await client.get(key)).value)]).toEqual([key, true]);
}

/** Writes of each kind: synced inline, synced in the background, and stored in a segment. */
async function expectService(cluster: ProcessCluster, sizes = [10, 5000, 40_000]): Promise<void> {
  await using client = connect({ endpoints: [cluster.endpoint(1)], timeoutMs: 30_000 });
  for (const bytes of [...sizes, ...sizes]) {
    await putAll(client, ["other"], bytes);
    await expectValues(client, ["other"], bytes);
  }
}

const programs = {
  "the executable": () => [proaBinary()],
  "a pool of two threads": () => ["env", "UV_THREADPOOL_SIZE=2", proaBinary()],
  Deno: () => [denoProgram()],
};

for (const name of variants(["the executable"], { nightly: ["a pool of two threads", "Deno"] }))
  traced(`reads that wait for the disk delay no other client and cause no election: ${name}`, () =>
    withNodes({ count: 3, programs: { 1: programs[name]() } }, async (cluster, client) => {
      const [sparse, cold] = ["sparse", "cold"].map((prefix) => range(21).map((at) => `${prefix}/${at}`));
      await putAll(client, [...sparse, ...cold]);
      await putAll(client, Array(70).fill("filler"), 1);
      await cluster.kill(1, "SIGTERM"); // the cache is empty after a start
      cluster.start(1);
      await cluster.caughtUp();
      await lead(cluster);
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
        await cluster
          .proa(["user", "add", "ann"], { stdin: "a long password" })
          .then(({ status, stderr }) => expect([status, stderr]).toMatchObject([0, expect.any(String)]));
        if (name === "the executable") await until("reads run in parallel", () => reads.hits === 8);
        await expectService(cluster);
        expect(completed).toEqual([]);
      }
      await Promise.all(waiting);
      expect((await cluster.statuses()).map((status) => status.term)).toEqual([term, term, term]);
    }),
  );

traced("a leader keeps serving while it waits for the log payloads that a follower lacks", () =>
  withNodes({ count: 3, flags: [] }, async (cluster, client) => {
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
  withNodes({ count: 3, allowsFaults: true }, async (cluster, client) => {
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

for (const [what, files] of Object.entries({ segment: segments, file: firstSnapshot, directory: ["snapshots"] }))
  traced(`a checkpoint that waits for the sync of its ${what} delays no write`, () =>
    withNodes({}, async (cluster, client) => {
      const keys = range(40).map(String);
      {
        await using syncs = await inject(cluster, { calls: "fsync,fdatasync", files });
        await putAll(client, keys, 1000);
        await until("the checkpoint waits", () => syncs.hits > 0);
        await expectService(cluster, [10, 5000]);
        expect(cluster.log(1)).not.toContain("snapshot taken");
      }
      await until("the checkpoint is complete", () => cluster.log(1).includes("snapshot taken"));
    }),
  );

const failures = variants(
  [
    ["ENOSPC", "pwrite64", segments, 40_000],
    ["EIO", "fdatasync", segments, 40_000],
    ["EIO", "fsync", firstSnapshot, 1000],
  ],
  {
    nightly: [
      ["EIO", "fsync", ["segments"], 40_000],
      ["ENOSPC", "pwrite64", segments, 1000],
      ["EIO", "fdatasync", segments, 1000],
      ["EIO", "fsync", ["snapshots"], 1000],
    ],
  },
);

for (const [fault, calls, files, bytes] of failures)
  traced(`P7 ${fault} from ${calls} on ${files.at(-1)}, with values of ${bytes} bytes, exits with 9`, () =>
    withNodes({}, async (cluster, client) => {
      const acknowledged = ["before"];
      await putAll(client, acknowledged, bytes);
      {
        await using _failing = await inject(cluster, { calls, files, fault: `error=${fault}` });
        const put = (key: string) => cluster.fetch(1, `/v1/kv/${key}`, { method: "PUT", body: valueOf(key, bytes) });
        for (const key of range(100).map(String)) {
          if ((await put(key).catch(() => null))?.ok !== true) break;
          acknowledged.push(key);
        }
        expect(await cluster.exitOf(1)).toBe(9);
      }
      expect(cluster.log(1)).toMatch(new RegExp(`proa: error: Cannot \\w+ .*${fault}.*\nhint: repair the disk`));
      if (calls !== "fsync" && bytes > 1000) expect(acknowledged).toEqual(["before"]);
      cluster.start(1);
      await expectValues(client, acknowledged, bytes);
    }),
  );

test("a node with few descriptors uses many segments, and leaves foreign files alone", () =>
  withNodes(
    { programs: { 1: ["sh", "-c", 'ulimit -n 64; exec "$@"', "sh", proaBinary()] } },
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
      await Promise.all(keys.map((key) => expectValues(client, [key], 270_000)));
      await client.deleteRange({ prefix: "" });
      await putAll(client, Array(40).fill("filler"), 1);
      await client.admin.compact();
      await until("the segments are removed", () => readdirSync(folder).length === foreign.length);
      expect(readdirSync(folder).sort()).toEqual(foreign);
    },
  ));
