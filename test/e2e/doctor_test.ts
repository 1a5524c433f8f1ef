/** `proa doctor` reports exactly the problems of real nodes, and no problem for a healthy demo. */
import { type ChildProcess, spawn, spawnSync } from "../helpers/child_process.ts";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "bun:test";
import { extendedTest } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { faketimeArguments } from "../helpers/faketime.ts";
import type { Finished } from "../helpers/run.ts";
import { runFile } from "../helpers/runtime.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { Load } from "../cluster/load.ts";
import { ProcessCluster } from "../cluster/process_cluster.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { withDemo } from "./local_demo.ts";
import { firstOutput } from "../helpers/first_output.ts";

const binary = proaBinary();
const sources = fileURLToPath(new URL("../../cli/bun.ts", import.meta.url));

/** What a run of `proa doctor --json` has found, as `name nodes`, and its exit status. */
function found({ stdout, status }: Finished) {
  return { list: JSON.parse(stdout).findings.map(({ name, nodes }) => `${name} ${nodes.join()}`), status };
}

extendedTest("doctor passes a healthy demo, and reports an at-risk or lost quorum with a fix", () =>
  withDemo(async (demo) => {
    await demo.proa("demo up");
    const healthy = await demo.proa("doctor");
    expect([healthy.status, healthy.stdout]).toEqual([0, ""]);
    expect(healthy.stderr).toMatch(/^healthy: 3 of 3 nodes respond, node \d leads\n$/);
    for (const [id, flags, finding] of [
      [2, "", /^warning {3}node 2 does not respond at .*; one more failure stops the cluster → proa demo up\n$/],
      [3, " --timeout 4s", /^critical {2}no quorum: 1 of 3 .* → proa demo up\n$/],
    ]) {
      await demo.proa(`demo kill ${id}`);
      expect(await demo.proa(`doctor${flags}`)).toMatchObject({ status: 7, stdout: expect.stringMatching(finding) });
    }
  }),
);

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
    let load: Load | null = null;
    try {
      const first = found(await cluster.proa(["doctor", "--json"]));
      expect(first.status).toBe(7);
      expect(first.list.toSorted()).toEqual([
        ...["backups ", "certificates 1,2,3", "clocks 2", "descriptors 1", "disk_space 3", "settings 3", "versions 3"],
      ]);

      await until("node 1 leads", async () => {
        await cluster.fetch(1, "/v1/leader/transfer", { method: "POST", body: '{"to":1}' });
        return (await cluster.leader()) === 1;
      });
      strace = await slowDisk(await cluster.pidOf(2));
      load = new Load(cluster, { callers: 1, prefix: "k", targets: () => [1], restMs: 20 });
      await until("node 2 lags", async () => (await cluster.status(1))?.peers.some(({ lag }) => lag > 20) === true);
      let list: readonly string[] = [];
      await until("the disk is found", async () => {
        ({ list } = found(await cluster.proa(["doctor", "--json"]))); // the node stands still at first: until it has learned that its disk is slow
        return list.includes("fsync 2");
      });
      expect(list).toContain("lag 2");
      expect(list).not.toContain("lag 3");
    } finally {
      strace?.kill("SIGKILL");
      await load?.stop();
      await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
      spawnSync("umount", ["-l", small]);
      await cluster.stop();
      rmSync(tls, { recursive: true });
    }
  },
);

test(
  "doctor detects mismatched transports and cluster keys",
  withEmbeddedHosts(async (...hosts) => {
    const [a, b, c] = hosts;
    writeFileSync(join(c.home, "key"), "5ca1ab1e".repeat(8), { mode: 0o600 });
    await Promise.all([a, b].map((host) => host.embed(`${staticFlags(host, hosts)} --transport tcp`)));
    await c.embed(`${staticFlags(c, hosts)} --transport udp --cluster-key-file ~/key`);
    await a.connect().get("k");
    const list = ["transports 3", "keys 3", "quorum 3", "backups "];
    expect(found(await a.run(`proa doctor --json -e ${a.service}`))).toEqual({ list, status: 7 });
  }),
);

test(
  "doctor detects exposed unauthenticated ports, and needs credentials once auth is enabled",
  withEmbeddedHosts(async (a) => {
    const doctor = `proa doctor --json -e ${a.service}`;
    for (const [flags, exposed] of [
      ["--listen 0.0.0.0", ["settings 1", "settings 1"]],
      ["--listen 127.0.0.1", ["settings 1"]],
    ]) {
      await a.kill();
      await a.embed(`${staticFlags(a)} --insecure --listen-client 0.0.0.0 ${flags}`);
      await a.connect().get("k");
      expect(found(await a.run(doctor))).toEqual({ list: [...exposed, "quorum ", "backups "], status: 7 });
    }
    await a.admin.addUser({ name: "root", password: "an-unlikely-password" });
    await a.admin.setAuth(true);
    expect((await a.run(doctor)).status).toBe(8);
    const { stdout } = await a.run(`${doctor} --user root:an-unlikely-password`);
    expect(stdout).toContain("backups");
    expect(stdout).not.toContain("client port");
  }),
);

/** Every write of a process to its disk takes seconds from now on. */
async function slowDisk(pid: number): Promise<ChildProcess> {
  const inject = "inject=fdatasync,fsync:delay_enter=2000000";
  const args = ["-f", "-p", `${pid}`, "-o", "/dev/null", "-e", "trace=fdatasync,fsync", "-e", inject];
  const strace = spawn("strace", args, { stdio: ["ignore", "ignore", "pipe"] });
  await firstOutput(strace.stderr); // "Process … attached"
  return strace;
}
