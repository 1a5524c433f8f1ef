/** A removed node can be stopped at once, whichever spaces it hosted. */
import { expect, test } from "bun:test";
import { type ServiceCluster, withCluster } from "./service_cluster.ts";
import { otherSpace } from "../../src/sim/whole/checks/ledger.ts";
import { errorOfCall } from "../../src/sim/whole/clients/session.ts";
import { linksBetween } from "../../src/sim/world/links.ts";
import { inVirtualTime } from "../sim/virtual_cluster.ts";
import { send } from "./users.ts";

/** Repeats a request while the response says that it may pass. */
async function must(url: string, call: string, body: unknown): Promise<void> {
  for (;;) {
    const response = await send(url, call, { body, headers: { "x-proa-timeout-ms": "15000" } });
    if (!response.headers.has("retry-after")) return expect(response).toMatchObject({ status: 200 });
  }
}

async function leaderFirst(cluster: ServiceCluster): Promise<readonly number[]> {
  const { id } = await cluster.leader();
  return [id, ...cluster.nodes.map((node) => node.id).filter((other) => other !== id)];
}

for (const size of [2, 4]) {
  test(
    `spaces keep their quorum when the leader of ${size} nodes is removed with no spare voter`,
    () =>
      withCluster(size, async (cluster) => {
        const [leader = 0, follower = 0, down] = await leaderFirst(cluster);
        const { url, node } = cluster.at(follower);
        await must(url, "POST /v1/spaces", { name: "a" });
        await must(url, "PUT /v1/spaces/a/kv/k", "1");
        if (down !== undefined) cluster.isolate(down);
        await must(url, "POST /v1/members", { remove: leader });
        cluster.isolate(leader);
        await must(url, "PUT /v1/spaces/a/kv/k", "2");
        expect(node.status(0).members.retired).toEqual([leader]);
      }),
    30_000,
  );
}

test("a node with the only replica of a space cannot be removed, even if the leader does not host it", () =>
  inVirtualTime(async ({ cluster, leader, newSession }) => {
    const [from, absent, to] = cluster.hosts.filter((host) => host !== leader);
    const session = newSession({ timeoutMs: 3000 });
    const { admin } = session.library;
    const remove = { method: "POST", path: "/v1/members", body: JSON.stringify({ remove: from.id }) } as const;
    const { library } = newSession({ space: otherSpace });
    await admin.createSpace({ name: otherSpace, voters: [from.id] });
    await library.put("k", "1");
    cluster.network.cuts.add(linksBetween([absent.id], cluster.ids));
    expect(await admin.changeSpace(otherSpace, { voters: [absent.id] })).toMatchObject({ moving: true });
    const { code, message } = await session.http(leader, remove).then(() => ({ code: "", message: "" }), errorOfCall);
    expect(code).toBe("MEMBERSHIP_REFUSED");
    expect(message).toContain(`the space ${otherSpace}`);
    const move = JSON.stringify({ voters: [to.id] });
    await session.http(leader, { method: "PATCH", path: `/v1/spaces/${otherSpace}`, body: move });
    await session.http(leader, remove);
    cluster.kill(from);
    expect(await library.get("k")).not.toBe(null);
  }, 4));
