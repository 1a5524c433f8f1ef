/** The data that each released build wrote is fully readable. */
import { describe, expect, test } from "bun:test";
import { execFileSync } from "../helpers/child_process.ts";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ProcessCluster } from "../cluster/process_cluster.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { nightlyTest, runsAllSetups } from "../helpers/all_setups.ts";
import { release040 } from "../helpers/released_build.ts";
import { withBackup } from "../../src/recovery/backup_reader.ts";
import { readSurvivors, storeOf } from "../../src/recovery/survivor.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { Store } from "../../src/store/mod.ts";
import { recipientsIn, scheduleIn } from "../../src/service/backup/schedule.ts";
import { rotationIn, authorityIn } from "../../src/service/join/join_records.ts";

/** What the samples of a build hold besides what their exports say. */
interface Sample {
  readonly snapshot: { readonly keys: number; readonly revision: number };
  /** Up to where node 3 knows its log to be committed while it is alone. */
  readonly committedIndex: number;
  /** Left out: the build knows none. */
  readonly users?: readonly { readonly name: string; readonly roles: readonly string[] }[];
  /** Left out: the build knows none. */
  readonly space?: { readonly name: string; readonly keys: number };
}

const users = [{ name: "ada", roles: ["app"] }];
const team = { name: "team", keys: 40 };
const samples: Readonly<Record<string, Sample>> = {
  f3a0b72: { snapshot: { keys: 45, revision: 49 }, committedIndex: 81 }, // what its snapshot covers
  "157292b": { snapshot: { keys: 37, revision: 40 }, committedIndex: 37 }, // all of it, as its note says
  beb5d7d: { snapshot: { keys: 37, revision: 40 }, committedIndex: 41, users },
  "618c0cf": { snapshot: { keys: 37, revision: 40 }, committedIndex: 44, users, space: team },
  "7f61497": { snapshot: { keys: 38, revision: 41 }, committedIndex: 48, users, space: team },
  "92a8347": { snapshot: { keys: 38, revision: 41 }, committedIndex: 46, users, space: team },
  "33df7d8": { snapshot: { keys: 38, revision: 41 }, committedIndex: 46, users, space: team },
  "5222e1e4": { snapshot: { keys: 39, revision: 42 }, committedIndex: 48, users, space: team },
};

/** One node, whose store and directory each sample replaces. */
const onLoneNode = shareCluster(1);

/** The first build of 0.1.0, the first with users, its last, and the first with segments. The nightly run adds the others. */
const openedCommits = runsAllSetups ? Object.keys(samples) : ["f3a0b72", "beb5d7d", "33df7d8", release040];

describe.each(openedCommits)("data written by release %s", (commit) => {
  const sample = (name: string): string => join(import.meta.dirname, "..", "released", commit, name);
  const exported = readFileSync(sample("export.jsonl"), "utf8");
  const revision = (JSON.parse(exported.slice(0, exported.indexOf("\n"))) as { revision: number }).revision;
  // Every run reads each directory offline. Only the nightly run starts nodes on all of them.
  const clusterTest = ["33df7d8", release040].includes(commit) ? test : nightlyTest;
  const restoreTest = ["f3a0b72", release040].includes(commit) ? test : nightlyTest;

  clusterTest("data directories open with every key, revision, version and lease", async () => {
    const cluster = await ProcessCluster.start(3, ["--cluster", "released"], {
      fill: (directory) => unpack(sample("nodes.tar.gz"), directory),
    });
    try {
      const text = async (...args: string[]): Promise<string> => (await cluster.proa(args)).stdout;
      expect(keysOf(await text("kv", "export"))).toEqual(keysOf(exported));
      expect(JSON.parse(await text("kv", "history", "app/key1", "--json"))).toEqual(
        JSON.parse(readFileSync(sample("history.json"), "utf8")),
      );
      expect(JSON.parse(await text("lease", "ls", "--json"))).toMatchObject({ leases: [{ id: 1 }, { id: 2 }] });
      expect(JSON.parse(await text("user", "ls", "--json"))).toMatchObject({ users: samples[commit].users ?? [] });
      const { space } = samples[commit];
      const spaces = JSON.parse(await text("space", "ls", "--json")) as {
        readonly spaces: readonly { name: string }[];
      };
      expect(spaces.spaces.map(({ name }) => name)).toEqual(["default", ...(space === undefined ? [] : [space.name])]);
      if (space !== undefined) {
        expect(await text("kv", "export", "--space", space.name)).toEndWith(`{"end":true,"keys":${space.keys}}\n`);
        expect(await text("kv", "put", "--space", space.name, "new", "1")).toBe(`ok rev=${space.keys + 2}\n`);
      }
      expect(await text("kv", "put", "new", "1")).toBe(`ok rev=${revision + 1}\n`);
      await cluster.caughtUp();
    } finally {
      await cluster.stop();
    }
  });

  test(
    "a snapshot of a lone node's directory reports the committed index",
    onLoneNode(async (lone) => {
      const directory = join(lone.directory, commit);
      unpack(sample("nodes.tar.gz"), directory);
      const saved = await lone.proa([
        "snapshot",
        "save",
        join(directory, "saved"),
        "--data",
        join(directory, "n3"),
        "--json",
      ]);
      const committed = { committed_index: samples[commit].committedIndex, left_out: [] };
      expect(JSON.parse(saved.stdout)).toMatchObject({ revision, ...committed });
    }),
  );

  restoreTest(
    "a snapshot and an export are restored and imported completely",
    onLoneNode(async (lone) => {
      await lone.proa(["kv", "del", "--prefix", ""]);
      const imported = await lone.proa(["kv", "import", "-f", sample("export.jsonl")]);
      expect(imported.status).toBe(0);
      expect(valuesOf((await lone.proa(["kv", "export"])).stdout)).toEqual(valuesOf(exported));

      await lone.kill(1);
      const data = join(lone.directory, `restored-${commit}`);
      expect(await restore(lone, sample("store.snapshot"), data)).toMatchObject(samples[commit].snapshot);
      lone.start(1, data);
      await lone.leader();
      const first = keysOf((await lone.proa(["kv", "export"])).stdout)[0];
      expect(first).toEqual(keysOf(exported)[0]); // its revisions, too
    }),
  );
});

// The samples hold a 64-bit lease ID, a compacted delete, a cluster record, a request origin and a second space.
test(
  "a log and a backup of feature level 4 reproduce the original state",
  onLoneNode(async (lone) => {
    const folder = join(import.meta.dirname, "..", "released", "level_4");
    const directory = join(lone.directory, "level_4");
    unpack(join(folder, "nodes.tar.gz"), directory);
    await restore(lone, join(folder, "store.snapshot"), join(directory, "restored"));
    for (const name of ["n1", "restored"]) {
      await lone.kill(1);
      lone.start(1, join(directory, name));
      await lone.leader();
      expect((await lone.proa(["kv", "ls"])).stdout).toBe("leased\nonce\n");
      expect((await lone.proa(["kv", "ls", "--space", "team"])).stdout).toBe("a\n");
      if (name === "n1") expect(await lone.status(1)).toMatchObject({ state_hash: "0940643fc8ecc777" });
    }
  }),
);

// etcdctl saved the sample from a cluster with recipients and daily retention, in the middle of a CA rotation.
test("an encrypted backup of feature level 5 has its records", async () => {
  const folder = join(import.meta.dirname, "..", "released", "level_5");
  const identities = readFileSync(join(folder, "identity.txt"), "utf8").match(/^AGE.*/gm) ?? [];
  const source = { path: join(folder, "store.snapshot.age"), name: "the sample", identities };
  const { level, keyCount, records } = await withBackup(source, {
    proa: ({ main }) => storeOf(main),
    etcd: () => new Store(),
  });
  expect([level, keyCount, recipientsIn(records).length, scheduleIn(records)?.keepDaily]).toEqual([5, 1, 1, 7]);
  expect([rotationIn(records)?.isForced, authorityIn(records)?.previous?.crossCert]).toEqual([
    false,
    expect.stringContaining("CERTIFICATE"),
  ]);
});

// In each space, three puts ran in consecutive seconds. `default` was then compacted, and the node was restarted.
test("a log and a backup of feature level 6 have their times and history_age", () =>
  inTempDirectory(async (directory) => {
    const folder = join(import.meta.dirname, "..", "released", "level_6");
    unpack(join(folder, "nodes.tar.gz"), directory);
    const { survivor, spaces } = readSurvivors(bunRuntime, join(directory, "n1"));
    const saved = await withBackup(
      { path: join(folder, "store.snapshot"), name: "the sample", identities: [] },
      { proa: ({ main, others }) => [main, ...others.values()].map((each) => storeOf(each)), etcd: () => [] },
    );
    const first = Date.parse("2026-12-27T10:02:59Z") / 1000;
    for (const stores of [[survivor.store, ...spaces.map((space) => space.survivor.store)], saved]) {
      expect(stores.map(({ times }) => [2, 3, 4].map((revision) => times.secondOf(revision)))).toEqual([
        [null, first + 1, first + 2],
        [first, first + 1, first + 2],
      ]);
      expect([stores[0]?.settings.history_age, stores[0]?.stateHash()]).toEqual([7 * 86_400, "430e837a155e68ed"]);
    }
  }));

// The checkpoint refers to `large` in a payload, and to two appended versions of `medium`. Only the log refers to `logged`.
test(
  "a directory of feature level 7 has the values of its checkpoint and of its log",
  onLoneNode(async (lone) => {
    const directory = join(lone.directory, "level_7");
    unpack(join(import.meta.dirname, "..", "released", "level_7", "nodes.tar.gz"), directory);
    await lone.kill(1);
    lone.start(1, join(directory, "n1"));
    await lone.leader();
    const reads = [["small"], ["medium", "--rev", "3"], ["medium"], ["large"], ["logged"]];
    const values = await Promise.all(reads.map((args) => lone.ok("kv", "get", ...args)));
    expect(values).toEqual(["s", "a".repeat(1000), "b".repeat(1000), "c".repeat(160_000), "d".repeat(40_000)]);
    expect(await lone.status(1)).toMatchObject({ state_hash: "67411e1f3f39ea62", storage: { cache_misses: 3 } });
  }),
);

// 140 transactions with a request id each read 400 kB, under a memory limit of 200 MiB. The log has three evictions.
test(
  "a log of feature level 8 evicts the same responses without a memory limit",
  onLoneNode(async (lone) => {
    const directory = join(lone.directory, "level_8");
    unpack(join(import.meta.dirname, "..", "released", "level_8", "nodes.tar.gz"), directory);
    await lone.kill(1);
    lone.start(1, join(directory, "n1"));
    await lone.leader();
    expect(await lone.ok("kv", "get", "n")).toBe("1");
    expect(await lone.status(1)).toMatchObject({ state_hash: "9e0616aa5f407780" });
    const body = '{"then":[{"op":"get","key":"k"},{"op":"put","key":"n","value":"1"}]}';
    const retry = async (number: number): Promise<number> => {
      const headers = { "Idempotency-Key": `1-sample.${number}` };
      return (await fetch(`http://${lone.endpoint(1)}/v1/txn`, { method: "POST", headers, body })).status;
    };
    expect([await retry(90), await retry(91)]).toEqual([409, 200]);
  }),
);

test(
  "a backup of format 20 has the authors of its revisions, although their user is deleted",
  onLoneNode(async (lone) => {
    const data = join(lone.directory, "authors");
    await lone.kill(1);
    await restore(lone, join(import.meta.dirname, "..", "released", "authors.snapshot"), data);
    lone.start(1, data);
    await lone.leader();
    const { revisions } = JSON.parse(await lone.ok("kv", "history", "--prefix", "app/", "--json"));
    expect(revisions.map(({ author }) => author)).toEqual(["lease:expiry", "ada", "ada", null]);
  }),
);

// The node was killed, so all its data is in the write-ahead log, before the preallocated zeros.
test(
  "a directory with pages of 4 KiB has the values of its write-ahead log",
  onLoneNode(async (lone) => {
    const directory = join(lone.directory, "small_pages");
    unpack(join(import.meta.dirname, "..", "released", "small_pages", "nodes.tar.gz"), directory);
    expect((await lone.proa(["log", "verify", join(directory, "n1")])).status).toBe(0);
    await lone.kill(1);
    lone.start(1, join(directory, "n1"));
    await lone.leader();
    expect(await Promise.all([1, 2, 3].map((n) => lone.ok("kv", "get", `k${n}`)))).toEqual(["v1", "v2", "v3"]);
  }),
);

// The sample is a single node of 33df7d8 after one put and an etcd UserDelete with a name of 70,000 bytes.
test(
  "a directory with an unreadable log entry is recovered as documented",
  onLoneNode(async (lone) => {
    const sample = join(import.meta.dirname, "..", "released", "33df7d8", "long_user_name.tar.gz");
    const directory = join(lone.directory, "unreadable");
    unpack(sample, directory);
    const [file, data] = [join(directory, "rescue.snapshot"), join(directory, "new")];
    const saved = await lone.proa(["snapshot", "save", file, "--data", join(directory, "n1")]);
    expect(saved.stderr).toContain("left out entries 5 to 6 (5: ");
    expect(saved.status).toBe(9);
    await lone.kill(1);
    await restore(lone, file, data);
    lone.start(1, data);
    await lone.leader();
    expect((await lone.proa(["kv", "get", "kept"])).stdout.trim()).toBe("value");
    expect((await lone.proa(["kv", "put", "new", "1"])).stdout).toBe("ok rev=1000000003\n");
  }),
);

function unpack(archive: string, directory: string): void {
  mkdirSync(directory, { recursive: true });
  execFileSync("tar", ["-xzf", archive, "-C", directory]);
}

async function restore(lone: ProcessCluster, file: string, data: string): Promise<unknown> {
  const where = ["--id", "1", "--servers", lone.servers, "--data", data];
  return JSON.parse(await lone.ok("snapshot", "restore", file, ...where, "--json"));
}

/** The keys of an export, without its first line, which says when and of what it was made. */
function keysOf(text: string): readonly unknown[] {
  const lines = text.trimEnd().split("\n").slice(1);
  return lines.map((line) => JSON.parse(line) as unknown);
}

/** Keys and values alone: an import gives them new revisions. */
function valuesOf(text: string): readonly unknown[] {
  return keysOf(text).map((line) => {
    const { key, key_b64, value, value_b64 } = line as Readonly<Record<string, string | undefined>>;
    return [key ?? key_b64, value ?? value_b64];
  });
}
