/** Raising the feature level, which enables log entries that older builds cannot read. */
import { report } from "../cli/reports.ts";
import { describe, expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { ServerResponse } from "../../src/net/http/response.ts";
import { supportedLevel, featureLevels } from "../../src/wire/mod.ts";
import { withSlowProxy } from "../helpers/slow_proxy.ts";
import { errorOf, serve, until, withCluster } from "./service_cluster.ts";

const post = (url: string, level: number): Promise<Response> =>
  fetch(`${url}/v1/level`, { method: "POST", body: JSON.stringify({ level }) });

describe("the cluster feature level", () => {
  test("is raised on all nodes through a follower once every member supports it", async () => {
    await withCluster(3, async (cluster) => {
      const follower = await cluster.follower();
      expect(follower.node.status(0).level).toEqual({ known: supportedLevel, agreed: 0 });
      const answer = await post(follower.url, supportedLevel);
      expect([answer.status, await answer.json()]).toEqual([200, { agreed: supportedLevel }]);
      await until(() => cluster.nodes.every(({ node }) => node.status(0).level.agreed === supportedLevel));
      expect(new Set(cluster.nodes.map(({ node }) => node.status(0).state_hash)).size).toBe(1);
      expect((await errorOf(await post(follower.url, supportedLevel + 1)))["code"]).toBe("INVALID_REQUEST");
    });
  });

  test("is raised even if a member takes more than a second to respond", async () => {
    await withCluster(3, async (cluster) => {
      const { url } = await cluster.leader();
      const distant = await cluster.follower();
      await withSlowProxy(distant.service.port, 1100, async (endpoint) => {
        cluster.redirect(distant.id, endpoint);
        const headers = { "X-Proa-Timeout-Ms": "15000" };
        const raise = (): Promise<Response> =>
          fetch(`${url}/v1/level`, { method: "POST", body: '{"level":1}', headers });
        let answer = await raise();
        // A member that has not responded to a new leader yet counts as inactive, and gets only a second.
        for (let retries = 3; retries > 0 && answer.headers.has("retry-after"); retries--) answer = await raise();
        expect([answer.status, await answer.json()]).toEqual([200, { agreed: 1 }]);
      });
    });
  });

  test("is not raised while a member runs an older build or does not respond", async () => {
    await withCluster(3, async (cluster) => {
      const leader = await cluster.leader();
      const { id } = await cluster.follower();
      const status = JSON.stringify(report({ id, role: "follower", term: 1, leader: leader.id }));
      const old = serve({
        hostname: "127.0.0.1",
        port: 0,
        fetch: () =>
          Promise.resolve(new ServerResponse(status, { status: 200, headers: { "x-proa-node": String(id) } })),
        webSocket: { messageBytesMax: 1, open: () => ({ message: () => undefined, close: () => undefined }) },
      });
      await old.bound;
      const undo = cluster.redirect(id, `127.0.0.1:${old.port}`);
      const refused = await errorOf(await post(leader.url, 1));
      expect(refused).toMatchObject({ code: "UPGRADE_NEEDED", applied: "no" });
      expect(refused["message"]).toBe(
        `Cannot continue: node ${id} (0.1.0) runs an older build, which could not read the log from then on`,
      );
      const follower = cluster.nodes.find((node) => node !== leader && node.id !== id);
      const compare = [{ prefix: "k", exists: false }];
      const txn = JSON.stringify({ compare, then: [{ op: "put", key: "k", value: "1" }] });
      const run = (url: string): Promise<Response> => fetch(`${url}/v1/txn`, { method: "POST", body: txn });
      for (const url of [leader.url, follower?.url ?? ""]) expect(await errorOf(await run(url))).toEqual(refused);
      await old.stop();
      const silent = await post(leader.url, 1);
      expect([silent.status, silent.headers.get("retry-after")]).toEqual([409, "1"]);
      expect(leader.node.status(0).level.agreed).toBe(0);
      undo();
      expect((await post(leader.url, 1)).status).toBe(200);
      using client = connect({ endpoints: [follower?.url.replace("http://", "") ?? ""] });
      const { succeeded } = await client.txn({
        if: [{ every: { prefix: "k" }, exists: false }],
        then: [{ put: "k", value: "1" }],
      });
      expect([succeeded, leader.node.status(0).level.agreed]).toEqual([true, featureLevels.ranges]);
    });
  });
});
