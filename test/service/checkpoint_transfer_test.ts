/** A checkpoint is stored without its values, and sent with them. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

const values = { cacheBytes: 0, limits: { segmentBytes: 4000, payloadBytesMin: 500, valueBytesMin: 100 } };

test("V4 a leader that started from a checkpoint sends the whole snapshot to a lagging follower", () =>
  inVirtualTime({ values }, async ({ cluster, world, client, leader, follower, other }) => {
    cluster.kill(other.id);
    for (const key of ["a", "b"]) await client.put(key, key.repeat(1000));
    await world.sleep(500);
    for (const { node } of [leader, follower]) node.compactLog(0);
    await world.sleep(500);
    for (const { id } of [leader, follower]) cluster.kill(id);
    for (const id of cluster.ids) cluster.start(id);
    const { node } = await cluster.agreedLeader();
    await cluster.caughtUp();
    expect(other.node.status(0).snapshot_index).toBe(node.status(0).snapshot_index);
    expect(await (await cluster.fetch(other.id, "/v1/kv/b?consistency=stale")).text()).toBe("b".repeat(1000));
  }));
