/** Networks that are broken in one direction, or for some pairs only, with real processes and without root. */
import { expect, test } from "bun:test";
import { proaBinary } from "../helpers/binary.ts";
import { until } from "../helpers/until.ts";
import { withLinks } from "../e2e/breakable_cluster.ts";
import type { RealCluster } from "../e2e/cluster.ts";
import { Load, lostKeys } from "../e2e/load.ts";

proaBinary();

async function putsThrough(cluster: RealCluster, key: string): Promise<void> {
  const { status, stderr } = await cluster.proa(["kv", "put", key, "1"]);
  expect([key, status, stderr]).toEqual([key, 0, ""]);
}

test("a leader that can send but not receive steps down, and no acknowledged write is lost", async () => {
  await withLinks(
    async (cluster, links) => {
      const to = await cluster.leader();
      const others = cluster.ids.filter((id) => id !== to);
      let targets = cluster.ids;
      const load = new Load(cluster, { callers: 4, prefix: "d", targets: () => targets });
      await until("writes are acknowledged", () => Promise.resolve(load.acknowledgedCount > 20));
      await links.cut(others.map((from) => ({ from, to })));
      targets = others; // what the old leader is asked from here on waits for its time to pass
      await until("another node leads", async () => {
        const statuses = await Promise.all(others.map((id) => cluster.status(id)));
        return statuses.some((status) => status?.role === "leader");
      });
      const before = load.acknowledgedCount;
      await until("writes go on", () => Promise.resolve(load.acknowledgedCount > before + 20));
      await links.heal();
      const { acknowledged } = await load.stop();
      await cluster.caughtUp();
      for (const id of cluster.ids) expect(await lostKeys(cluster, id, acknowledged)).toEqual([]);
    },
    { nodes: 3 },
  );
}, 60_000);

test("five nodes in a ring topology serve requests and elect a new leader after a crash", async () => {
  await withLinks(
    async (cluster, links) => {
      const ring = cluster.ids.flatMap((from) =>
        cluster.ids.filter((to) => ![0, 1, 4].includes((to - from + 5) % 5)).map((to) => ({ from, to })),
      );
      await cluster.leader();
      await links.cut(ring);
      await putsThrough(cluster, "a");
      await links.heal();
      await cluster.caughtUp(); // else only neighbours of the leader could be elected, and no majority sees them
      await links.cut(ring);
      await cluster.kill(await cluster.leader());
      await putsThrough(cluster, "b");
      await links.heal();
      for (const id of cluster.ids) if (!cluster.isRunning(id)) cluster.start(id);
      await cluster.caughtUp();
    },
    { nodes: 5 },
  );
}, 60_000);
