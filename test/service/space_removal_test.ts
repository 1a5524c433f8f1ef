/** The removal of a space names the nodes that may keep serving it. */
import { expect, test } from "bun:test";
import { linksBetween } from "../../src/sim/world/links.ts";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";
import { send } from "./users.ts";

/** Creates the space z, and returns the ids of all nodes, beginning with the leader of `default`. */
async function createSpace({ cluster, leader, client, newSession }: Scene, places: readonly number[]) {
  const ids = [leader.id, ...cluster.ids.filter((id) => id !== leader.id)];
  await client.admin.createSpace({ name: "z", voters: places.map((at) => ids[at]) });
  await newSession({ space: "z" }).library.put("k", "old");
  return ids;
}

/** Separates `side` from the other nodes, on the client ports too unless `cuts` is "Raft". */
function partition({ cluster, world }: Scene, side: readonly number[], cuts = "all"): void {
  const rest = cluster.ids.filter((id) => !side.includes(id));
  const links = linksBetween(side, rest);
  cluster.cut(links);
  if (cuts === "all") world.sockets.blocked.add(links);
}

for (const cuts of ["all", "Raft"]) {
  test.each([
    { voters: [4], cutOff: [4], named: [4] },
    { voters: [1, 3, 4], cutOff: [3, 4], named: [3, 4] },
    { voters: [1, 2, 4], cutOff: [3, 4], named: [] },
    { voters: [1, 4], cutOff: [4], named: [] },
  ])(`a removal names the voters that still accept writes, with ${cuts} links cut: %j`, ({ voters, cutOff, named }) =>
    inVirtualTime({ nodes: 5 }, async (scene) => {
      const { cluster, leader } = scene;
      const ids = await createSpace(scene, voters);
      const idsAt = (places: readonly number[]) => places.map((at) => ids[at]);
      partition(scene, idsAt(cutOff), cuts);
      const { answer } = await send(leader.url, "DELETE /v1/spaces/z");
      expect(answer).toEqual({ removed: "z", ...(named.length > 0 && { unconfirmed: idsAt(named) }) });
      const headers = { "x-proa-timeout-ms": "10000" };
      const { status } = await send(cluster.at(ids[4]).url, "PUT /v1/spaces/z/kv/k", { body: "lost", headers });
      expect(status === 200).toBe(named.length > 0);
    }),
  );
}

test("a removal names the current voter of a space that has not finished its move", () =>
  inVirtualTime(async (scene) => {
    const { leader, follower, other, client } = scene;
    await createSpace(scene, [1]);
    await client.admin.changeSpace("z", { voters: [other.id] });
    partition(scene, [other.id]);
    const move = await send(leader.url, "PATCH /v1/spaces/z", { body: { voters: [follower.id] } });
    expect(move.status).toBe(504);
    expect((await send(leader.url, "DELETE /v1/spaces/z")).answer.unconfirmed).toEqual([other.id]);
  }));

test("a removal waits for the only voter, and succeeds within a short timeout if that voter is frozen", () =>
  inVirtualTime(async (scene) => {
    const { cluster, leader, follower } = scene;
    await createSpace(scene, [1]);
    expect((await send(leader.url, "DELETE /v1/spaces/z")).answer).toEqual({ removed: "z" });
    expect(follower.node.hostedGroups).toEqual([0]);
    await createSpace(scene, [1]);
    cluster.pause(follower.id);
    const { answer } = await send(leader.url, "DELETE /v1/spaces/z", { headers: { "x-proa-timeout-ms": "200" } });
    expect(answer).toEqual({ removed: "z", unconfirmed: [follower.id] });
  }));

test("space rm warns of a voter that is cut off, and that voter logs when it drops the space", () =>
  withEmbedded({ allowsFaults: true }, async (cluster) => {
    await cluster.makeLeader(1);
    const rm = (line: string) => cluster.proa(`space rm ${line}`, { endpoints: cluster.endpoint(1) });
    for (const [name, voter] of Object.entries({ y: 2, z: 3 })) {
      await cluster.client().admin.createSpace({ name, voters: [voter] });
      await cluster.client(name).put("k", "v");
    }
    await cluster.isolate(3);
    await until("node 3 knows no leader", async () => (await cluster.status(3))?.leader === null);
    expect((await rm("y")).stderr).toStartWith("proa: error:");
    const unconfirmed = await rm("z");
    expect(unconfirmed.status).toBe(2);
    expect(unconfirmed.stderr).toMatch(/^proa: warning: node 3 .* writes .* lost.*\nproa: error: .* without --yes/);
    const { status, stdout, stderr } = await rm("z --yes --json");
    expect([status, JSON.parse(stdout)]).toEqual([0, { removed: "z", unconfirmed: [3] }]);
    expect(JSON.parse(stderr).warning).toMatch(/^node 3 .* writes .* lost/);
    await cluster.heal();
    await until("node 3 drops the space", () =>
      cluster.log(3).includes("removed space dropped space=z id=2 revision=2"),
    );
  }));
