/** Small samples of single formats. Each opens whole, and its node reaches the floor. */
import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { withBackup } from "../../../src/recovery/backup_reader.ts";
import { readSurvivors, storeOf } from "../../../src/recovery/survivor.ts";
import { bunRuntime } from "../../../src/runtime/bun.ts";
import { newestSerialOf } from "../../../src/service/access/certificate_json.ts";
import { isRenewable, knownIn, recordOf } from "../../../src/service/access/certificate_records.ts";
import { recipientsIn, scheduleIn } from "../../../src/service/backup/schedule.ts";
import { authorityIn, rotationIn } from "../../../src/service/join/join_records.ts";
import { Store } from "../../../src/store/mod.ts";
import { supportedLevel } from "../../../src/wire/level.ts";
import { type SampleCluster, withSample, withStoppedSample } from "../../cluster/sample_cluster.ts";
import { samplePath, sampleText } from "../../helpers/samples.ts";

const single = (file: string) => ({ file, directories: ["n1"] });

/** The space `default` of the stopped node. The tests compare its hash before the rise, because the level is part of it. */
function storedState(cluster: SampleCluster): Store {
  const { survivor, segments } = readSurvivors(bunRuntime, cluster.data(1));
  segments.close();
  return survivor.store;
}

// The samples hold a 64-bit lease ID, a compacted delete, a cluster record, a request origin and a second space.
test.each(["nodes.tar.gz", "store.snapshot"])("%s of feature level 4 reproduces the original state", (file) =>
  withStoppedSample(single(`level_4/${file}`), async (cluster) => {
    if (file === "nodes.tar.gz") expect(storedState(cluster).stateHash()).toBe("0940643fc8ecc777");
    await cluster.startAll();
    await cluster.untilEqual();
    const keysIn = async (space: string) => (await cluster.replicaOn(1, space)).map(({ key }) => key);
    expect([await keysIn("default"), await keysIn("team")]).toEqual([["leased", "once"], ["a"]]);
  }),
);

// etcdctl saved the sample from a cluster with recipients and daily retention, in the middle of a CA rotation.
test("an encrypted backup of feature level 5 has its records", async () => {
  const identities = sampleText("level_5/identity.txt").match(/^AGE.*/gm) ?? [];
  const source = { path: samplePath("level_5/store.snapshot.age"), name: "the sample", identities };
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

// Other tests check the contents of these backups. The first has its own CA, so the test reads the directory after a start.
test.each([
  { file: "level_5/store.snapshot.age", identity: "level_5/identity.txt" },
  { file: "level_6/store.snapshot" },
  { file: "level_10/certificates.snapshot" },
  { file: "backup_with_spaces.snapshot" },
  { file: "space_level_7.snapshot" },
])("$file is restored at the newest level", (backup) =>
  withStoppedSample({ ...backup, directories: ["n1"] }, async (cluster) => {
    await (await cluster.embed(1)).running.disposeAsync();
    const { level, keyCount } = storedState(cluster);
    expect([level, keyCount > 0]).toEqual([supportedLevel, true]);
  }),
);

// In each space, three puts ran in consecutive seconds. `default` was then compacted, and the node was restarted.
test("a log and a backup of feature level 6 have their times and history_age", () =>
  withStoppedSample(single("level_6/nodes.tar.gz"), async (cluster) => {
    const { survivor, spaces } = readSurvivors(bunRuntime, cluster.data(1));
    const saved = await withBackup(
      { path: samplePath("level_6/store.snapshot"), name: "the sample", identities: [] },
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
    await cluster.startAll();
    expect(await cluster.json("cluster set")).toMatchObject({ history_age: "7d" });
  }));

// The checkpoint refers to `large` in a payload, and to two appended versions of `medium`. Only the log refers to `logged`.
test("a directory of feature level 7 has the values of its checkpoint and of its log", () =>
  withStoppedSample(single("level_7/nodes.tar.gz"), async (cluster) => {
    expect(storedState(cluster).stateHash()).toBe("ff8fa295526b00c0");
    await cluster.startAll();
    const paths = ["small", "medium?revision=3", "medium", "large", "logged"];
    const values = await Promise.all(paths.map((path) => cluster.read(`/v1/kv/${path}`)));
    expect(values).toEqual(["s", "a".repeat(1000), "b".repeat(1000), "c".repeat(160_000), "d".repeat(40_000)]);
    expect(await cluster.statusOf(1)).toMatchObject({ storage: { cache_misses: 3 } });
  }));

// 140 transactions with a request id each read 400 kB, under a memory limit of 200 MiB. The log has three evictions.
test("a log of feature level 8 evicts the same responses without a memory limit", () =>
  withStoppedSample(single("level_8/nodes.tar.gz"), async (cluster) => {
    expect(storedState(cluster).stateHash()).toBe("6c7251348561f872");
    await cluster.startAll();
    expect(await cluster.read("/v1/kv/n")).toBe("1");
    const body = '{"then":[{"op":"get","key":"k"},{"op":"put","key":"n","value":"1"}]}';
    const retry = async (number: number): Promise<number> => {
      const headers = { "Idempotency-Key": `1-sample.${number}` };
      return (await cluster.fetch(1, "/v1/txn", { method: "POST", headers, body })).status;
    };
    expect([await retry(90), await retry(91)]).toEqual([409, 200]);
  }));

test("a backup of format 20 has the authors of its revisions, although their user is deleted", () =>
  withSample(single("authors.snapshot"), async (cluster) => {
    const { revisions } = await cluster.json("kv history --prefix app/");
    expect(revisions.map(({ author }) => author)).toEqual(["lease:expiry", "ada", "ada", null]);
  }));

test.each([
  ["a log of feature level 9", "nodes.tar.gz"],
  ["a backup of format 21", "store.snapshot"],
])("%s has the messages and the deployments of its revisions", (_, file) =>
  withSample(single(`level_9/${file}`), async (cluster) => {
    const messagesIn = async (space: string) =>
      (await cluster.json(`kv history --prefix '' --space ${space}`)).revisions.map(({ message }) => message);
    expect(await messagesIn("default")).toEqual([undefined, "unused", "Störung 7", "3f2a9c1 First deployment"]);
    expect(await messagesIn("team")).toEqual(["in a space"]);
    const options = { dryRun: true, failOnHotfix: false };
    const { hotfixes } = await cluster.client().apply("app/", { host: "db2", pool: 10 }, options);
    expect(hotfixes).toMatchObject([{ key: "pool", message: "Störung 7" }]);
  }),
);

// `team` was removed and created again. `gone` was removed by force without its voter, node 2. Two Mutex keys were put.
test("a log of feature level 10 has the epoch of a space, and a reserved name", () =>
  withStoppedSample(single("level_10/nodes.tar.gz"), async (cluster) => {
    expect(storedState(cluster).stateHash()).toBe("cf967ded48bf4ca3");
    await cluster.startAll();
    expect(await cluster.json("get k --space team")).toMatchObject({ value: "new", mod_revision: 1799503503967001 });
    expect((await cluster.json("space ls")).reserved).toEqual([{ name: "gone", unconfirmed: [2] }]);
  }));

test("a backup of feature level 10 has the revisions of an epoch, and reserves no name", () =>
  withSample(single("level_10/store.snapshot"), async (cluster) => {
    expect(await cluster.json("get k --space team")).toMatchObject({ value: "new", mod_revision: 1799503503967001 });
    await cluster.exits(0, "space create gone");
  }));

// Of three deployments, two are kept. `workers` was deleted by hand, and after a compaction, deployment 2 was restored.
test.each([
  ["a checkpoint", "deployments.tar.gz"],
  ["a backup", "deployments.snapshot"],
])("%s of format 22 has the types and the kept deployments", (_, file) =>
  withSample(single(`level_10/${file}`), async (cluster) => {
    const client = cluster.client();
    expect(await client.deployments("app/")).toMatchObject([
      { number: 3, status: "rolled_back", message: "release 3", timeMs: Date.parse("2027-01-10T11:49:13Z") },
      { number: 2, status: "current", message: "release 2" },
    ]);
    expect((await client.history({ prefix: "app/" })).revisions[1]).toMatchObject({ revision: 5, message: "by hand" });
    await client.rollback("app/", { deployment: 3 });
    expect(await cluster.read("/v1/kv/app/certificate")).toBe("3".repeat(1000));
    await expect(client.put("app/workers", "many")).rejects.toThrow("number");
  }),
);

// 0.7.0 has listed the first two certificates, and a client has claimed the second. The third was renewed once.
test("a backup of feature level 10 has the keys, the renewals and the machines of its certificates", async () => {
  const source = { path: samplePath("level_10/certificates.snapshot"), name: "the sample", identities: [] };
  const { records } = await withBackup(source, { proa: ({ main }) => storeOf(main), etcd: () => new Store() });
  const summaries = knownIn(records).map((one) => [newestSerialOf(one), isRenewable(one), one.machines?.[0]?.name]);
  expect(summaries).toEqual([
    ["43A459331BD372F5E77C0B525205E0A2", false, undefined],
    ["7FA451DAE6A457B0FF0C70CC5E421624", true, "vm-845311b6"],
    ["559FCBD2EBA15DBF0E2C01A2FB5F3FA86B426642", true, "vm-2fbae3de"],
    ["568FDF7BD1674F90F6AB01A2FB5F4377", false, undefined],
    ["449C79E4930388A9239501A2FB5F461A", false, undefined],
  ]);
  const renewed = { commonName: "old", keyId: "60b2b084a884b17930e17470b62f73d8", serialNumber: "01" };
  expect(recordOf(records, renewed)?.lifetimeMs).toBe(20_000);
});

// The node has lost a put at revision 3, and has not started since `node repair --accept-loss`.
test("the note of an accepted loss lets its node begin an epoch", () =>
  withSample(single("level_10/accepted.tar.gz"), async (cluster) => {
    expect(await cluster.read("/v1/kv/kept")).toBe("1");
    expect((await cluster.json("put next 1")).revision).toBeGreaterThan(1e15);
  }));

// The node was killed, so all its data is in the write-ahead log, before the preallocated zeros.
test("a directory with pages of 4 KiB has the values of its write-ahead log", () =>
  withStoppedSample(single("small_pages/nodes.tar.gz"), async (cluster) => {
    await cluster.exits(0, "log verify n1");
    await cluster.startAll();
    expect(await Promise.all([1, 2, 3].map((n) => cluster.read(`/v1/kv/k${n}`)))).toEqual(["v1", "v2", "v3"]);
  }));

test("the large values in the snapshot and the log of 0.3.0 move to segments at the floor", () =>
  withSample(single("0.3.0/large_values.tar.gz"), async (cluster) => {
    await cluster.untilCheckpointed(1);
    await cluster.restart(1);
    await cluster.untilEqual();
    for (const space of ["default", "team"])
      expect(Object.fromEntries((await cluster.replicaOn(1, space)).map(({ key, value }) => [key, value]))).toEqual({
        "k/snapshot-large": "a".repeat(40_000),
        "k/snapshot-medium": "b".repeat(3000),
        "k/log-large": "c".repeat(40_000),
        "k/log-medium": "d".repeat(3000),
        "k/small": "22",
      });
    expect((await cluster.statusOf(1)).storage.segment_bytes).toBeGreaterThanOrEqual(86_000);
  }));

// 0.7.0 wrote the files from a cluster, and again from its restore by 0.4.0. That restore then deleted `app/b`.
test("a list of written files knows a directory that 0.4.0 has restored by its alias", () =>
  withSample(single("0.7.0/aliases.tar.gz"), async (cluster) => {
    expect(await cluster.exits(0, "kv watch --prefix app/ --write written --count 1")).not.toContain("another cluster");
    expect(readdirSync(join(cluster.directory, "written")).filter((name) => !name.startsWith(".."))).toEqual(["a"]);
  }));

// The sample is a single node of 33df7d8 after one put and an etcd UserDelete with a name of 70,000 bytes.
test("a directory with an unreadable log entry is recovered as documented", () =>
  withStoppedSample(single("33df7d8/long_user_name.tar.gz"), async (cluster) => {
    expect(await cluster.exits(9, "backup save rescue.snapshot --data n1")).toContain("left out entries 5 to 6 (5: ");
    await cluster.exits(0, `backup restore rescue.snapshot --id 1 --servers ${cluster.servers} --data restored`);
    cluster.start(1, join(cluster.directory, "restored"));
    await cluster.untilAtFloor();
    expect(await cluster.read("/v1/kv/kept")).toBe("value");
    expect((await cluster.client().put("new", "1")).revision).toBeGreaterThan(1e15);
  }));
