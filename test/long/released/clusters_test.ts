/** The cluster with users and spaces that each release has stored opens whole, from its directories and from its backup. */
import { describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { type SampleCluster, staticSample, unraisedSample, withSample } from "../../cluster/sample_cluster.ts";
import {
  exportedKeys,
  isSince,
  revisionsOf,
  type SampledRelease,
  sampledReleases,
  sampleJson,
  samplePath,
  sampleText,
  unpackSample,
} from "../../helpers/samples.ts";

interface Opened {
  readonly cluster: SampleCluster;
  readonly release: SampledRelease;
  readonly isRestored: boolean;
}

/** Each check runs for the releases since the one in its row. The checks that write come last. */
const checks: readonly (readonly [since: SampledRelease, check: (opened: Opened) => Promise<void>])[] = [
  ["0.1.0", expectKeys],
  ["0.1.0", expectHistories],
  ["0.2.0", expectSpacesAndUsers],
  ["0.3.0", expectTimes],
  ["0.5.0", expectLineage],
  ["0.6.0", expectRevocation],
  ["0.7.0", expectHotfixes],
  ["0.4.0", expectWatchesResume],
  ["0.6.0", expectApply],
  ["0.4.0", expectClaims],
  ["0.6.0", expectLeaseMarks],
  ["0.1.0", expectWrites],
];

describe.each([...sampledReleases])("the static cluster of %s", (release) => {
  test.each([
    ["its directories", "nodes.tar.gz"],
    ["its backup", "store.snapshot"],
  ])("opens whole from %s, as three equal nodes at the floor", (_, file) =>
    withSample({ ...staticSample(release), file: `${release}/${file}` }, async (cluster) => {
      const opened = { cluster, release, isRestored: file === "store.snapshot" };
      for (const [since, check] of checks) if (isSince(release, since)) await check(opened);
      await cluster.untilEqual();
    }),
  );
});

test.each(["unraised.tar.gz", "unraised.snapshot"])(
  "the cluster that 0.7.0 ran at level 8 opens whole from %s, and an apply adopts its keys",
  (file) =>
    withSample({ ...unraisedSample, file: `0.7.0/${file}` }, async (cluster) => {
      const keys = exportedKeys(sampleText("0.7.0/export-unraised.jsonl"));
      for (const id of cluster.ids) expect(await cluster.keysOn(id)).toEqual(keys);
      expect([...(await cluster.spaces()).keys()]).toEqual(["default", "team"]);
      expect((await cluster.statusOf(1)).lineage).toBe(sampleJson("0.7.0/unraised.json").lineage);
      expect(revisionsOf(await cluster.json("kv history --prefix conf/ --diff"))).toEqual(
        revisionsOf(sampleJson("0.7.0/history-unraised.json")),
      );
      const hotfixes = async () =>
        (await cluster.client().apply("conf/", { other: 1 }, { dryRun: true, failOnHotfix: false })).hotfixes;
      expect(await hotfixes()).toMatchObject([{ key: "both" }, { key: "new" }, { key: "old" }]);
      await cluster.output(`kv apply '${samplePath("0.7.0/unraised.yaml")}' --prefix conf/ --fail-on-hotfix`);
      expect(await hotfixes()).toEqual([]);
    }),
);

async function expectKeys({ cluster, release }: Opened): Promise<void> {
  for (const [space, voters] of await cluster.spaces()) {
    if (space === "pair" && !isSince(release, "0.4.0")) continue; // it has no export
    const keys = exportedKeys(sampleText(`${release}/${space === "default" ? "export" : `export-${space}`}.jsonl`));
    for (const id of voters) expect(await cluster.keysOn(id, space), `${space} on node ${id}`).toEqual(keys);
  }
}

/** The file with the output of `kv history`, and the arguments of that command. */
const histories: readonly (readonly [since: SampledRelease, file: string, selection: string])[] = [
  ["0.1.0", "history.json", "app/key1"],
  ["0.4.0", "history-large.json", "large/replaced"],
  ["0.5.0", "authors.json", "--prefix app/by/ --diff"],
  ["0.5.0", "authors-team.json", "--prefix team/by/ --space team"],
  ["0.6.0", "applies.json", "--prefix app/conf/ --diff"],
  ["0.7.0", "messages.json", "--prefix app/why/ --diff"],
  ["0.7.0", "messages-team.json", "--prefix team/why/ --space team"],
  ["0.7.0", "message-kept.json", "kept --space pair"],
  ["0.7.0", "deployments.json", "--prefix app/deploy/"],
];

async function expectHistories({ cluster, release }: Opened): Promise<void> {
  const contentsOf = (history) => [history.compacted_revision, history.versions ?? revisionsOf(history)];
  for (const [, file, selection] of histories.filter(([since]) => isSince(release, since))) {
    const found = await cluster.json(`kv history ${selection}`);
    expect(contentsOf(found), file).toEqual(contentsOf(sampleJson(`${release}/${file}`)));
  }
}

async function expectSpacesAndUsers({ cluster, release, isRestored }: Opened): Promise<void> {
  const { spaces } = await cluster.json("space ls");
  expect(Object.fromEntries(spaces.map((space) => [space.name, space]))).toMatchObject({
    team: { quota_bytes: expect.any(Number) },
    pair: { voters: isRestored ? [1, 2, 3] : [1, 2] },
  });
  expect(await cluster.json("user ls")).toMatchObject({
    users: [{ name: "ada", roles: ["app"] }, { name: "bob", roles: [] }, { name: "root" }],
  });
  await cluster.output("kv export --space team --user ada:sample-ada");
  await cluster.exits(8, "put other 1 --user ada:sample-ada");
  await cluster.exits(8, "get app/key1 --user bob:sample-bob");
  expect((await cluster.json("lease ls")).leases).toHaveLength(isSince(release, "0.6.0") ? 6 : 5);
  expect((await cluster.json("lease ls --space team")).leases).toHaveLength(1);
}

async function expectTimes({ cluster, release }: Opened): Promise<void> {
  expect(await cluster.json("cluster set")).toMatchObject({ history_age: "3000d" });
  for (const [time, value] of Object.entries(sampleJson(`${release}/times.json`)))
    expect(await cluster.output(`get app/key1 --at ${time}`)).toBe(value);
}

async function expectLineage({ cluster, release }: Opened): Promise<void> {
  for (const id of cluster.ids) expect((await cluster.statusOf(id)).lineage).toBe(sampleText(`${release}/lineage.txt`));
}

async function expectRevocation({ cluster, release }: Opened): Promise<void> {
  const { certificates } = await cluster.json("cert ls");
  expect(certificates).toMatchObject(sampleJson(`${release}/certificates-static.json`));
}

async function expectHotfixes({ cluster, release }: Opened): Promise<void> {
  unpackSample(`${release}/layers.tar.gz`, cluster.directory);
  const plans = sampleText(`${release}/hotfixes.jsonl`).split("\n");
  for (const [at, prefix] of ["app/deploy/early/", "app/deploy/late/"].entries()) {
    const apply = `kv apply --prefix ${prefix} layers/defaults.yaml layers/production.json layers/secrets.toml`;
    const { changes, hotfixes } = JSON.parse(plans[at]);
    expect(await cluster.json(`${apply} --dry-run --no-fail-on-hotfix`)).toMatchObject({ changes, hotfixes });
    await cluster.exits(6, `${apply} --fail-on-hotfix`);
    await cluster.exits(0, `${apply} layers/hotfixes.yaml --dry-run --exit-code`);
  }
  // The last write of this key is compacted, and was a deployment.
  const { stdout } = await cluster.proa("kv apply - --from env --prefix deployed/ --space pair --dry-run --json", {
    stdin: "a=changed\n",
  });
  expect(JSON.parse(stdout)).toMatchObject({ changed: 1, hotfixes: [] });
}

/** The files and the cursor are from before the delete of `files/gone`. A cursor does not outlive a restore. */
async function expectWatchesResume({ cluster, release, isRestored }: Opened): Promise<void> {
  unpackSample(`${release}/written.tar.gz`, cluster.directory);
  await cluster.output("kv watch --prefix files/ --write written --count 1");
  const names = readdirSync(join(cluster.directory, "written")).filter((name) => !name.startsWith(".."));
  expect(names.sort()).toEqual(["a", "foreign", "sub"]);
  if (isRestored) return;
  const event = await cluster.json("kv watch --prefix files/ --cursor cursor.json --count 1");
  expect(event).toMatchObject({ type: "delete", key: "files/gone" });
}

async function expectApply({ cluster, release, isRestored }: Opened): Promise<void> {
  const apply = (file: string): string => `kv apply '${samplePath(`${release}/${file}`)}' --prefix app/conf/`;
  const { revision, undo } = sampleJson(`${release}/apply.json`);
  await cluster.exits(0, `${apply("apply.yaml")} --dry-run --exit-code`);
  const revert = undo.replace(/^proa /, "").replace("--user ada", "--user ada:sample-ada");
  if (isRestored && revert.includes("--cluster-id")) return void (await cluster.exits(9, revert));
  const repeat = `${apply("apply.yaml")} --user ada:sample-ada --request-id 1-sample.3`;
  if (!isRestored) expect(await cluster.json(repeat)).toMatchObject({ revision });
  await cluster.output(revert);
  await cluster.exits(0, `${apply("apply-before.yaml")} --dry-run --exit-code`);
}

/** The command runs as a process, because it starts a job. */
async function expectClaims({ cluster, release }: Opened): Promise<void> {
  expect(await cluster.output("get /proa/lock/nightly")).toBe(sampleText(`${release}/period.json`));
  const lock = (name: string, period: string): Promise<string> =>
    cluster.host.ok(
      `proa lock ${name} --once-per ${period} -e ${cluster.endpoints} --user root:sample-root -- echo ran`,
    );
  expect(await lock("nightly", "36500d")).toBe("");
  if (isSince(release, "0.5.0")) expect(await lock("nightly", "18250d")).toBe("");
  expect(await lock("other", "36500d")).toBe("ran");
}

async function expectLeaseMarks({ cluster, release }: Opened): Promise<void> {
  unpackSample(`${release}/marked.tar.gz`, cluster.directory);
  for (const file of ["keys", "keys.env", "keys.json --flatten", "keys.yaml"]) {
    const prefix = `imported/${file.split(" ")[0]}/`;
    await cluster.output(`kv import --prefix ${prefix} -f marked/${file}`);
    expect(await cluster.output(`kv ls --prefix ${prefix} --keys-only`)).toBe(`${prefix}port`);
  }
}

async function expectWrites({ cluster, release }: Opened): Promise<void> {
  for (const space of (await cluster.spaces()).keys()) {
    await cluster.output(`put new 1 --space ${space} --message 'needs level 9'`);
    expect((await cluster.json(`kv history new --space ${space}`)).versions).toMatchObject([
      { message: "needs level 9" },
    ]);
  }
  await cluster.output("space create imported");
  await cluster.output(`kv import -f '${samplePath(`${release}/export.jsonl`)}' --space imported`);
}
