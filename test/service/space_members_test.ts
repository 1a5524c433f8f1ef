/** A removed node can be stopped at once, whichever spaces it hosted. */
import { expect, test } from "bun:test";
import { type ServiceCluster, withCluster } from "./service_cluster.ts";
import { errorIn, send } from "./users.ts";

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

test(
  "a node with the only replica of a space cannot be removed, even if the leader does not host it",
  () =>
    withCluster(4, async (cluster) => {
      const [leader = 0, from = 0, absent = 0, to = 0] = await leaderFirst(cluster);
      const { url } = cluster.at(leader);
      await must(url, "POST /v1/spaces", { name: "solo", voters: [from] });
      await must(url, "PUT /v1/spaces/solo/kv/k", "1");
      cluster.isolate(absent);
      const headers = { "x-proa-timeout-ms": "1500" };
      const moved = await send(url, "PATCH /v1/spaces/solo", { body: { voters: [absent] }, headers });
      expect(moved.answer).toMatchObject({ moving: true });
      const { answer } = await send(url, "POST /v1/members", { body: { remove: from }, headers });
      expect(errorIn(answer).code).toBe("MEMBERSHIP_REFUSED");
      expect(errorIn(answer).message).toContain("the space solo");
      await must(url, "PATCH /v1/spaces/solo", { voters: [to] });
      await must(url, "POST /v1/members", { remove: from });
      cluster.isolate(from);
      expect((await fetch(`${url}/v1/spaces/solo/kv/k`)).status).toBe(200);
    }),
  30_000,
);
