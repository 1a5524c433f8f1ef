/** A running cluster skips to an epoch while clients watch and read. */
import { expect, test } from "bun:test";
import { nextEpoch } from "../../src/raft/mod.ts";
import { floorLevel } from "../../src/wire/mod.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { openEventStream } from "./event_stream.ts";
import { send } from "./users.ts";

/** Returns the revision at which the epoch begins. */
async function beginEpoch({ world, cluster, leader, follower }: Scene): Promise<number> {
  leader.reportTerm(0, follower, nextEpoch({ wallTimeMs: world.wallTime(), above: 0 }));
  await until("every node has skipped", () => cluster.nodes.every(({ node }) => node.view(0).revision > 1e15));
  return leader.node.view(0).revision;
}

test("an open watch continues across a gap", () =>
  inVirtualTime(async (scene) => {
    const { client, follower } = scene;
    const { revision } = await client.put("k", "old");
    const { blocks } = await openEventStream(`${follower.url}/v1/watch?key=k`);
    const library = client.watch({ key: "k" }, { from: revision + 1 }).next();
    const epoch = await beginEpoch(scene);
    await client.put("k", "new");
    expect((await library).value.revision).toBe(epoch + 1);
    await until(() => /"value"|error/.test(blocks.join()));
    expect(blocks.at(-1)).toContain(`id: ${epoch + 1}`);
  }));

test("reads by time and the history span a gap", () =>
  inVirtualTime(async (scene) => {
    const { client, world } = scene;
    const times = [];
    for (const value of ["old", "new"]) {
      if (value === "new") await beginEpoch(scene);
      await client.put("k", value);
      await world.sleep(3000);
      times.push(new Date(world.wallTime()));
      await world.sleep(3000);
    }
    for (const [at, value] of ["old", "new"].entries())
      expect((await client.get("k", { at: times[at] })).text).toBe(value);
    expect((await client.history({ prefix: "" })).revisions).toHaveLength(2);
  }));

test("a time before the first write of a space with an epoch is its empty state", () =>
  inVirtualTime(async ({ client, newSession, world }) => {
    await client.admin.createSpace({ name: "old" });
    await client.admin.removeSpace("old");
    await client.admin.createSpace({ name: "new" });
    const { library } = newSession({ space: "new" });
    expect((await library.put("k", "v")).revision).toBeGreaterThan(1e15);
    expect(await library.get("k", { at: new Date(world.wallTime() - 3_600_000) })).toBeNull();
  }));

test("below the level of epochs, a cluster that has skipped revisions creates no space", () =>
  inVirtualTime({ nodes: 1, level: floorLevel }, async (scene) => {
    scene.leader.node.storeOf(0).bumpRevision(1e9); // as a restore by 0.7.0 does
    expect((await rejection(scene.client.admin.createSpace({ name: "new" }))).code).toBe("UPGRADE_NEEDED");
  }));

test("a compaction to a skipped revision lets no watcher continue from it", () =>
  inVirtualTime(async (scene) => {
    const { client, leader } = scene;
    const lost = (await client.put("k", "old")).revision + 5;
    const epoch = await beginEpoch(scene);
    expect((await send(leader.url, "POST /v1/compact", { body: { revision: lost } })).status).toBe(200);
    await client.put("k", "new");
    expect(await rejection(client.get("k", { revision: lost }))).toMatchObject({ code: "COMPACTED", revision: epoch });
    expect(await rejection(client.watch({}, { from: lost + 1 }).next())).toMatchObject({ code: "COMPACTED" });
  }));
