/** Backups of the executable: to a real S3 server, with etcdctl, with a space that is down, and on a mount point. */
import { expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { jsonObject, proa } from "../cli/proa.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { credentials, withBucket } from "../helpers/s3_server.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { ProcessCluster, withCluster, withLogs } from "../cluster/process_cluster.ts";
import { withS3Mock } from "../helpers/s3_mock.ts";

/** A backup with the space team-a, as version 0.2.0 wrote it. */
const sample = fileURLToPath(new URL("../released/backup_with_spaces.snapshot", import.meta.url));

async function must(cluster: ProcessCluster, line: string, stdin = ""): Promise<string> {
  const done = await cluster.proa(line.split(" "), { stdin });
  expect(done).toMatchObject({ status: 0 });
  return done.stdout;
}

test("save reports a space that is down, saves the other spaces and keeps the previous file", () =>
  withCluster(async (cluster) => {
    const file = join(cluster.directory, "backup");
    const far = ((await cluster.leader()) % 3) + 1;
    const near = (far % 3) + 1;
    for (const [name, id] of [
      ["far", far],
      ["near", near],
    ] as const) {
      await must(cluster, `space create ${name} --voters ${id}`);
      await must(cluster, `kv put k v --space ${name}`);
    }
    expect(await must(cluster, `snapshot save ${file}`)).toMatch(/of the space far\n.*of the space near\n/);
    await must(cluster, `snapshot save --all ${file}.all`);
    expect(await must(cluster, `snapshot info ${file}.all`)).toContain("space     far: revision 2, 1 keys");
    await cluster.kill(far);
    const partial = { spaces: [{ space: "default" }, { space: "near", keys: 1 }], missing: [{ space: "far" }] };
    const saved = await cluster.proa(["snapshot", "save", file, "--json", "--timeout", "4s"]);
    expect([saved.status, jsonObject(saved.stdout)]).toMatchObject([3, partial]);
    expect(jsonObject(await must(cluster, `snapshot info ${file} --json`))).toMatchObject(partial);
    expect(await must(cluster, `snapshot info ${file}.old`)).toContain("space     far: revision 2, 1 keys");
    const restored = await must(
      cluster,
      `snapshot restore ${file} --id 1 --servers 1,127.0.0.1:4001 --data ${file}.d --json`,
    );
    expect(jsonObject(restored)).toMatchObject({ spaces: ["near"], missing: partial.missing });
    const scheduled = join(`${file}.target`, "proa-20260101T000000.000Z-7ad33fdd.partial.snapshot");
    cpSync(file, scheduled);
    const newest = await cluster.proa(["backup", "restore", `${file}.target`, "--data", `${file}.f`]);
    expect(newest.stderr).toContain(`the space far is not in ${scheduled} `);

    // The file that an earlier run wrote must not pass for a part of this backup.
    const all = await cluster.proa(["snapshot", "save", "--all", `${file}.all`, "--json", "--timeout", "4s"]);
    const kept = join(`${file}.all`, "far.snapshot.old");
    expect([all.status, jsonObject(all.stdout), existsSync(kept)]).toMatchObject([3, { previous: [kept] }, true]);
    expect(jsonObject(await must(cluster, `snapshot info ${file}.all --json`))).toMatchObject(partial);
    const fromAll = `snapshot restore ${file}.all --id 1 --servers 1,127.0.0.1:4001 --data ${file}.e --json`;
    expect(jsonObject(await must(cluster, fromAll))).toMatchObject({ spaces: ["near"], missing: partial.missing });

    await cluster.kill(near);
    const rescued = await cluster.proa(["snapshot", "save", file, "--json", "--data", cluster.data(near)]);
    expect([rescued.status, jsonObject(rescued.stdout)]).toMatchObject([5, partial]);
    const recovered = await must(cluster, `node recover --yes --json --data ${cluster.data(near)}`);
    expect(jsonObject(recovered)).toMatchObject({ spaces: [{ space: "near" }], missing: partial.missing });
  }));

const noEtcdctl = missing(["etcdctl"]);
test.skipIf(noEtcdctl !== null)(`etcdctl saves all spaces${leftOut(noEtcdctl)}`, async () => {
  const port = await freePort();
  const save = async (cluster: ProcessCluster): Promise<void> => {
    const file = join(cluster.directory, "backup");
    for (const line of ["space create a", "kv put k v --space a"]) await must(cluster, line);
    expect(await run("etcdctl", [`--endpoints=127.0.0.1:${port}`, "snapshot", "save", file])).toMatchObject({
      status: 0,
    });
    expect(await must(cluster, `snapshot info ${file}`)).toContain("space     a: revision 2, 1 keys");
  };
  await withCluster(save, 1, ["--etcd-port", `${port}`]);
});

const noMounts = missing(["unshare", "mount"], { root: true });
test.skipIf(noMounts !== null)(`restore and recovery work on a volume owned by another user${leftOut(noMounts)}`, () =>
  inTempDirectory(async (cwd) => {
    const script = `
      mkdir data; mount -t tmpfs -o uid=1234 none data; mkdir data/lost+found
      "$0" snapshot restore "$1" --id 1 --servers 1,127.0.0.1:4001 --data data -q
      "$0" node recover --data data --yes -q
      find data ! -user 1234
      # The state after a crash in the middle of the exchange.
      cp -a data/recovery.old data/recovery.ready; mkdir data/recovery.outgoing
      mv data/identity.json data/snapshots data/recovery.outgoing
      "$0" node recover --data data --yes --json`;
    const { status, stdout, stderr } = await run("unshare", ["-m", "sh", "-ec", script, proaBinary(), sample], { cwd });
    const [foreign, report = ""] = stdout.split("\n");
    expect([status, stderr, foreign]).toEqual([0, "", "data/lost+found"]);
    expect(jsonObject(report)).toMatchObject({ keys: 1, spaces: [{ space: "team-a", keys: 1 }], missing: [] });
    expect(existsSync(join(cwd, "data.old"))).toBe(false);
  }),
);

const noWeed = missing(["weed", "curl"]);
test.skipIf(noWeed !== null)(`a wiped node is restored from its scheduled backups in S3${leftOut(noWeed)}`, () =>
  withBucket(async (endpoint) => {
    const address = `s3://backups/my+prod?endpoint=${endpoint}`;
    const variables = Object.entries(credentials).map((pair) => pair.join("="));
    const cluster = await ProcessCluster.start(1, [], { programs: { 1: ["env", "-i", ...variables, proaBinary()] } });
    const snapshot = (line: string, env = credentials) => proa(["snapshot", ...line.split(" ")], { env });
    await withLogs(cluster, async () => {
      const value = randomBytes(450_000).toString("hex");
      await must(cluster, "space create a");
      for (let key = 0; key < 10; key++) await must(cluster, `kv put k${key} - --space a`, value); // two parts
      await must(cluster, `cluster set backup_to=${address} backup_interval=1s backup_keep=1`);
      await until("two backups", () => Promise.resolve(cluster.log(1).split("backup written").length > 2));
      await must(cluster, "cluster set backup_interval=1d");
      await until("one is left", async () => (await snapshot(`ls ${address}`)).stdout.split(".snapshot").length === 2);
      expect(await must(cluster, "snapshot status")).toContain("state     ok");

      await cluster.kill(1);
      rmSync(cluster.data(1), { recursive: true });
      const restore = `restore ${address} --id 1 --servers ${cluster.servers} --data ${cluster.data(1)}`;
      expect(await snapshot(restore, { ...credentials, AWS_SECRET_ACCESS_KEY: "wrong" })).toMatchObject({
        status: 8,
      });
      expect(await snapshot(restore, { ...credentials, AWS_SECRET_ACCESS_KEY: "" })).toMatchObject({ status: 2 });
      expect(await snapshot(restore.replace("prod", "prod/no.snapshot"))).toMatchObject({ status: 5 });
      expect(await snapshot(restore)).toMatchObject({ status: 0, stderr: expect.stringContaining("paused") });
      cluster.start(1);
      await cluster.leader();
      expect((await must(cluster, "kv get k9 --space a")) === value).toBe(true);
      expect((await cluster.proa(["doctor"])).stdout).toContain("scheduled backups are paused");
    }).finally(() => cluster.stop());
  }),
);

test("a node sends its backups through HTTP_PROXY, and gives up a hanging target that was replaced", () =>
  withS3Mock(async (proxy) => {
    const variables = Object.entries({ ...credentials, HTTP_PROXY: proxy.endpoint }).map((pair) => pair.join("="));
    const cluster = await ProcessCluster.start(1, [], { programs: { 1: ["env", "-i", ...variables, proaBinary()] } });
    await withLogs(cluster, async () => {
      // The first target hangs, which must not delay the second one.
      proxy.fault = (_, { url = "" }) => url.includes("/hanging/");
      await must(cluster, "cluster set backup_to=s3://hanging?endpoint=http://127.0.0.2:1");
      await until("a request has arrived", () => Promise.resolve(proxy.requests.length > 0));
      await must(cluster, "cluster set backup_to=s3://bucket?endpoint=http://127.0.0.2:1");
      await until("the backup has ended", () => Promise.resolve(/backup (written|failed)/.test(cluster.log(1))));
      expect(proxy.objects.size).toBe(1);
    }).finally(() => cluster.stop());
  }));

test("S3 credentials come from a role or a profile, and their absence is explained", () =>
  withS3Mock((mock) =>
    inTempDirectory(async (home) => {
      // The same mock serves as the instance metadata service and as the credentials endpoint of a container.
      mock.fault = (_, { url = "" }, response) => {
        const Expiration = new Date(Date.now() + 3_600_000).toISOString();
        const role = JSON.stringify({ AccessKeyId: "role", SecretAccessKey: "secret", Token: "token", Expiration });
        return url.startsWith("/latest/") && Boolean(response.end(url.endsWith("/name") ? role : "name"));
      };
      const keyUsedWith = async (env: Readonly<Record<string, string>>): Promise<string> => {
        const { stderr } = await proa(["snapshot", "ls", `s3://bucket?endpoint=${mock.endpoint}`], {
          env: { HOME: home, ...env },
        });
        return (
          stderr || (/Credential=(\w+)/.exec(mock.requests.at(-1)?.request.headers.authorization ?? "")?.[1] ?? "")
        );
      };
      expect(await keyUsedWith({})).toContain("no credentials were found");
      const metadata = { AWS_EC2_METADATA_SERVICE_ENDPOINT: mock.endpoint, AWS_EC2_METADATA_DISABLED: "false" };
      expect(await keyUsedWith(metadata)).toBe("role");
      expect(await keyUsedWith({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${mock.endpoint}/latest/name` })).toBe("role");
      const file = join(home, "credentials");
      writeFileSync(file, "[backup]\naws_access_key_id = profile\naws_secret_access_key = secret\n");
      expect(await keyUsedWith({ AWS_SHARED_CREDENTIALS_FILE: file, AWS_PROFILE: "backup" })).toBe("profile");
    }),
  ));
