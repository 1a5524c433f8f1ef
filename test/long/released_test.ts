/** The data that each released build wrote is fully readable. */
import { describe, expect, test } from "bun:test";
import { execFileSync } from "../helpers/child_process.ts";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, startNode } from "../../src/mod.ts";
import { newMembership } from "../../src/raft/mod.ts";
import { commitStatusFields } from "../../src/recovery/commit_status.ts";
import { restoreBackup } from "../../src/recovery/restore.ts";
import { proa } from "../cli/in_process.ts";
import { freePorts } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";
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
  "14e8152c": { snapshot: { keys: 39, revision: 42 }, committedIndex: 47, users, space: team },
};

const samplePath = (...names: string[]): string => join(import.meta.dirname, "..", "released", ...names);

/** Runs a node on each directory in this process. `read` returns the response of the first node to a GET. */
async function withNodes(directories: readonly string[], use, cluster?: string): Promise<void> {
  const addresses = (await freePorts(2 * directories.length)).map((port) => `127.0.0.1:${port}`);
  const endpoints = addresses.splice(directories.length);
  const servers = addresses.map((replicate, at) => `${at + 1},${replicate},${endpoints[at]}`).join(";");
  await using nodes = new AsyncDisposableStack();
  for (const [at, data] of directories.entries()) nodes.use(await startNode({ id: at + 1, servers, data, cluster }));
  await using client = connect({ endpoints, timeoutMs: 30_000 });
  const read = async (path: string, at = 0): Promise<string> => (await fetch(`http://${endpoints[at]}${path}`)).text();
  await until("the first node is ready", async () => (await fetch(`http://${endpoints[0]}/readyz`)).ok);
  await use({
    client,
    read,
    url: `http://${endpoints[0]}`,
    statusOf: async (at = 0) => JSON.parse(await read("/api/status", at)),
    async output(...args: string[]): Promise<string> {
      const { status, stdout, stderr } = await proa([...args, "-e", endpoints.join(), "--timeout", "30s"]);
      expect(status, stderr).toBe(0);
      return stdout;
    },
  });
}

/** Runs `use` with a directory that holds the contents of an archive. */
function inSample(archive: string, use: (directory: string) => Promise<void>): Promise<void> {
  return inTempDirectory((directory) => {
    execFileSync("tar", ["-xzf", samplePath(archive), "-C", directory]);
    return use(directory);
  });
}

/** Runs `use` with a node on the only directory of a sample. */
function withSampleNode(name: string, use): Promise<void> {
  return inSample(`${name}/nodes.tar.gz`, (directory) => withNodes([join(directory, "n1")], use));
}

/** Runs `use` with a single node that was restored from a backup. */
function withRestoredNode(file: string, use): Promise<void> {
  return inTempDirectory(async (directory) => {
    const request = { file, id: 1, cluster: "proa", membership: newMembership({ voters: [1] }), token: "" };
    const restored = await restoreBackup({ runtime: bunRuntime, directory }, { ...request, identities: [] });
    await withNodes([directory], (node) => use(node, restored));
  });
}

describe.each(Object.keys(samples))("data written by release %s", (commit) => {
  const exported = readFileSync(samplePath(commit, "export.jsonl"), "utf8");
  const { revision } = JSON.parse(exported.slice(0, exported.indexOf("\n")));
  const { snapshot, committedIndex, users = [], space } = samples[commit];

  test("data directories open with every key, revision, version and lease, also offline", () =>
    inSample(`${commit}/nodes.tar.gz`, async (directory) => {
      const { survivor, segments } = readSurvivors(bunRuntime, join(directory, "n3"));
      segments.close();
      expect(survivor.revision).toBe(revision);
      expect(commitStatusFields(survivor)).toMatchObject({ committed_index: committedIndex, left_out: [] });

      const check = async ({ client, output, read, statusOf }): Promise<void> => {
        expect(keysOf(await output("kv", "export"))).toEqual(keysOf(exported));
        expect(JSON.parse(await output("kv", "history", "app/key1", "--json"))).toEqual(
          JSON.parse(readFileSync(samplePath(commit, "history.json"), "utf8")),
        );
        expect(JSON.parse(await read("/v1/leases"))).toMatchObject({ leases: [{ id: 1 }, { id: 2 }] });
        expect(JSON.parse(await read("/v1/users"))).toMatchObject({ users });
        const names = (await client.admin.spaces()).spaces.map(({ name }) => name);
        expect(names).toEqual(["default", ...(space === undefined ? [] : [space.name])]);
        if (space !== undefined) {
          expect(await output("kv", "export", "--space", space.name)).toEndWith(`{"end":true,"keys":${space.keys}}\n`);
          expect(await output("kv", "put", "--space", space.name, "new", "1")).toBe(`ok rev=${space.keys + 2}\n`);
        }
        expect((await client.put("new", "1")).revision).toBe(revision + 1);
        await until("all nodes have the same state", async () => {
          const statuses = await Promise.all([0, 1, 2].map(statusOf));
          return statuses.every((status) => status.revision > revision && status.state_hash === statuses[0].state_hash);
        });
      };
      const directories = ["n1", "n2", "n3"].map((name) => join(directory, name));
      await withNodes(directories, check, "released");
    }));

  test("a snapshot and an export are restored and imported completely", () =>
    withRestoredNode(samplePath(commit, "store.snapshot"), async ({ client, output }, restored) => {
      expect({ keys: restored.store.keyCount, revision: restored.revision }).toEqual(snapshot);
      expect(keysOf(await output("kv", "export"))[0]).toEqual(keysOf(exported)[0]); // its revisions, too
      await client.deleteRange({});
      await output("kv", "import", "-f", samplePath(commit, "export.jsonl"), "--without-leases");
      expect(valuesOf(await output("kv", "export"))).toEqual(valuesOf(exported));
    }));
});

// The samples hold a 64-bit lease ID, a compacted delete, a cluster record, a request origin and a second space.
test("a log and a backup of feature level 4 reproduce the original state", async () => {
  const expectKeys = async ({ read }): Promise<void> => {
    const keysIn = async (space: string) => JSON.parse(await read(`/v1/spaces/${space}/kv`)).kvs.map(({ key }) => key);
    expect([await keysIn("default"), await keysIn("team")]).toEqual([["leased", "once"], ["a"]]);
  };
  await withRestoredNode(samplePath("level_4", "store.snapshot"), expectKeys);
  await withSampleNode("level_4", async (node) => {
    await expectKeys(node);
    expect(await node.statusOf()).toMatchObject({ state_hash: "0940643fc8ecc777" });
  });
});

// etcdctl saved the sample from a cluster with recipients and daily retention, in the middle of a CA rotation.
test("an encrypted backup of feature level 5 has its records", async () => {
  const folder = samplePath("level_5");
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
  inSample("level_6/nodes.tar.gz", async (directory) => {
    const { survivor, spaces } = readSurvivors(bunRuntime, join(directory, "n1"));
    const saved = await withBackup(
      { path: samplePath("level_6", "store.snapshot"), name: "the sample", identities: [] },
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
test("a directory of feature level 7 has the values of its checkpoint and of its log", () =>
  withSampleNode("level_7", async ({ read, statusOf }) => {
    const paths = ["small", "medium?revision=3", "medium", "large", "logged"];
    const values = await Promise.all(paths.map((path) => read(`/v1/kv/${path}`)));
    expect(values).toEqual(["s", "a".repeat(1000), "b".repeat(1000), "c".repeat(160_000), "d".repeat(40_000)]);
    expect(await statusOf()).toMatchObject({ state_hash: "67411e1f3f39ea62", storage: { cache_misses: 3 } });
  }));

// 140 transactions with a request id each read 400 kB, under a memory limit of 200 MiB. The log has three evictions.
test("a log of feature level 8 evicts the same responses without a memory limit", () =>
  withSampleNode("level_8", async ({ read, statusOf, url }) => {
    expect(await read("/v1/kv/n")).toBe("1");
    expect(await statusOf()).toMatchObject({ state_hash: "9e0616aa5f407780" });
    const body = '{"then":[{"op":"get","key":"k"},{"op":"put","key":"n","value":"1"}]}';
    const retry = async (number: number): Promise<number> => {
      const headers = { "Idempotency-Key": `1-sample.${number}` };
      return (await fetch(`${url}/v1/txn`, { method: "POST", headers, body })).status;
    };
    expect([await retry(90), await retry(91)]).toEqual([409, 200]);
  }));

test("a backup of format 20 has the authors of its revisions, although their user is deleted", () =>
  withRestoredNode(samplePath("authors.snapshot"), async ({ output }) => {
    const { revisions } = JSON.parse(await output("kv", "history", "--prefix", "app/", "--json"));
    expect(revisions.map(({ author }) => author)).toEqual(["lease:expiry", "ada", "ada", null]);
  }));

test.each([
  ["a log of feature level 9", (use) => withSampleNode("level_9", use)],
  ["a backup of format 21", (use) => withRestoredNode(samplePath("level_9", "store.snapshot"), use)],
])("%s has the messages and the deployments of its revisions", (_, withSample) =>
  withSample(async ({ client, output }) => {
    const messagesOf = async (...selection: string[]) =>
      JSON.parse(await output("kv", "history", ...selection, "--json")).revisions.map(({ message }) => message);
    expect(await messagesOf("--prefix", "")).toEqual([undefined, "unused", "Störung 7", "3f2a9c1 First deployment"]);
    expect(await messagesOf("--prefix", "", "--space", "team")).toEqual(["in a space"]);
    const { hotfixes } = await client.apply("app/", { host: "db2", pool: 10 }, { dryRun: true, failOnHotfix: false });
    expect(hotfixes).toMatchObject([{ key: "pool", message: "Störung 7" }]);
  }),
);

// The node was killed, so all its data is in the write-ahead log, before the preallocated zeros.
test("a directory with pages of 4 KiB has the values of its write-ahead log", () =>
  inSample("small_pages/nodes.tar.gz", async (directory) => {
    expect((await proa(["log", "verify", join(directory, "n1")])).status).toBe(0);
    await withNodes([join(directory, "n1")], async ({ read }) =>
      expect(await Promise.all([1, 2, 3].map((n) => read(`/v1/kv/k${n}`)))).toEqual(["v1", "v2", "v3"]),
    );
  }));

// The sample is a single node of 33df7d8 after one put and an etcd UserDelete with a name of 70,000 bytes.
test("a directory with an unreadable log entry is recovered as documented", () =>
  inSample("33df7d8/long_user_name.tar.gz", async (directory) => {
    const file = join(directory, "rescue.snapshot");
    const saved = await proa(["snapshot", "save", file, "--data", join(directory, "n1")]);
    expect([saved.status, saved.stderr]).toEqual([9, expect.stringContaining("left out entries 5 to 6 (5: ")]);
    await withRestoredNode(file, async ({ client, read }) => {
      expect(await read("/v1/kv/kept")).toBe("value");
      expect((await client.put("new", "1")).revision).toBe(1_000_000_003);
    });
  }));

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
