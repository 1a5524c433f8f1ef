/** Rules P7, P8, P11 and P16 with real processes and real faults: a failing, full or hung disk, and a corrupt or torn log. */
import { expect, test } from "bun:test";
import { type ChildProcess, spawn, spawnSync } from "../helpers/child_process.ts";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ProcessCluster } from "../cluster/process_cluster.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { until } from "../helpers/until.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const onCluster = shareCluster();

const noStrace = missing(["strace"]);
const noMount = missing(["mount"], { root: true });

/** Makes system calls of a running process end as `fault` says; resolves once that is in force. */
async function inject(pid: number, fault: string): Promise<ChildProcess> {
  const args = [
    "-f",
    "-p",
    `${pid}`,
    "-o",
    "/dev/null",
    "-e",
    "trace=fdatasync,fsync",
    "-e",
    `inject=fdatasync,fsync:${fault}`,
  ];
  const strace = spawn("strace", args, { stdio: ["ignore", "ignore", "pipe"] });
  await once(strace.stderr, "data"); // "Process … attached"
  return strace;
}

/** What every node has of `keys`, once all have caught up. */
async function expectEverywhere(
  cluster: ProcessCluster,
  keys: readonly string[],
  valueOf = (key: string): string => key,
): Promise<void> {
  await cluster.caughtUp();
  for (const id of cluster.ids) {
    for (const key of keys) {
      const get = await cluster.proa(["kv", "get", key, "--consistency", "stale"], { endpoints: cluster.endpoint(id) });
      expect([get.status, get.stdout]).toEqual([0, valueOf(key)]);
    }
  }
}

test.skipIf(noStrace !== null)(
  `P7 a leader whose sync fails exits with 9 without acknowledging, and the others continue${leftOut(noStrace)}`,
  async () => {
    await onCluster(async (cluster) => {
      await cluster.ok("put", "before", "before");
      const leader = await cluster.leader();
      const strace = await inject(await cluster.pidOf(leader), "error=EIO");
      const exit = cluster.exitOf(leader);
      const large = "during".repeat(5000); // the node goes on while this is synced, and hears of the failure later
      const write = cluster.proa(["kv", "put", "during", large], { endpoints: cluster.endpoint(leader) });
      expect(await exit).toBe(9);
      strace.kill();
      expect([0, 3, 4]).toContain((await write).status ?? -1); // acknowledged only if a quorum of others has it
      expect(cluster.log(leader)).toMatch(
        /proa: error: Cannot write to .*raft\.db: disk I\/O error.*\nhint: repair the disk/,
      );
      await cluster.ok("put", "after", "after");
      cluster.start(leader);
      await expectEverywhere(cluster, ["before", "after"]);
      if ((await write).status === 0) await expectEverywhere(cluster, ["during"], () => large);
    })();
  },
);

test.skipIf(noStrace !== null)(`P16 a hung disk makes the leader step down${leftOut(noStrace)}`, async () => {
  await onCluster(async (cluster) => {
    await cluster.ok("put", "before it hangs", "before it hangs");
    const old = await cluster.leader();
    const strace = await inject(await cluster.pidOf(old), "delay_enter=30000000");
    try {
      const others = cluster.ids.filter((id) => id !== old);
      void cluster.proa(["kv", "put", "stuck", "stuck", "--timeout", "1s"], { endpoints: cluster.endpoint(old) });
      await until("another node leads", async () => {
        const statuses = await Promise.all(others.map((id) => cluster.status(id)));
        return statuses.some((status) => status?.role === "leader");
      });
      const done = await cluster.proa(["kv", "put", "after it hangs", "after it hangs"], {
        endpoints: others.map((id) => cluster.endpoint(id)).join(","),
      });
      expect(done.status).toBe(0);
    } finally {
      strace.kill("SIGKILL");
      await cluster.kill(old);
    }
    cluster.start(old);
    await expectEverywhere(cluster, ["before it hangs", "after it hangs"]);
  })();
});

test(
  "P11 mid-log corruption is rejected with exit 9, and a torn tail is recovered",
  onCluster(async (cluster) => {
    for (let i = 0; i < 5; i++) await cluster.ok("put", `k${i}`, `k${i}`);
    await cluster.caughtUp();
    const [leader, torn = 0, rotten = 0] = [await cluster.leader()].flatMap((id) => [
      id,
      ...cluster.ids.filter((other) => other !== id),
    ]);
    for (const id of [torn, rotten]) await cluster.kill(id);
    const walOf = (id: number): string => join(cluster.data(id), "raft.db-wal");
    const whole = readFileSync(walOf(rotten));
    const damaged = Buffer.from(whole);
    const middle = Math.floor(writtenBytesOf(damaged) / 2);
    damaged[middle] = (damaged[middle] ?? 0) ^ 4;
    writeFileSync(walOf(rotten), damaged);
    truncateSync(walOf(torn), writtenBytesOf(readFileSync(walOf(torn))) - 100);

    cluster.start(rotten);
    expect(await cluster.exitOf(rotten)).toBe(9);
    expect(cluster.log(rotten)).toMatch(
      /proa: error: Cannot open .*: frame \d+ of raft\.db-wal is corrupt\nhint: .*proa node repair --data/,
    );
    const verified = await cluster.proa(["log", "verify", cluster.data(rotten)]);
    expect([verified.status, verified.stdout]).toEqual([7, expect.stringContaining("raft.db-wal: frame")]);
    cluster.start(torn);
    await cluster.ok("put", "with the torn one", "with the torn one");
    expect(existsSync(walOf(rotten))).toBe(true);
    writeFileSync(walOf(rotten), whole); // as if it had never rotted
    cluster.start(rotten);
    await expectEverywhere(cluster, ["k0", "k4", "with the torn one"]);
    expect(await cluster.leader()).toBeGreaterThan(0);
    expect(leader).toBeGreaterThan(0);
  }),
);

test.skipIf(noMount !== null)(
  `P8 a leader whose disk fills before the alarm exits with 9, and catches up once space is freed${leftOut(noMount)}`,
  async () => {
    await onCluster(async (cluster) => {
      const id = 1;
      await cluster.kill(id);
      const data = cluster.data(id);
      renameSync(data, `${data}.kept`);
      mkdirSync(data);
      expect(spawnSync("mount", ["-t", "tmpfs", "-o", "size=48m", "tmpfs", data]).status).toBe(0);
      try {
        cpSync(`${data}.kept`, data, { recursive: true });
        cluster.start(id);
        await until("the node is back", async () => (await cluster.status(id))?.leader !== null);
        await until("the node leads", async () => {
          await cluster.proa(["leader", "transfer", "--to", `${id}`]);
          return (await cluster.leader()) === id;
        });
        const exit = cluster.exitOf(id);
        const value = "x".repeat(1024 * 1024);
        const acknowledged: string[] = [];
        const state = { full: false };
        void exit.then(() => (state.full = true));
        for (let count = 0; !state.full && count < 40; count++) {
          if (count === 2) spawnSync("sh", ["-c", 'rm "$0/raft.db-reserve"; cat /dev/zero >"$0/other"', data]);
          const key = `big-${count}`;
          const response = await fetch(`http://${cluster.endpoint(2)}/v1/kv/${key}`, { method: "PUT", body: value });
          if (response.ok) acknowledged.push(key);
          else await cluster.proa(["kv", "del", "k".repeat(1000)]); // the alarm was first, but deletes still reach the log
        }
        expect(await exit).toBe(9);
        expect(cluster.log(id)).toMatch(/proa: error: Cannot write .*(full|I\/O error|ENOSPC).*\nhint: /);
        await cluster.ok("put", "after it was full", "after it was full");
        spawnSync("mount", ["-o", "remount,size=256m", data]);
        cluster.start(id);
        await cluster.caughtUp();
        for (const key of acknowledged) {
          const response = await fetch(`http://${cluster.endpoint(id)}/v1/kv/${key}?consistency=stale`);
          expect((await response.arrayBuffer()).byteLength).toBe(value.length);
        }
      } finally {
        await cluster.kill(id);
        spawnSync("umount", ["-l", data]);
      }
    })();
  },
);

/** The length of a write-ahead log without its preallocated zeros. */
function writtenBytesOf(wal: Buffer): number {
  return wal.findLastIndex((byte) => byte !== 0) + 1;
}
