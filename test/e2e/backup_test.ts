/** Backups of the executable: to a real S3 server, with a space that is down, and on a mount point. */
import { expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { withS3Mock } from "../helpers/s3_mock.ts";
import { credentials, withBucket } from "../helpers/s3_server.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

/** A backup with the space team-a, as version 0.2.0 wrote it. */
const sample = fileURLToPath(new URL("../released/backup_with_spaces.snapshot", import.meta.url));

test("save reports a space that is down, saves the other spaces and keeps the previous file", () =>
  withEmbedded(async (cluster) => {
    const jsonOf = async (exit: number, line: string): Promise<object> => {
      const { status, stdout } = await cluster.proa(`${line} --json`);
      expect([line, status]).toEqual([line, exit]);
      return JSON.parse(stdout);
    };
    for (const [name, id] of Object.entries({ far: 3, near: 2 })) {
      await cluster.exits(0, `space create ${name} --voters ${id}`);
      await cluster.client(name).put("k", "v");
    }
    expect(await cluster.exits(0, "backup save file")).toMatch(/of the space far\n.*of the space near\n/);
    await cluster.exits(0, "backup save --all all");
    await cluster.kill(3);
    const partial = { spaces: [{ space: "default" }, { space: "near", keys: 1 }], missing: [{ space: "far" }] };
    expect(await jsonOf(3, "backup save file --timeout 4s")).toMatchObject(partial);
    expect(await cluster.exits(0, "backup info file.old")).toContain("space     far: revision 2, 1 keys");
    // The file that an earlier run wrote must not pass for a part of this backup.
    expect(await jsonOf(3, "backup save --all all --timeout 4s")).toMatchObject({ previous: ["all/far.snapshot.old"] });
    expect(await cluster.exits(0, "backup info all/far.snapshot.old")).toContain("far: revision 2, 1 keys");
    for (const name of ["file", "all"]) {
      expect(await jsonOf(0, `backup info ${name}`)).toMatchObject(partial);
      const restored = await jsonOf(0, `backup restore ${name} --data ${name}.restored`);
      expect(restored).toMatchObject({ spaces: ["near"], missing: partial.missing });
    }
    const scheduled = "target/proa-20260101T000000.000Z-7ad33fdd.partial.snapshot";
    cpSync(join(cluster.directory, "file"), join(cluster.directory, scheduled));
    expect(await cluster.exits(2, "backup restore target --data new")).toContain(`name the file: ${scheduled}`);
    expect(await cluster.exits(0, `backup restore ${scheduled} --data new`)).toMatch(
      new RegExp(`the space far is not in \\S*${scheduled} `),
    );

    await cluster.kill(2);
    expect(await jsonOf(5, "backup save file --data n2")).toMatchObject(partial);
    const recovered = await jsonOf(0, "node recover --yes --data n2");
    expect(recovered).toMatchObject({ spaces: [{ space: "near" }], missing: partial.missing });
  }));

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
    expect(JSON.parse(report)).toMatchObject({ keys: 1, spaces: [{ space: "team-a", keys: 1 }], missing: [] });
    expect(existsSync(join(cwd, "data.old"))).toBe(false);
  }),
);

/** A node reads its S3 settings from the variables of its process. */
function withVariables(env: object, body: (cluster: EmbeddedCluster) => Promise<void>): Promise<void> {
  const variables = Object.entries({ ...credentials, ...env }).map((pair) => pair.join("="));
  return withEmbedded({ nodes: 1, programs: { 1: ["env", ...variables, proaBinary()] } }, body);
}

const noWeed = missing(["weed", "curl"]);
test.skipIf(noWeed !== null)(`a wiped node is restored from its scheduled backups in S3${leftOut(noWeed)}`, () =>
  withBucket((endpoint) =>
    withVariables({}, async (cluster) => {
      const address = `s3://backups/my+prod.db?endpoint=${endpoint}`;
      const backup = (line: string, env = {}) =>
        run(proaBinary(), ["backup", ...line.split(" ")], { env: { ...credentials, ...env } });
      const [client, value] = [cluster.client("a"), randomBytes(450_000).toString("hex")];
      const { admin } = cluster.client();
      await admin.createSpace({ name: "a" });
      for (let key = 0; key < 10; key++) await client.put(`k${key}`, value); // two parts
      await admin.changeSettings({
        backup_to: address,
        backup_recipients: "none",
        backup_interval: "1s",
        backup_keep: 1,
      });
      await until("two backups", () => cluster.log(1).split("backup written").length > 2);
      await admin.changeSettings({ backup_interval: "1d" });
      await until("one is left", async () => (await backup(`ls ${address}`)).stdout.split(".snapshot").length === 2);
      expect(await cluster.exits(0, "backup status")).toContain("state     ok");

      await cluster.kill(1);
      rmSync(cluster.data(1), { recursive: true });
      const restore = `restore ${address} --id 1 --servers ${cluster.servers} --data ${cluster.data(1)}`;
      expect(await backup(restore, { AWS_SECRET_ACCESS_KEY: "wrong" })).toMatchObject({ status: 8 });
      expect(await backup(restore, { AWS_SECRET_ACCESS_KEY: "" })).toMatchObject({ status: 2 });
      expect(await backup(restore.replace("prod.db", "prod.db/no.snapshot"))).toMatchObject({ status: 5 });
      expect(await backup(restore)).toMatchObject({ status: 0, stderr: expect.stringContaining("paused") });
      await cluster.restart(1);
      expect((await cluster.client("a").get("k9")).text === value).toBe(true);
      expect((await cluster.proa("doctor")).stdout).toContain("scheduled backups are paused");
    }),
  ),
);

test("a node sends its backups through HTTP_PROXY, and gives up a hanging target that was replaced", () =>
  withS3Mock((proxy) =>
    withVariables({ HTTP_PROXY: proxy.endpoint }, async (cluster) => {
      const [{ admin }, unused] = [cluster.client(), `http://127.0.0.1:${await freePort()}`];
      // The first target hangs, which must not delay the second one.
      proxy.fault = (_, { url = "" }) => url.includes("/hanging/");
      await admin.changeSettings({ backup_to: `s3://hanging?endpoint=${unused}`, backup_recipients: "none" });
      await until("a request has arrived", () => proxy.requests.length > 0);
      await admin.changeSettings({ backup_to: `s3://bucket?endpoint=${unused}` });
      await until("the backup has ended", () => /backup (written|failed)/.test(cluster.log(1)));
      expect(proxy.objects.size).toBe(1);
    }),
  ));
