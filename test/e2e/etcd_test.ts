/** The port of etcd's API on the compiled executable: by etcdctl, where it is installed, and by `proa kv import --from etcd`. */
import { spawn, spawnSync } from "../helpers/child_process.ts";
import { expect, test } from "bun:test";
import { proaBinary } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { ProcessCluster } from "../cluster/process_cluster.ts";

const hasEtcdctl = spawnSync("etcdctl", ["version"]).status === 0;

/** A node that also speaks etcd's API, as long as `use` takes. */
async function withNode(use: (cluster: ProcessCluster, port: number) => Promise<void>): Promise<void> {
  const port = await freePort();
  const cluster = await ProcessCluster.start(1, ["--etcd-port", String(port)]);
  await use(cluster, port).finally(() => cluster.stop());
}

test("a command that is sent to the etcd port fails at once, and names the client port", () =>
  withNode(async (_, port) => {
    for (const line of ["get a", "put a 1", "watch a", "cluster status", "lock a -- true"]) {
      // Waiting for this timeout would time the test out.
      const flags = ["-e", `127.0.0.1:${port}`, "--timeout", "1h"];
      const { status, stderr } = await run(proaBinary(), [...flags, ...line.split(" ")]);
      expect([line, status, /serves the etcd API.*\nhint: use the client port/.test(stderr)]).toEqual([line, 3, true]);
    }
  }));

/** What is typed, what it reads, and what it prints. */
const typed: readonly (readonly [string, string | undefined, RegExp])[] = [
  ["put a 1", undefined, /^OK$/],
  ["put a 2 --prev-kv", undefined, /^OK\na\n1$/],
  ["get a --print-value-only", undefined, /^2$/],
  ["get a --rev=99999", undefined, /etcdserver: mvcc: required revision is a future revision/],
  ["txn", 'val("a") = "2"\n\nput b 3\nget b\n\nget a\n\n', /^SUCCESS\n\nOK\n\nb\n3$/],
  ["put x y --lease=7abc", undefined, /etcdserver: requested lease not found/],
  ["lease grant 60", undefined, /^lease [0-9a-f]{11,} granted with TTL\(60s\)$/],
  ["lock m echo held", undefined, /^held$/],
  ["member list", undefined, /^1, started, proa-1, http:\/\/127\.0\.0\.1:\d+, http:\/\/127\.0\.0\.1:PORT, false$/],
  ["endpoint status", undefined, /, 3\.6\.\d+, .*true/],
  ["endpoint hashkv", undefined, /, \d+$/],
  ["defrag", undefined, /^Finished defragmenting/],
  ["get a --user root:x", undefined, /etcdserver: authentication is not enabled/],
  ["del a --from-key", undefined, /^2$/],
];

test.skipIf(!hasEtcdctl)("etcdctl works unmodified", () =>
  withNode(async (cluster, port) => {
    const env = { ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: `http://127.0.0.1:${port}` };
    for (const [line, stdin, expected] of typed) {
      const { stdout, stderr } = await run("etcdctl", line.split(" "), { env, ...(stdin !== undefined && { stdin }) });
      const pattern = new RegExp(expected.source.replace("PORT", String(port)));
      expect(`${stdout}${stderr}`.trim(), line).toMatch(pattern);
    }
    const file = `${cluster.directory}/snapshot`;
    expect((await run("etcdctl", ["snapshot", "save", file], { env })).stdout).toContain("Snapshot saved");
    const restored = ["--id", "1", "--servers", "1,127.0.0.1:4001", "--data", `${cluster.directory}/restored`];
    expect(await run(proaBinary(), ["snapshot", "restore", file, ...restored])).toMatchObject({ status: 0 });
  }),
);

test("an import from etcd copies its keys and follows changes, also after the source restarts", () =>
  withNode((source, port) =>
    withNode(async (target) => {
      const proa = (cluster: ProcessCluster, ...args: readonly string[]) =>
        run(proaBinary(), ["-e", cluster.endpoints, ...args]).then(({ stdout }) => stdout);
      for (const key of ["a/1", "a/2", "b"]) await proa(source, "kv", "put", key, "old");
      for (const key of ["a/0", "a/2/old", "a/3", "c"]) await proa(target, "kv", "put", key, "left behind");
      const url = `http://127.0.0.1:${port}`;
      const args = [
        "-e",
        target.endpoints,
        "kv",
        "import",
        "--from",
        "etcd",
        url,
        "--prefix",
        "a/",
        "--delete",
        "--follow",
      ];
      const child = spawn(proaBinary(), args, { stdio: "ignore" });
      const keys = () => proa(target, "kv", "ls", "--values");
      try {
        await until("the keys are there", async () => (await keys()) === "a/1\told\na/2\told\nc\tleft behind\n");
        await proa(source, "kv", "put", "a/1", "new");
        await proa(source, "kv", "del", "a/2");
        await until("the changes are there", async () => (await keys()) === "a/1\tnew\nc\tleft behind\n");
        await source.kill(1);
        source.start(1);
        await until("a change after a crash", async () => (await proa(source, "kv", "put", "a/3", "later")) !== "");
        await until("it is followed again", async () => (await keys()) === "a/1\tnew\na/3\tlater\nc\tleft behind\n");
      } finally {
        child.kill();
      }
    }),
  ));
