/** A node whose disk completes no write. test/server/spares_test.ts has its replacement by a spare. */
import { expect, test } from "bun:test";
import { assessHealth, type Assessment, toleratedFailures } from "../../../src/api/cluster_view.ts";
import { quorumFindings } from "../../../src/doctor/checks/quorum.ts";
import { inVirtualTime, type Scene } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";

async function assess({ cluster }: Scene): Promise<Assessment & { readonly reports: readonly unknown[] }> {
  const reports = await Promise.all(cluster.nodes.map(async ({ url }) => (await fetch(`${url}/api/status`)).json()));
  return { ...assessHealth({ reports, silent: [] }), reports };
}

const untilHealth = (scene: Scene, health: string): ReturnType<typeof assess> =>
  until(`the cluster is ${health}`, async () => {
    const assessment = await assess(scene);
    return assessment.view.health === health && assessment;
  });

test.each(["default", "other"])(
  "a follower that cannot store a write to %s degrades the cluster until it can",
  (space) =>
    inVirtualTime({ heartbeatMs: 300 }, async (scene) => {
      const { client, world, leader, follower, newSession } = scene;
      await client.admin.createSpace({ name: "other", voters: [1, 2, 3] });
      await world.sleep(3000);
      follower.disk.hang();
      await newSession({ space }).library.put("k", "v");
      const assessment = await untilHealth(scene, "degraded");
      expect(assessment.view.problems).toEqual([`node ${follower.id} cannot store entries: its disk is stalled`]);
      expect(assessment.view.voters_active).toBe(2);
      const [finding] = quorumFindings({ ...assessment, silent: [] });
      expect(finding).toMatchObject({ severity: "warning", nodes: [follower.id], command: "dmesg | tail" });
      expect((await fetch(`${follower.url}/readyz`)).status).toBe(503);
      await until(() => toleratedFailures(leader.node.status(0)) === 0);

      follower.disk.release();
      await untilHealth(scene, "healthy");
      await until(async () => (await fetch(`${follower.url}/readyz`)).ok);
    }),
);

test("a leader whose disk hangs hands over its idle groups, and is not mistaken for a partitioned node", () =>
  inVirtualTime({ heartbeatMs: 300 }, async (scene) => {
    const { client, world, leader, newSession } = scene;
    for (const name of ["busy", "a", "b", "c"]) await client.admin.createSpace({ name });
    await world.sleep(5000);
    leader.disk.hang();
    await newSession({ space: "busy" }).library.put("k", "v");
    await until(() => leader.node.ledGroups.length === 0);
    await world.sleep(3000);
    const { view } = await assess(scene);
    expect(view.nodes.filter(({ state }) => state !== "ok")).toMatchObject([{ id: leader.id, state: "stalled" }]);
    expect(view.unavailable_spaces).toEqual([]);
  }));

test("two stalled disks of three are a lost quorum", () =>
  inVirtualTime(async (scene) => {
    for (const { disk } of [scene.follower, scene.other]) disk.hang();
    const write = scene.client.put("k", "v");
    await untilHealth(scene, "no_quorum");
    for (const { disk } of [scene.follower, scene.other]) disk.release();
    await write;
  }));

test("a slow disk under constant load is not stalled", () =>
  inVirtualTime({ heartbeatMs: 300 }, async (scene) => {
    const { client, world, leader, follower } = scene;
    follower.disk.latencyFactor = 300;
    for (let round = 0; round < 60; round++) {
      await client.put("k", String(round));
      await world.sleep(200);
      expect(leader.node.health.stalledMs(follower.id)).toBe(0);
    }
  }));
