/** Encrypted backups over every entry point, checked with Debian's `age`. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

const noAge = missing(["age", "age-keygen", "curl", "etcdctl"]);
const etcdPort = await freePort();

test.skipIf(noAge !== null)(`with recipients, every way to save a backup encrypts it${leftOut(noAge)}`, () =>
  withEmbedded({ nodes: 2, flagsOf: (id) => (id === 1 ? ["--etcd-port", `${etcdPort}`] : []) }, async (cluster) => {
    const { host } = cluster;
    const etcdctl = `etcdctl --endpoints 127.0.0.1:${etcdPort} snapshot save`;
    const far = "far: revision 2, 1 keys";
    await host.ok("mkdir auto");
    const settings = `cluster set backup_to=${join(cluster.directory, "auto")} backup_recipients=none`;
    for (const line of ["space create far --voters 2", "put k v --space far", settings]) await cluster.exits(0, line);
    await host.ok(`${etcdctl} plain`);
    expect(await cluster.exits(0, "backup info plain")).toContain(far);

    const names = ["one", "two", "other"];
    const [one, two, other] = await Promise.all(
      names.map((name) => host.ok(`age-keygen | tee ${name}.txt | age-keygen -y`)),
    );
    const identity = await host.ok("cat one.txt");
    const secret = identity.split("\n").at(-1);
    const set = (exit: number, value: string) => cluster.exits(exit, `cluster set 'backup_recipients=${value}'`);
    for (const value of [secret, identity]) expect(await set(2, value)).toContain("is a secret key");
    expect(await set(2, `${one}x`)).toContain("not a valid public key");
    expect(await set(2, "# none")).toContain("specify from 1 to 16 recipients");
    await set(0, `${one}, ${two}`);
    const listed = await cluster.ok("cluster", "set");
    const recipients = `\uFEFF# Ada, ops\r\n${one}\r\n\r\n# was ssh-rsa,\r\n${two} # new\r\n`;
    await set(0, recipients);
    expect(await cluster.ok("cluster", "set")).toBe(listed);
    await cluster.exits(0, `backup save three --recipient '${recipients}' --recipient ${other}`);
    for (const name of names) await host.ok(`age -d -i ${name}.txt three > /dev/null`);
    await until("an encrypted backup", async () => /^file .*\.age$/m.test(await cluster.exits(0, "backup status")));

    const scheduled = JSON.parse(await cluster.ok("backup", "ls", "--json")).backups.at(-1);
    expect(scheduled.modifiedAt).toBeGreaterThan(0);
    for (const line of ["backup save cli", "backup save --all all"]) await cluster.exits(0, line);
    const url = `http://${cluster.endpoint(1)}/v1`;
    await host.ok(`curl -sf -o http ${url}/snapshot -o space ${url}/spaces/far/snapshot`);
    await host.ok(`cp ${scheduled.address} scheduled && proa backup save - > piped && ${etcdctl} etcdctl`);
    await cluster.kill(2);
    await cluster.exits(0, "backup save --data n2 offline");
    for (const file of ["scheduled", "cli", "piped", "all/far.snapshot", "http", "space", "etcdctl", "offline"]) {
      const info = await cluster.ok("backup", "info", file, "--identity", "one.txt", "--identity", "other.txt");
      expect(info).toContain(far);
      await host.ok(`age -d -i two.txt ${file} > plain`);
      expect(await cluster.ok("backup", "info", "plain")).toBe(info);
    }

    await host.ok("head -c -1 cli > cut; sed 's/$/\r/' one.txt | iconv -t UTF-16 > windows.txt");
    for (const [exit, args, message] of [
      [2, `cli --identity ${secret}`, "not the secret key itself"],
      [2, "auto", "--identity FILE"],
      [8, "cli --identity other.txt", "encrypted to other keys"],
      [9, "cut --identity one.txt", "corrupt or truncated"],
    ])
      expect(await cluster.exits(exit, `backup info ${args}`)).toContain(message);
    const stale = "backup save --consistency stale --space default";
    for (const line of [`${stale} --recipient none plain`, "backup info plain"]) await cluster.exits(0, line);
    await host.ok(`proa ${stale} --recipient ${other} - | gzip | proa backup info - --identity other.txt`);

    await cluster.exits(0, "backup restore all --identity windows.txt --data from-all");
    const alone = `--id 1 --servers 1,${cluster.addresses(1).join()}`;
    await cluster.kill(1);
    await host.ok(`proa backup restore auto --identity - --data restored ${alone} < one.txt`);
    await host.start(`proa node start --data restored ${alone}`);
    expect((await cluster.client("far", [1]).get("k")).text).toBe("v");
  }),
);
