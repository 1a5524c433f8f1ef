/** A removed node can be stopped at once, whichever spaces it hosted. */
import { expect, test } from "bun:test";
import { otherSpace } from "../../src/sim/whole/checks/ledger.ts";
import { linksBetween } from "../../src/sim/world/links.ts";
import { send } from "./users.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { asProaError } from "../../src/lib/errors.ts";

async function must(url: string, call: string, body: unknown): Promise<void> {
  expect(await send(url, call, { body, headers: { "x-proa-timeout-ms": "15000" } })).toMatchObject({ status: 200 });
}

for (const size of [2, 4]) {
  test(`spaces keep their quorum when the leader of ${size} nodes is removed with no spare voter`, () =>
    inVirtualTime({ nodes: size }, async ({ cluster, leader, follower, other }) => {
      const { url, node } = follower;
      await must(url, "POST /v1/spaces", { name: "a" });
      await must(url, "PUT /v1/spaces/a/kv/k", "1");
      if (size > 2) await cluster.isolate(other.id);
      await must(url, "POST /v1/members", { remove: leader.id });
      await cluster.isolate(leader.id);
      await must(url, "PUT /v1/spaces/a/kv/k", "2");
      expect(node.status(0).members.retired).toEqual([leader.id]);
    }));
}

test("a node with the only replica of a space cannot be removed, even if the leader does not host it", () =>
  inVirtualTime({ nodes: 4 }, async ({ world, leader, newSession }) => {
    const [from, absent, to] = world.hosts.filter((host) => host !== leader);
    const session = newSession({ timeoutMs: 3000 });
    const { admin } = session.library;
    const remove = { method: "POST", path: "/v1/members", body: JSON.stringify({ remove: from.id }) } as const;
    const { library } = newSession({ space: otherSpace });
    await admin.createSpace({ name: otherSpace, voters: [from.id] });
    await library.put("k", "1");
    world.network.cuts.add(linksBetween([absent.id], world.ids));
    expect(await admin.changeSpace(otherSpace, { voters: [absent.id], wait: false })).toMatchObject({ moving: true });
    const { code, message } = await session.http(leader, remove).then(() => ({ code: "", message: "" }), asProaError);
    expect(code).toBe("MEMBERSHIP_REFUSED");
    expect(message).toContain(`the space ${otherSpace}`);
    const move = JSON.stringify({ voters: [to.id] });
    await session.http(leader, { method: "PATCH", path: `/v1/spaces/${otherSpace}`, body: move });
    await session.http(leader, remove);
    world.kill(from);
    expect(await library.get("k")).not.toBe(null);
  }));

test("a change of a space keeps the settings that it omits, and accepts only members as voters", () =>
  inVirtualTime({ nodes: 1 }, async ({ leader: { url, node } }) => {
    await must(url, "POST /v1/spaces", { name: "a", voters: [1], quota_bytes: 5000 });
    for (const change of [{ quota_bytes: 7000 }, { voters: [1, 1] }]) {
      await must(url, "PATCH /v1/spaces/a", change);
      expect(node.spaces.named("a")).toMatchObject({ voters: [1], quotaBytes: 7000 });
    }
    for (const voters of [[], [2], [1, 2]]) {
      expect((await send(url, "PATCH /v1/spaces/a", { body: { voters } })).status).toBe(400);
      expect((await send(url, "POST /v1/spaces", { body: { name: "b", voters } })).status).toBe(400);
    }
  }));
