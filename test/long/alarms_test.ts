/** Alarms on real processes: full disks, memory limits, diverged replicas, and rolled-back or cloned directories. */
import { expect, test } from "bun:test";
import { spawn, spawnSync } from "../helpers/child_process.ts";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { HealthStatus } from "../../src/lib/alarms.ts";
import { entryChecksum } from "../../src/lib/checksum.ts";
import { connect } from "../../src/mod.ts";
import { type ProcessCluster, withCluster } from "../cluster/process_cluster.ts";
import { nightlyTestUnless } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePort, freePorts } from "../helpers/free_port.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { run } from "../helpers/run.ts";

/** Waits until node `id` lists exactly these alarms, each as `KIND node`. */
function alarmsAre(cluster: ProcessCluster, id: number, expected: readonly string[]): Promise<true> {
  return until(`node ${id} lists [${expected.join()}]`, async () => {
    const status = (await cluster.status(id)) as { readonly health?: HealthStatus } | null;
    return status?.health?.alarms.map(({ kind, node }) => `${kind} ${node}`).join() === expected.join();
  });
}

async function succeed(cluster: ProcessCluster, ...args: string[]): Promise<string> {
  const { status, stdout, stderr } = await cluster.proa(args);
  expect([args, status, status === 0 ? "" : stderr]).toEqual([args, 0, ""]);
  return stdout;
}

/** Writes large values until a put is rejected, and returns the response body. */
async function fill(cluster: ProcessCluster): Promise<string> {
  const body = new Uint8Array(400_000);
  for (let count = 0; count < 400; count++) {
    const response = await fetch(`http://${cluster.endpoint(1)}/v1/kv/big/${count}`, { method: "PUT", body });
    const text = await response.text();
    if (text.includes("QUOTA_EXCEEDED")) return text;
  }
  return "no put was rejected";
}

/** Writes values that stay in memory until a put is rejected, and returns the error message. */
async function fillMemory(cluster: ProcessCluster): Promise<string> {
  await using client = connect({ endpoints: [cluster.endpoint(1)], timeoutMs: 30_000 });
  const value = new Uint8Array(500);
  for (let round = 0; round < 300; round++) {
    const puts = await Promise.allSettled(
      Array.from({ length: 1000 }, (_, at) => client.put(`big/${round}/${at}`, value)),
    );
    // If the node pauses just before the alarm, the client resends a batch, and cannot tell whether the first was applied.
    const rejected = puts.find(({ status, reason }) => status === "rejected" && reason.code !== "OUTCOME_UNKNOWN");
    if (rejected !== undefined) return rejected.reason.message;
  }
  return "no put was rejected";
}

async function repair(cluster: ProcessCluster, id: number): Promise<void> {
  await succeed(cluster, "node", "repair", "--data", cluster.data(id));
  await cluster.exitOf(id);
  cluster.start(id);
  await until(
    "the cluster is healthy",
    async () => (await cluster.proa(["cluster", "status", "--check"])).status === 0,
  );
}

/** Changes a value in the log of a stopped node and corrects the checksum, as a bug or faulty memory could. */
function alterLog(directory: string, from: string, to: string): void {
  const database = openSqlite(join(directory, "raft.db"));
  for (const row of database.prepare("SELECT * FROM entries WHERE kind = 'commands'").all()) {
    const payload = Buffer.from(row["payload"] as Uint8Array);
    if (payload.includes(from)) payload.write(to, payload.indexOf(from));
    const checksum = entryChecksum({ index: Number(row["idx"]), term: Number(row["term"]), kind: "commands", payload });
    database
      .prepare("UPDATE entries SET payload = ?, checksum = ? WHERE place = ?")
      .run(payload, checksum, row["place"] ?? 0);
  }
  database.close();
}

test("a diverged replica in an idle space stays out of service until it is repaired", () =>
  withCluster(async (cluster) => {
    const get = (query = ""): Promise<Response> => fetch(`http://${cluster.endpoint(3)}/v1/spaces/app/kv/k${query}`);
    await succeed(cluster, "space", "create", "app");
    await succeed(cluster, "space", "create", "solo", "--voters", "3");
    for (const space of ["app", "solo"]) await succeed(cluster, "put", "--space", space, "k", `right-${space}`);
    expect(await (await get()).text()).toBe("right-app");
    await cluster.kill(3, "SIGTERM");
    alterLog(cluster.data(3), "right-app", "wrong-app");
    cluster.start(3);
    await alarmsAre(cluster, 1, ["CORRUPT 3"]);
    await cluster.kill(3);
    cluster.start(3);
    await until("node 3 responds", async () => (await cluster.status(3)) !== null);
    expect(await (await get("?consistency=stale")).text()).toContain("alarm CORRUPT");
    for (const path of ["readyz", "v1/snapshot?consistency=stale", "v1/watch?key=k"])
      expect([path, (await fetch(`http://${cluster.endpoint(3)}/${path}`)).status]).toEqual([path, 503]);
    const endpoints = [3, 1, 2].map((id) => cluster.endpoint(id)).join();
    expect((await cluster.proa(["get", "--space", "app", "k"], { endpoints })).stdout).toBe("right-app");
    expect((await cluster.proa(["doctor"])).stdout).toContain(`proa node repair --data ${cluster.data(3)}`);
    await repair(cluster, 3);
    expect(await (await get()).text()).toBe("right-app");
    expect(await succeed(cluster, "get", "--space", "solo", "k")).toBe("right-solo");
    await succeed(cluster, "log", "verify", join(cluster.data(3), "before-repair"));
  }));

test("a rolled-back disk is detected and repaired, and a cloned disk is detected", () =>
  withCluster(async (cluster) => {
    const leader = await cluster.leader();
    const id = (leader % 3) + 1;
    const copy = join(cluster.directory, "copy");
    const restartAfterCopy = async (): Promise<void> => {
      await cluster.caughtUp();
      await cluster.kill(id);
      cpSync(cluster.data(id), copy, { recursive: true });
      cluster.start(id);
      await cluster.caughtUp();
    };
    await restartAfterCopy();
    await succeed(cluster, "put", "k", "v");
    await cluster.caughtUp();
    await cluster.kill(id);
    rmSync(cluster.data(id), { recursive: true });
    renameSync(copy, cluster.data(id));
    cluster.start(id);
    await alarmsAre(cluster, id, [`ROLLBACK ${id}`]);
    await repair(cluster, id);
    expect(await (await fetch(`http://${cluster.endpoint(id)}/v1/kv/k`)).text()).toBe("v");

    await restartAfterCopy();
    const [peer = "", service = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const clone = spawn(proaBinary(), ["node", "start", "--data", copy, "--listen", peer, "--listen-service", service]);
    await alarmsAre(cluster, leader, [`CLONE ${id}`]).finally(() => clone.kill("SIGKILL"));
    expect(existsSync(join(cluster.data(id), "quarantine.json"))).toBe(false);
  }));

for (const isOtherBehind of [true, false]) {
  const outcome = isOtherBehind ? "elects no log that lacks a committed write" : "still elects a complete log";
  test(`a node that was told of its rollback ${outcome} after the leader has failed`, () =>
    withCluster(async (cluster) => {
      const leader = await cluster.leader();
      const [id, other] = cluster.ids.filter((each) => each !== leader);
      const rollBack = async (each: number): Promise<void> => {
        await cluster.kill(each);
        rmSync(cluster.data(each), { recursive: true });
        renameSync(`${cluster.data(each)}.copy`, cluster.data(each));
      };
      await cluster.caughtUp();
      // The copy of a running node has the current start counter, so only its log shows the rollback.
      for (const each of [id, other]) cpSync(cluster.data(each), `${cluster.data(each)}.copy`, { recursive: true });
      for (const key of ["k", "later"]) {
        await succeed(cluster, "put", key, "v");
        await cluster.caughtUp();
      }
      await rollBack(id);
      cluster.start(id);
      await alarmsAre(cluster, id, [`ROLLBACK ${id}`]);
      await Promise.all([cluster.kill(leader), isOtherBehind ? rollBack(other) : cluster.kill(other)]);
      cluster.start(other);
      if (isOtherBehind) {
        await cluster.statusOf(other);
        expect((await cluster.proa(["wait", "key", "k", "--gone", "--timeout", "4s"])).status).toBe(124);
        const { health, leader: elected } = await cluster.statusOf(id);
        expect([health.alarms.some(({ node }) => node === id), elected]).toEqual([true, null]);
        cluster.start(leader);
      }
      await alarmsAre(cluster, id, []);
      expect(await succeed(cluster, "get", "k", "--timeout", "30s")).toBe("v");
    }));
}

const noUnshare = missing(["unshare"], { root: true });

test.skipIf(noUnshare !== null)(
  `repair does not signal an unrelated process that has the node's pid${leftOut(noUnshare)}`,
  () =>
    withCluster(async (cluster) => {
      // In this namespace the node is invisible, and the pid that it recorded as PID 1 of a container is the shell's.
      const file = join(cluster.data(3), "node.json");
      await cluster.caughtUp();
      writeFileSync(file, readFileSync(file, "utf8").replace(/"pid":\s*\d+/, '"pid":1'));
      const command = [proaBinary(), "node", "repair", "--data", cluster.data(3), "-e", cluster.endpoints];
      const shell = ["sh", "-c", 'trap "echo signalled" TERM; "$@"; echo "exit $?"', "sh", ...command];
      const { stdout, stderr } = await run("unshare", ["--pid", "--fork", "--mount-proc", ...shell]);
      expect([stdout, stderr]).toEqual(["exit 9\n", expect.stringContaining("its process is not visible")]);
    }),
);

const noMount = missing(["mount"], { root: true });

test.skipIf(noMount !== null)(`a follower's full disk blocks puts until keys are deleted${leftOut(noMount)}`, () =>
  withCluster(async (cluster) => {
    const data = cluster.data(3);
    await cluster.kill(3);
    renameSync(data, `${data}.kept`);
    mkdirSync(data);
    expect(spawnSync("mount", ["-t", "tmpfs", "-o", "size=48m", "tmpfs", data]).status).toBe(0);
    try {
      cpSync(`${data}.kept`, data, { recursive: true });
      cluster.start(3);
      await succeed(cluster, "put", "small", "v");
      await cluster.caughtUp();
      expect(await fill(cluster)).toContain("alarm NOSPACE): node 3");
      await cluster.caughtUp();
      await cluster.kill(3);
      const other = join(data, "file-of-another-program");
      expect(() => writeFileSync(other, new Uint8Array(48 << 20))).toThrow("ENOSPC");
      cluster.start(3);
      await cluster.caughtUp();
      await alarmsAre(cluster, 3, ["NOSPACE 3"]);
      await alarmsAre(cluster, await cluster.leader(), ["NOSPACE 3"]);
      const page = readFileSync(join(import.meta.dirname, "../../docs/operating/troubleshooting.md"), "utf8");
      const [quoted] = /^proa: error: .*NOSPACE.*: (?=\d)/m.exec(page.replace("node 1 is", "node 3 is")) ?? [
        "not quoted",
      ];
      expect((await cluster.proa(["put", "new", "v"])).stderr).toStartWith(quoted);
      await succeed(cluster, "snapshot", "save", join(cluster.directory, "backup"));
      await succeed(cluster, "del", "--prefix", "big/");
      await cluster.caughtUp();
      rmSync(other);
      for (const id of cluster.ids) await alarmsAre(cluster, id, []);
      await succeed(cluster, "put", "small", "w");
    } finally {
      await cluster.kill(3);
      spawnSync("umount", ["-l", data]);
    }
  }),
);

test.skipIf(noMount !== null)(
  `deleting scattered keys on a nearly full disk clears the alarm and frees their space${leftOut(noMount)}`,
  () =>
    withCluster(
      async (cluster) => {
        const data = join(cluster.directory, "small");
        await cluster.kill(1);
        mkdirSync(data);
        expect(spawnSync("mount", ["-t", "tmpfs", "-o", "size=200m", "tmpfs", data]).status).toBe(0);
        try {
          cluster.start(1, data);
          await cluster.leader();
          expect(await fill(cluster)).toContain("alarm NOSPACE");
          const { key_count: count, storage: before } = await cluster.statusOf(1);
          const { bavail, bsize } = statfsSync(data);
          writeFileSync(join(data, "file-of-another-program"), new Uint8Array(bavail * bsize - (8 << 20)));
          for (let at = 0; at < count; at++)
            if (at % 4 !== 0) await cluster.fetch(1, `/v1/kv/big/${at}`, { method: "DELETE" });
          await until("the doctor says that the history cannot clear the alarm", async () =>
            (await cluster.proa(["doctor"])).stdout.includes("the history is kept"),
          );
          await succeed(cluster, "cluster", "compact");
          await until("the garbage is reclaimed", async () => {
            const { storage } = await cluster.statusOf(1);
            return storage.segment_bytes < before.segment_bytes / 2;
          });
          rmSync(join(data, "file-of-another-program"));
          await alarmsAre(cluster, 1, []);
          await succeed(cluster, "put", "small", "v");
          expect((await (await cluster.fetch(1, "/v1/kv/big/4")).bytes()).length).toBe(400_000);
        } finally {
          await cluster.kill(1);
          spawnSync("umount", ["-l", data]);
        }
      },
      1,
      ["--snapshot-size", "16MiB"],
    ),
);

const noEtcdctl = missing(["etcdctl"]);

nightlyTestUnless(noEtcdctl !== null)(
  `etcdctl sees a memory alarm, and a delete clears it${leftOut(noEtcdctl)}`,
  async () => {
    const port = await freePort();
    const url = `http://127.0.0.1:${port}`;
    const etcdctl = (...args: string[]) => run("etcdctl", ["--endpoints", url, ...args]);
    await withCluster(
      async (cluster) => {
        expect(await fill(cluster)).toBe("no put was rejected"); // large values leave memory
        const [{ Status }] = JSON.parse((await etcdctl("endpoint", "status", "-w", "json")).stdout);
        expect([Status.dbSize > 160e6, Status.dbSizeInUse]).toEqual([true, Status.dbSize]);
        const metrics = await (await fetch(`${url}/metrics`)).text();
        expect(Number(/^etcd_server_quota_backend_bytes (.*)/m.exec(metrics)[1])).toBeGreaterThan(10 * Status.dbSize);
        expect(await fillMemory(cluster)).toContain("alarm NOMEMORY");
        expect((await etcdctl("put", "k", "v")).stderr).toContain("etcdserver: mvcc: database space exceeded");
        expect((await etcdctl("lease", "grant", "10")).stderr).toContain("database space exceeded");
        expect((await etcdctl("alarm", "list")).stdout).toContain("memberID:1 alarm:NOSPACE");
        expect((await etcdctl("endpoint", "status")).stdout).toContain("alarm:NOSPACE");
        expect(await (await fetch(`${url}/health`)).json()).toEqual({ health: "false", reason: "ALARM NOSPACE" });
        for (const path of ["health?exclude=NOSPACE", "livez", "readyz", "readyz/linearizable_read"])
          expect([path, (await fetch(`${url}/${path}`)).status]).toEqual([path, 200]);
        expect(await (await fetch(`${url}/metrics`)).text()).toContain('proa_alarm{kind="NOMEMORY"} 1');
        expect((await etcdctl("del", "--prefix", "big/")).status).toBe(0);
        await alarmsAre(cluster, 1, []);
        expect((await etcdctl("put", "k", "v")).stdout).toBe("OK\n");

        const body = JSON.stringify({ action: "ACTIVATE", memberID: "1", alarm: "NOSPACE" });
        expect((await fetch(`${url}/v3/maintenance/alarm`, { method: "POST", body })).status).toBe(200);
        expect((await etcdctl("put", "k", "v")).stderr).toContain("database space exceeded");
        expect((await etcdctl("alarm", "disarm")).stdout).toContain("alarm:NOSPACE");
        expect((await etcdctl("put", "k", "v")).stdout).toBe("OK\n");
      },
      1,
      ["--memory-limit", "300MiB", "--etcd-port", `${port}`],
    );
  },
);
