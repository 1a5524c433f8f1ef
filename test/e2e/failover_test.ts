/** Node crashes: no acknowledged write is lost, and the other nodes keep serving. bench/failover.ts measures the failover times. */
import { expect, test } from "bun:test";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { Load, lostKeys } from "../cluster/load.ts";

const onCluster = shareCluster();
const onStableCluster = shareCluster(3);

test(
  "after the leader is killed, the next put succeeds and the node catches up on restart",
  onCluster(async (cluster) => {
    const acknowledged: string[] = [];
    for (let round = 0; round < 2; round++) {
      const leader = await cluster.leader();
      await cluster.kill(leader);
      const key = `after-${round}`;
      const put = await cluster.proa(["kv", "put", key, key]);
      expect(put).toEqual({ status: 0, stdout: expect.stringMatching(/^ok rev=\d+\n$/), stderr: "" });
      acknowledged.push(key);
      const degraded = await cluster.proa(["cluster", "status", "--check"]);
      expect(degraded.status).toBe(7);
      cluster.start(leader);
      await cluster.caughtUp();
    }
    const status = await cluster.proa(["cluster", "status", "--check"]);
    expect(status.stdout).toContain("healthy");
    expect(status.status).toBe(0);
    for (const id of cluster.ids) {
      for (const key of acknowledged) {
        const get = await cluster.proa(["kv", "get", key, "--consistency", "stale"], {
          endpoints: cluster.endpoint(id),
        });
        expect(get.stdout).toBe(key);
      }
    }
  }),
);

test(
  "no put fails during a leadership transfer under load",
  onStableCluster(async (cluster) => {
    const load = new Load(cluster, { callers: 16, prefix: "t" });
    for (let round = 0; round < 2; round++) {
      await load.progress(100);
      const from = await cluster.leader();
      const to = cluster.ids.find((id) => id !== from) ?? 0;
      const transfer = await cluster.proa(["leader", "transfer", "--to", `${to}`]);
      expect(transfer.stderr).toBe("");
      expect(transfer.stdout).toMatch(new RegExp(`^leader ${from} → ${to}, term \\d+ → \\d+, \\d+ ms\\n$`));
      expect(await cluster.leader()).toBe(to);
    }
    const report = await load.stop();
    expect([report.refused, report.unknown, report.unreachable]).toEqual([0, 0, 0]);
    await cluster.caughtUp();
    for (const id of cluster.ids) expect(await lostKeys(cluster, id, report.acknowledged)).toEqual([]);
  }),
);

test(
  "without a quorum, writes are not acknowledged and only stale reads succeed",
  onCluster(async (cluster) => {
    expect((await cluster.proa(["kv", "put", "a", "1"])).status).toBe(0);
    await cluster.caughtUp();
    const leader = await cluster.leader();
    const follower = cluster.ids.find((id) => id !== leader) ?? 0;
    for (const id of cluster.ids) if (id !== follower && id !== leader) await cluster.kill(id);
    await cluster.kill(leader);

    const put = await cluster.proa(["kv", "put", "a", "2", "--timeout", "1s"]);
    expect([3, 4]).toContain(put.status ?? -1);
    expect(put.stderr).toMatch(/^proa: error: .+\nhint: .+\n$/);
    const get = await cluster.proa(["kv", "get", "a", "--timeout", "1s"]);
    expect([get.status, get.stdout]).toEqual([3, ""]);
    const stale = await cluster.proa(["kv", "get", "a", "--consistency", "stale"]);
    expect([stale.status, stale.stdout]).toEqual([0, "1"]);
    expect((await cluster.proa(["wait", "leader", "--timeout", "300ms"])).status).toBe(124);
  }),
);

test(
  "a leader that loses its quorum during a write does not acknowledge the write",
  onCluster(async (cluster) => {
    const leader = await cluster.leader();
    await Promise.all(cluster.ids.filter((id) => id !== leader).map((id) => cluster.kill(id)));
    const put = await cluster.proa(["kv", "put", "b", "1", "--timeout", "3s", "--json"], {
      endpoints: cluster.endpoint(leader),
    });
    expect([3, 4]).toContain(put.status ?? -1);
    const { error } = JSON.parse(put.stderr) as { error: { exit: number; applied: string } };
    expect(error.exit).toBe(put.status ?? -1);
    expect(error.applied).toBe(put.status === 4 ? "unknown" : "no");
  }),
);

test(
  "leader show --check succeeds only on a leader that a majority confirms",
  onCluster(async (cluster) => {
    const leader = await cluster.leader();
    const others = cluster.ids.filter((id) => id !== leader);
    const check = async (...args: readonly string[]) => {
      const { status, stdout, stderr } = await cluster.proa(["leader", "show", "--check", "--json", ...args]);
      return [status, stdout + stderr];
    };
    for (const args of [[], ["--node", `${leader}`]])
      expect(await check(...args)).toEqual([0, expect.stringContaining(`"leader":${leader}`)]);
    expect(await check("--node", `${others[0]}`)).toEqual([7, expect.stringContaining(`node ${leader} leads`)]);
    for (const id of others) await cluster.kill(id);
    expect((await check("-e", cluster.endpoint(others[0] ?? 0), "--timeout", "1s"))[0]).toBe(3);
    const alone = await check("-e", cluster.endpoint(leader), "--node", `${leader}`, "--timeout", "3s");
    expect(alone).toEqual([7, expect.not.stringContaining('"leader":')]);
  }),
);
