/** What a node serves while its cluster stays below the floor level. */
import { expect, test } from "bun:test";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { send } from "./users.ts";

/** Upgrades the follower. The leader cannot raise the level, because no other member reports its release. */
function belowFloor(body: (scene: Scene) => Promise<void>): Promise<void> {
  return inVirtualTime({ level: 4, nodes: 5 }, async (scene) => {
    const { cluster, world, client, leader, follower } = scene;
    await client.put("a", "0");
    for (const node of cluster.nodes)
      if (node !== leader && node !== follower) await cluster.setHandlers(node.id, null);
    cluster.kill(follower.id);
    world.stateOf(follower).build = "current";
    cluster.start(follower.id);
    await world.sleep(5000);
    await body(scene);
    expect(leader.node.view(0).level).toBe(4);
  });
}

test("below the floor, a history is served and a time is unknown", () =>
  belowFloor(async ({ follower }) => {
    expect((await send(follower.url, "GET /v1/history?key=a")).status).toBe(200);
    expect((await send(follower.url, "GET /v1/kv?prefix=a&at=1s")).answer.error.code).toBe("TIME_UNKNOWN");
  }));

test("below the floor, etcd's MemberAdd fails without adding a member", () =>
  belowFloor(async ({ leader, follower }) => {
    const body = { peerURLs: ["http://n6:1"] };
    const { status } = await send(`http://n${follower.id}:3`, "POST /v3/cluster/member/add", { body });
    expect([status, leader.node.servers.length]).toEqual([503, 5]);
  }));
