/** Raising the feature level, which enables log entries that older builds cannot read. */
import { report } from "../cli/reports.ts";
import { describe, expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { written } from "../../src/lib/byte_writer.ts";
import { ServerResponse } from "../../src/net/http/response.ts";
import { supportedLevel, featureLevels, writeRules } from "../../src/wire/mod.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { errorOf } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { send } from "./users.ts";
import { rpcRequest } from "./rpc_calls.ts";

const post = (url: string, level: number): Promise<Response> =>
  fetch(`${url}/v1/level`, { method: "POST", body: JSON.stringify({ level }) });

describe("the cluster feature level", () => {
  test("is raised on all nodes through a follower once every member supports it", () =>
    inVirtualTime({ level: 0 }, async ({ cluster, follower }) => {
      expect(follower.node.status(0).level).toEqual({ known: supportedLevel, agreed: 0 });
      const answer = await post(follower.url, supportedLevel);
      expect([answer.status, await answer.json()]).toEqual([200, { agreed: supportedLevel }]);
      await until(() => cluster.nodes.every(({ node }) => node.status(0).level.agreed === supportedLevel));
      await until(() => new Set(cluster.nodes.map(({ node }) => node.view(0).appliedIndex)).size === 1); // the leader adds entries
      expect(new Set(cluster.nodes.map(({ node }) => node.status(0).state_hash)).size).toBe(1);
      expect((await errorOf(await post(follower.url, supportedLevel + 1)))["code"]).toBe("INVALID_REQUEST");
    }));

  test("is reported by each request that raises it on a follower, even if that request then fails", () =>
    inVirtualTime({ level: 0 }, async ({ follower }) => {
      const reported = [];
      for (const [method, path, body] of [
        ["POST", "spaces", { name: "team" }],
        ["POST", "spaces", { name: "other" }],
        ["PATCH", "settings", { history_age: "1h" }],
        ["POST", "spaces/team/erase", {}],
      ]) {
        const { ok, headers } = await fetch(`${follower.url}/v1/${path}`, { method, body: JSON.stringify(body) });
        reported.push([ok, headers.get("x-proa-level-raised")]);
      }
      expect(reported).toEqual([
        [true, "2"],
        [true, null],
        [true, "6"],
        [true, "8"],
      ]);
    }).then(() =>
      inVirtualTime({ level: 0 }, async ({ follower }) => {
        const { status, headers } = await fetch(`${follower.url}/v1/users/missing`, { method: "DELETE" });
        expect([status, headers.get("x-proa-level-raised")]).toEqual([404, "1"]);
      }),
    ));

  test("does not make a node that is behind reject a forwarded change of users as invalid", () =>
    inVirtualTime({ level: 0 }, async ({ cluster, world, leader, other }) => {
      await cluster.isolate(other.id);
      expect((await post(leader.url, featureLevels.users)).status).toBe(200);
      const body = written(writeRules, [{ kind: "addRole", name: "late" }]);
      const request = rpcRequest("write", body);
      const submit = (hops: number) =>
        new Promise((resolve) =>
          other.service.context.pipeline.submit({ ...request, hops }, (outcome) =>
            resolve(outcome.kind === "done" ? "done" : outcome.error.code),
          ),
        );
      expect(await submit(0)).toBe("INVALID_REQUEST");
      const forwarded = submit(1);
      await world.sleep(100);
      cluster.heal();
      expect(await forwarded).toBe("done");
    }));

  test("is raised even if a member takes more than a second to respond", () =>
    inVirtualTime({ level: 0 }, async ({ cluster, world, leader, follower }) => {
      const own = cluster.handlersOf(follower.id);
      await cluster.setHandlers(follower.id, {
        ...own,
        fetch: (...args) => world.sleep(1100).then(() => own.fetch(...args)),
      });
      const headers = { "X-Proa-Timeout-Ms": "15000" };
      const { status, answer } = await send(leader.url, "POST /v1/level", { body: { level: 1 }, headers });
      expect([status, answer]).toEqual([200, { agreed: 1 }]);
    }));

  test("is raised although the leader loses leadership before the commit", async () => {
    for (const via of ["leader", "follower"] as const)
      await inVirtualTime({ level: 0 }, async ({ cluster, world, ...nodes }) => {
        await cluster.isolate(nodes.leader.id);
        const request = { body: { level: 1 }, headers: { "X-Proa-Timeout-Ms": "30000" } };
        const raising = send(nodes[via].url, "POST /v1/level", request);
        await world.sleep(10_000);
        cluster.heal();
        expect(await raising).toMatchObject({ status: 200, answer: { agreed: 1 } });
      });
  });

  test("has an unknown outcome if no leader commits it in time", () =>
    inVirtualTime({ level: 0 }, async ({ cluster, leader }) => {
      await cluster.isolate(leader.id);
      const request = { body: { level: 1 }, headers: { "X-Proa-Timeout-Ms": "30000" } };
      const { answer } = await send(leader.url, "POST /v1/level", request);
      expect(answer).toMatchObject({ error: { code: "OUTCOME_UNKNOWN", applied: "unknown" } });
    }));

  test("is not raised while a member runs an older build or does not respond", () =>
    inVirtualTime({ level: 0 }, async ({ cluster, leader, follower, other: { id } }) => {
      const status = JSON.stringify(report({ id, role: "follower", term: 1, leader: leader.id }));
      const own = cluster.handlersOf(id);
      const headers = { "x-proa-node": String(id) };
      await cluster.setHandlers(id, { ...own, fetch: () => Promise.resolve(new ServerResponse(status, { headers })) });
      const refused = await errorOf(await post(leader.url, 1));
      expect(refused).toMatchObject({ code: "UPGRADE_NEEDED", applied: "no" });
      expect(refused["message"]).toBe(
        `Cannot continue: node ${id} (0.1.0) runs an older build, which could not read the log from then on`,
      );
      const compare = [{ prefix: "k", exists: false }];
      const txn = JSON.stringify({ compare, then: [{ op: "put", key: "k", value: "1" }] });
      const run = (url: string): Promise<Response> => fetch(`${url}/v1/txn`, { method: "POST", body: txn });
      for (const url of [leader.url, follower.url]) expect(await errorOf(await run(url))).toEqual(refused);
      await cluster.setHandlers(id, null);
      const silent = await post(leader.url, 1);
      expect([silent.status, silent.headers.get("retry-after")]).toEqual([409, "1"]);
      expect(leader.node.status(0).level.agreed).toBe(0);
      await cluster.setHandlers(id, own);
      expect((await post(leader.url, 1)).status).toBe(200);
      using client = connect({ endpoints: [follower.endpoint] });
      const { succeeded } = await client.txn({
        if: [{ every: { prefix: "k" }, exists: false }],
        then: [{ put: "k", value: "1" }],
      });
      expect([succeeded, leader.node.status(0).level.agreed]).toEqual([true, featureLevels.ranges]);
    }));
});
