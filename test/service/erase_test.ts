/** An erasure that meets an obstacle: a full disk, an open backup, or a missing permission. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { enableUsers } from "./users.ts";

for (const [lacking, freeBytes] of Object.entries({ "a snapshot": 100_000, "the copies of values": 3e6 })) {
  test(`an erasure without room for ${lacking} fails soon, and succeeds with room`, () =>
    inVirtualTime({ nodes: 1 }, async ({ world, leader, client }) => {
      for (const key of ["secret", "public"]) await client.put(key, "v".repeat(50_000));
      await client.delete("secret");
      await client.admin.compact();
      const machine = Object.assign(world.stateOf(leader), { isDiskFull: true, freeBytes });
      await world.sleep(2000);
      const { nodes } = await client.admin.erase({ timeoutMs: 6000 });
      const reason = "the disk has no room for the copies in space default";
      expect(nodes).toEqual([{ id: 1, state: "failed", reason, disk_full: true }]);
      machine.isDiskFull = false;
      expect((await client.admin.erase()).nodes).toEqual([{ id: 1, state: "done" }]);
    }));
}

test("an erasure fails while a backup holds the old state, and succeeds afterwards", () =>
  inVirtualTime({ nodes: 1 }, async ({ leader, client }) => {
    await client.put("secret", "v");
    const image = leader.node.storeOf(0).image();
    await client.delete("secret");
    await client.admin.compact();
    const { nodes } = await client.admin.erase({ timeoutMs: 600_000 });
    expect(nodes).toMatchObject([{ state: "failed", reason: expect.stringContaining("still holds the old state") }]);
    image.close();
    expect((await client.admin.erase()).nodes).toEqual([{ id: 1, state: "done" }]);
  }));

test("a compaction that a reader of some keys requests is denied for the role root", () =>
  inVirtualTime({ nodes: 1 }, async ({ leader }) => {
    await enableUsers(leader);
    using reader = connect({ endpoints: [leader.endpoint], credentials: { user: "reader", password: "rrr" } });
    const [current, explicit] = [await rejection(reader.admin.compact()), await rejection(reader.admin.compact(1))];
    expect([current.code, current.message, current.hint]).toEqual(["FORBIDDEN", explicit.message, explicit.hint]);
  }));
