/** Rule P13 with real processes: a node that lost its data directory stops, and is replaced. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { type ProcessCluster, withCluster } from "../cluster/process_cluster.ts";
import { until } from "../helpers/until.ts";
import { Load, lostKeys } from "../cluster/load.ts";

/** Some writes, all of them acknowledged. */
async function write(cluster: ProcessCluster, prefix: string): Promise<readonly string[]> {
  const load = new Load(cluster, { callers: 4, prefix });
  await until("some writes are acknowledged", () => Promise.resolve(load.acknowledgedCount > 100));
  return (await load.stop()).acknowledged;
}

/** Takes the disk of a node away, starts it with the command that it was started with, and waits until it has ended. */
async function comeBackEmpty(cluster: ProcessCluster, id: number): Promise<number | null> {
  await cluster.kill(id);
  rmSync(cluster.data(id), { recursive: true });
  cluster.start(id);
  return cluster.exitOf(id);
}

test("P13 a follower on an empty directory stops with exit 9, and is replaced under a new id", async () => {
  await withCluster(async (cluster) => {
    const acknowledged = [...(await write(cluster, "first"))];
    await cluster.caughtUp();
    const leader = await cluster.leader();
    const [wiped = 0, other = 0] = cluster.ids.filter((id) => id !== leader);
    expect(await comeBackEmpty(cluster, wiped)).toBe(9);
    const said = cluster.log(wiped);
    expect(said).toContain(`Cannot run as node ${wiped}: the cluster has registered another data directory`);
    expect(said).toMatch(
      new RegExp(`proa cluster remove ${wiped} --cluster-id \\w+, then proa cluster add 4 HOST:PORT`),
    );
    expect((await cluster.status(leader))?.peers.find(({ id }) => id === wiped)?.state).toBe("refused");
    acknowledged.push(...(await write(cluster, "without")));

    const [replicate = 0, service = 0] = await freePorts(2);
    const address = [`127.0.0.1:${replicate}`, `127.0.0.1:${service}`];
    const removed = await cluster.proa(["cluster", "remove", `${wiped}`]);
    expect([removed.status, removed.stderr]).toEqual([0, ""]);
    const added = await cluster.proa(["cluster", "add", "4", ...address, "--learner"]);
    expect([added.status, added.stderr]).toEqual([0, ""]);
    const data = join(cluster.directory, "n4");
    const join4 = ["node", "start", "--id", "4", "--join", cluster.endpoint(leader), "--data", data];
    const child = spawn(proaBinary(), join4, { stdio: "ignore" });
    try {
      const promoted = await cluster.proa(["cluster", "promote", "4", "--timeout", "30s"]);
      expect([promoted.status, promoted.stderr]).toEqual([0, ""]);
      await cluster.kill(other); // what is written now is on the new node
      const put = await cluster.proa(["kv", "put", "last", "last"]);
      expect(put.status).toBe(0);
      acknowledged.push("last");
      expect(await lostKeys(cluster, leader, acknowledged)).toEqual([]);
    } finally {
      const gone = once(child, "exit");
      child.kill("SIGKILL");
      await gone;
    }
  });
});
