/** The checks of a start that need another user or several file systems. The generated operator draws the others. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { createServer } from "node:net";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { variants } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import type { Host } from "./host.ts";

/** The executable as a node of an unprivileged user on the directory `n1`, which root damages and examines. */
class Scene {
  readonly host: Host;
  readonly flags: string;

  constructor(readonly cluster: EmbeddedCluster) {
    this.host = cluster.host;
    this.flags = `--data n1 --id 1 --servers ${cluster.servers}`;
  }

  /** Stops the embedded node that has prepared the directory, and gives it to the user. */
  async handOver(): Promise<void> {
    await this.cluster.kill(1);
    // The user may have no access to the checkout.
    await this.host.ok(`chown -R 65534:65534 .; ln ${proaBinary()} proa || cp ${proaBinary()} proa`);
  }

  startCommand(flags = this.flags): string {
    return `setpriv --reuid 65534 --regid 65534 --clear-groups ./proa node start ${flags}`;
  }

  /** The output of a refused start; null if the node runs. */
  refusal(flags = this.flags): Promise<string | null> {
    return this.host.start(this.startCommand(flags)).then(
      () => null,
      () => this.host.log,
    );
  }

  /** The names, owners, modes and contents. */
  fingerprint(): Promise<string> {
    return this.host.ok("find n1 -printf '%p %U %m\\n' -type f -exec cksum {} + | sort");
  }
}

const noRoot = missing(["setpriv", "unshare", "mount"], { root: true });
const rootTest = (title: string, body: (scene: Scene) => Promise<void>): void =>
  test.skipIf(noRoot !== null)(`${title}${leftOut(noRoot)}`, () =>
    withEmbedded({ nodes: 1 }, (cluster) => body(new Scene(cluster))),
  );

rootTest("errors name an unreadable file, and a read of such a segment leaves the node running", async (scene) => {
  const { host, cluster } = scene;
  await cluster.exits(0, "space create team");
  for (const space of ["default", "team"]) await cluster.client(space).put("k", "v".repeat(100_000));
  await cluster.compactLogs(1);
  await scene.handOver();
  await host.ok("chown root:root n1/segments/1-1.segment");
  await host.ok(/run as root: (.*)/.exec(await scene.refusal())[1]);
  expect(await scene.refusal()).toBeNull();
  await host.ok("chown root n1/segments/0-1.segment; truncate -s 100 n1/snapshots/1-*");
  expect(await cluster.exits(9, "get k")).toContain("0-1.segment");
  const findings = await cluster.exits(7, "doctor");
  expect(findings).toMatch(/0-1\.segment: its owner is uid 0, .* → run as root: chown -R 65534/);
  expect(findings).toMatch(/cannot use a file that it needs: snapshot 1-/);
});

rootTest("a start that its flags or ports prevent changes nothing", async (scene) => {
  const { host, cluster } = scene;
  const port = await freePort();
  const squatter = createServer().listen(port, "127.0.0.1").unref();
  await once(squatter, "listening");
  const { admin } = cluster.client();
  await admin.addUser({ name: "root", password: "a-long-password", roles: ["root"] });
  await admin.setAuth(true);
  await cluster.exits(0, "put a 1 --user root:a-long-password"); // records that the previous entry is committed
  await scene.handOver();
  expect(await scene.refusal(`${scene.flags.replace("n1", "new")} --etcd-port ${port}`)).toContain(
    "the port is in use",
  );
  await host.ok("test ! -e new");
  const before = await scene.fingerprint();
  for (const [flags, message] of [
    [`--servers 1,127.0.0.1:${port},${cluster.endpoint(1)}`, "the port is in use"],
    [`--servers ${cluster.servers} --listen-client 127.0.0.1:${port}`, "the port is in use"],
    [`--servers '${cluster.servers};2,127.0.0.1:${port}'`, "the server list names"],
    [`--servers ${cluster.servers} --listen 0.0.0.0`, "accepts any sender"],
  ]) {
    expect(await scene.refusal(`--data n1 --id 1 ${flags}`)).toContain(message);
    expect([flags, await scene.fingerprint()]).toEqual([flags, before]);
  }
  squatter.close();
});

for (const [folder, filler, alarm, finding] of [
  ["segments", "seq 999 | xargs touch", "low on inodes for its segments", "0 of 200 inodes free for"],
  ["snapshots", "cat /dev/zero > 1", "low on disk space for its snapshots", "0 B of 16"],
])
  rootTest(`a node starts with an alarm if it is ${alarm}`, async ({ host, cluster }) => {
    await cluster.kill(1);
    await host.ok(`mkdir volume; rm -rf n1/${folder}; ln -s ../volume n1/${folder}`);
    await host.ok(`mount -t tmpfs -o size=16m,nr_inodes=200 none volume; (cd volume; ${filler}) || true`);
    await using _mount = { [Symbol.asyncDispose]: () => host.ok("umount -l volume") };
    expect(await cluster.exits(0, "log verify n1")).toContain("the node will reject puts");
    await cluster.restart(1);
    expect((await cluster.proa("put a 1")).stderr).toContain(alarm);
    expect(await cluster.exits(7, "doctor")).toContain(finding);
  });

rootTest("the start and log verify refuse a file system without bytes or inodes", async (scene) => {
  const { host, cluster } = scene;
  await cluster.exits(0, "space create team");
  await scene.handOver();
  await host.ok("rm -f n1/raft.db-reserve; mv n1 kept; mkdir n1");
  const fillers = ["seq 99 | xargs touch", "cat /dev/zero > 1; truncate -s -16K 1"];
  for (const filler of variants(fillers, { extended: ["cat /dev/zero > 1"] })) {
    const { stdout, stderr } = await host.run(`unshare -m sh -c '
      mount -t tmpfs -o size=1m,nr_inodes=30 none n1; cp -a kept/. n1; (cd n1; ${filler}) 2>/dev/null
      before=$(cksum n1/*.*); proa log verify n1 >/dev/null; echo $?; ${scene.startCommand()}; echo $?
      test "$before" = "$(cksum n1/*.*)" && echo unchanged'`);
    expect(stdout).toBe("7\n9\nunchanged\n");
    expect(stderr.match(/that a start needs/g)).toHaveLength(2);
  }
});

rootTest("log verify passes root's node in the private folder of another user", async ({ host, cluster }) => {
  await cluster.kill(1);
  await host.ok("chown 65534 n1; chmod 700 n1");
  await cluster.exits(0, "log verify n1");
});

rootTest("the start, log verify and the doctor agree about files outside the directory", async (scene) => {
  const { host, cluster } = scene;
  const restore = "rm -rf logs n.toml; install -d -o 65534 logs; install -m 644 -o 65534 /dev/null n.toml";
  await scene.handOver();
  await host.ok(restore);
  expect(await scene.refusal(`${scene.flags} --config n.toml --audit-log logs/audit`)).toBeNull();
  await host.ok("rm -r logs");
  expect(await cluster.exits(7, "doctor")).toContain("Cannot write the audit log");
  await host.kill();
  await host.ok(restore);
  const before = await scene.fingerprint();
  const start = scene.startCommand("--data n1 --existing");
  const { stderr } = await host.run(
    `unshare -m sh -c 'mount -t tmpfs -o nr_inodes=1 none logs; proa log verify n1 || ${start}'`,
  );
  expect(stderr.match(/no free inode/g)).toHaveLength(2);
  expect(await scene.fingerprint()).toBe(before);
  await host.ok("rm -r logs n.toml");
  expect(await cluster.exits(0, "log verify n1")).toMatch(/cannot start here: .* audit log/);
});
