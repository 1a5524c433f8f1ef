/** `proa doctor` reports exactly the problems of real nodes, and no problem for a healthy demo. */
import { type ChildProcess, spawn, spawnSync } from "../helpers/child_process.ts";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "bun:test";
import { nightlyTest } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { faketimeArguments } from "../helpers/faketime.ts";
import { runFile } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { ProcessCluster, withCluster } from "../cluster/process_cluster.ts";
import { withDemo } from "./local_demo.ts";

const binary = proaBinary();
const sources = fileURLToPath(new URL("../../cli/bun.ts", import.meta.url));

interface Diagnosis {
  readonly ok: boolean;
  readonly findings: readonly {
    readonly severity: string;
    readonly check: string;
    readonly nodes: readonly number[];
    readonly here: boolean;
    readonly message: string;
    readonly command: string;
  }[];
}

/** What is found, as `check nodes`, and the exit status. */
async function found(
  cluster: ProcessCluster,
): Promise<{ readonly list: readonly string[]; readonly status: number | null }> {
  const { stdout, status } = await cluster.proa(["doctor", "--json"]);
  const { findings } = JSON.parse(stdout) as Diagnosis;
  return { list: findings.map(({ check, nodes }) => `${check} ${nodes.join()}`), status };
}

nightlyTest("doctor passes a healthy demo, and reports an at-risk or lost quorum with a fix", async () => {
  await withDemo(async (demo) => {
    await demo.proa("demo up");
    const healthy = await demo.proa("doctor");
    expect([healthy.status, healthy.stdout]).toEqual([0, ""]);
    expect(healthy.stderr).toMatch(/^healthy: 3 of 3 nodes respond, node \d leads\n$/);
    expect(await demo.json("doctor")).toMatchObject({ ok: true, findings: [] });

    await demo.proa("demo kill 2");
    const one = await demo.proa("doctor");
    expect([one.status, one.stdout]).toEqual([
      7,
      expect.stringMatching(
        /^warning {3}node 2 does not respond at .*; one more failure stops the cluster → proa demo up\n$/,
      ),
    ]);
    await demo.proa("demo kill 3");
    const none = await demo.proa("doctor --timeout 4s");
    expect([none.status, none.stdout]).toEqual([
      7,
      expect.stringMatching(/^critical {2}no quorum: 1 of 3 .* → proa demo up\n$/),
    ]);
    await demo.proa("demo up");
    expect((await demo.proa("doctor")).status).toBe(0);
  });
});

const reason = missing(["strace", "faketime", "mount"], { root: true });

test.skipIf(reason !== null)(
  `doctor detects problems with certificates, descriptors, disk space, clocks, disk latency and builds${leftOut(reason)}`,
  async () => {
    const programs = {
      1: ["sh", "-c", 'ulimit -n 120; exec "$0" "$@"', binary],
      2: ["env", ...faketimeArguments(), "FAKETIME=+1h", binary],
      3: [...runFile, sources],
    };
    let small = "";
    const fill = (directory: string): void => {
      small = join(directory, "n3");
      mkdirSync(small);
      spawnSync("mount", ["-t", "tmpfs", "-o", "size=64m", "tmpfs", small]);
    };
    const tls = mkdtempSync(join(tmpdir(), "proa-tls-"));
    for (const args of [["ca"], ["node", "127.0.0.1", "--days", "10", "--name", "node"]])
      spawnSync(binary, ["cert", ...args, "--dir", tls]);
    const flags = ["--cert", join(tls, "node.crt"), "--tls", "both"];
    const cluster = await ProcessCluster.start(3, flags, { programs, fill });
    let strace: ChildProcess | null = null;
    try {
      const first = await found(cluster);
      expect(first.status).toBe(7);
      expect(first.list.toSorted()).toEqual([
        ...["backups ", "certificates 1,2,3", "clocks 2", "descriptors 1", "settings 3", "space 3", "versions 3"],
      ]);

      await until("node 1 leads", async () => {
        await cluster.proa(["leader", "transfer", "--to", "1"]);
        return (await cluster.leader()) === 1;
      });
      strace = await slowDisk(await cluster.pidOf(2));
      const load = { ends: false };
      const writing = write(cluster, load);
      await until("node 2 lags", async () => (await cluster.status(1))?.peers.some(({ lag }) => lag > 20) === true);
      let list: readonly string[] = [];
      await until("the disk is found", async () => {
        ({ list } = await found(cluster)); // the node stands still at first: until it has learned that its disk is slow
        return list.includes("fsync 2");
      });
      load.ends = true;
      await writing;
      expect(list).toContain("lag 2");
      expect(list).not.toContain("lag 3");
    } finally {
      strace?.kill("SIGKILL");
      await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
      spawnSync("umount", ["-l", small]);
      await cluster.stop();
      rmSync(tls, { recursive: true });
    }
  },
);

test("no command counts on a node that has just been killed", () =>
  withDemo(async (demo) => {
    await demo.proa("demo up");
    const { leader: first } = await demo.json("wait leader");
    await demo.proa(`demo kill ${String(first)}`);
    const { leader } = await demo.json("leader show --timeout 20s");
    expect(leader).not.toBe(first);
    expect(await demo.json("cluster status")).toMatchObject({ health: "degraded", voters_active: 2 });
    await demo.proa(`demo kill ${[1, 2, 3].find((id) => id !== first && id !== leader)}`);
    expect(await demo.json("cluster status")).toMatchObject({ health: "no_quorum", voters_active: 1 });
  }));

test("doctor detects mismatched transports and cluster keys", async () => {
  await inTempDirectory(async (directory) => {
    const key = join(directory, "key");
    writeFileSync(key, "5ca1ab1e".repeat(8), { mode: 0o600 });
    const other = ["sh", "-c", 'exec "$0" "$@" --transport udp --cluster-key-file "$KEY"', binary];
    const cluster = await ProcessCluster.start(3, [], { programs: { 3: ["env", `KEY=${key}`, ...other] } });
    try {
      expect(await found(cluster)).toEqual({ list: ["transports 3", "keys 3", "quorum 3", "backups "], status: 7 });
    } finally {
      await cluster.stop();
    }
  });
});

test("doctor detects exposed unauthenticated ports, and needs credentials once auth is enabled", async () => {
  await withCluster(
    async (open) =>
      expect(await found(open)).toEqual({ list: ["settings 1", "settings 1", "quorum ", "backups "], status: 7 }),
    1,
    ["--listen", "0.0.0.0", "--listen-service", "0.0.0.0"],
  );
  const cluster = await ProcessCluster.start(1, ["--listen-service", "0.0.0.0"]);
  try {
    expect(await found(cluster)).toEqual({ list: ["settings 1", "quorum ", "backups "], status: 7 });
    const added = await cluster.proa(["user", "add", "root"], { stdin: "an-unlikely-password\n" });
    const enabled = await cluster.proa(["auth", "enable"]);
    expect([added.stderr, enabled.stderr]).toEqual(["", ""]);
    await until("only users are told", async () => (await cluster.proa(["doctor"])).status === 8);
    const { stdout } = await cluster.proa(["doctor", "--user", "root:an-unlikely-password"]);
    expect(stdout).not.toContain("client port");
  } finally {
    await cluster.stop();
  }
});

/** Every write of a process to its disk takes seconds from now on. */
async function slowDisk(pid: number): Promise<ChildProcess> {
  const inject = "inject=fdatasync,fsync:delay_enter=2000000";
  const args = ["-f", "-p", `${pid}`, "-o", "/dev/null", "-e", "trace=fdatasync,fsync", "-e", inject];
  const strace = spawn("strace", args, { stdio: ["ignore", "ignore", "pipe"] });
  await once(strace.stderr, "data"); // "Process … attached"
  return strace;
}

async function write(cluster: ProcessCluster, load: { readonly ends: boolean }): Promise<void> {
  for (let at = 0; !load.ends; at++)
    await (await fetch(`http://${cluster.endpoint(1)}/v1/kv/k${at}`, { method: "PUT", body: "x" })).arrayBuffer();
}

test("doctor does not suggest the id of a removed member", () =>
  withCluster(async (cluster) => {
    expect((await cluster.proa(["cluster", "remove", "2", "--timeout", "40s"])).status).toBe(0);
    await cluster.forget(2);
    await cluster.leader();
    expect((await cluster.proa(["doctor"])).stdout).toContain("proa cluster add 3 HOST:PORT");
  }, 2));
