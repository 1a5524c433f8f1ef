/** The port of etcd's API on the compiled executable: by etcdctl, where it is installed, and by `proa kv import --from etcd`. */
import { spawn, spawnSync } from "../helpers/child_process.ts";
import { expect, test } from "bun:test";
import { proaBinary } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { post } from "../protocols/etcd/more_calls.ts";

const hasEtcdctl = spawnSync("etcdctl", ["version"]).status === 0;

const port = await freePort();
const url = `http://127.0.0.1:${port}`;
const onNode = shareCluster(1, ["--etcd-port", String(port)]);

test(
  "a command that is sent to the etcd port fails at once, and names the client port",
  onNode(async () => {
    for (const line of ["get a", "put a 1", "watch a", "cluster status", "lock a -- true"]) {
      // Waiting for this timeout would time the test out.
      const flags = ["-e", `127.0.0.1:${port}`, "--timeout", "1h"];
      const { status, stderr } = await run(proaBinary(), [...flags, ...line.split(" ")]);
      expect([line, status, /serves the etcd API.*\nhint: use the client port/.test(stderr)]).toEqual([line, 3, true]);
    }
  }),
);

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

test.skipIf(!hasEtcdctl)(
  "etcdctl works unmodified",
  onNode(async (cluster) => {
    const env = { ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: url };
    for (const [line, stdin, expected] of typed) {
      const { stdout, stderr } = await run("etcdctl", line.split(" "), { env, ...(stdin !== undefined && { stdin }) });
      const pattern = new RegExp(expected.source.replace("PORT", String(port)));
      expect(`${stdout}${stderr}`.trim(), line).toMatch(pattern);
    }
    await post({ url }, "maintenance/alarm", { action: "ACTIVATE", memberID: 1, alarm: "NOSPACE" });
    for (const verb of ["list", "disarm"])
      expect((await run("etcdctl", ["alarm", verb], { env })).stdout).toContain("memberID:1 alarm:NOSPACE");
    const file = `${cluster.directory}/snapshot`;
    expect((await run("etcdctl", ["snapshot", "save", file], { env })).stdout).toContain("Snapshot saved");
    const restored = ["--id", "1", "--servers", "1,127.0.0.1:4001", "--data", `${cluster.directory}/restored`];
    expect(await run(proaBinary(), ["snapshot", "restore", file, ...restored])).toMatchObject({ status: 0 });
  }),
);

test(
  "an import from the etcd port copies the keys of a prefix, deletes the others, and follows changes",
  onNode((source) =>
    withSingleNode(async ({ client, endpoint }) => {
      const write = (method: string, key: string, body?: string) => source.fetch(1, `/v1/kv/${key}`, { method, body });
      for (const key of ["a/1", "a/2", "b"]) await write("PUT", key, "old");
      for (const key of ["a/0", "a/2/old", "a/3", "c"]) await client.put(key, "own");
      const line = `-e ${endpoint} kv import --from etcd ${url} --prefix a/ --delete --follow`;
      const child = spawn(proaBinary(), line.split(" "), { stdio: "ignore" });
      const keys = async () => (await client.range({ prefix: "" })).items.map((item) => `${item.keyText}=${item.text}`);
      try {
        await until("the keys are copied", async () => (await keys()).join() === "a/1=old,a/2=old,c=own");
        await write("PUT", "a/1", "new");
        await write("DELETE", "a/2");
        await until("the changes are copied", async () => (await keys()).join() === "a/1=new,c=own");
      } finally {
        child.kill();
      }
    }),
  ),
);
