/** Calls over HTTP use the nodes that the client has discovered. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { ServerResponse } from "../../src/net/http/response.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

for (const fault of ["kill", "pause", "isolate"]) {
  test(`every call continues on the other nodes after ${fault} of the only configured node`, () =>
    inVirtualTime(async ({ cluster, leader, follower, other }) => {
      using client = connect({ endpoints: [leader.endpoint], timeoutMs: 20_000 });
      await client.put("app/password", "1");
      const plan = await client.apply("conf/", { a: "1" }, { dryRun: true });
      await cluster[fault](leader.id);
      await cluster.agreedLeader([follower.id, other.id]);

      expect((await client.range({}, { search: "pass" })).items.length).toBe(1);
      expect((await client.get("app/password", { at: "now" }))?.text).toBe("1");
      expect((await client.history({ prefix: "app/" })).revisions.length).toBe(1);
      expect((await client.history("app/password", { times: true })).versions.length).toBe(1);
      expect((await client.apply("conf/", { a: "1" }, { ifRevision: plan.revision })).ok).toBe(true);
      expect((await client.admin.addRole({ name: "reader" })).name).toBe("reader");
      expect((await client.admin.roles()).roles.map(({ name }) => name)).toContain("reader");
      expect((await client.oncePer("job", 60_000, () => 1)).ran).toBe(true);
    }));
}

for (const [name, call] of Object.entries({
  admin: (client) => client.admin.roles(),
  search: (client) => client.range({}, { search: "a" }),
})) {
  test(`a client that has only used ${name} knows the other nodes`, () =>
    inVirtualTime(async ({ cluster, follower }) => {
      using client = connect({ endpoints: [follower.endpoint], timeoutMs: 20_000 });
      const first = await call(client);
      cluster.kill(follower.id);
      expect(await call(client)).toEqual(first);
    }));
}

test("an address that the cluster has listed is not used once it belongs to another cluster", () =>
  inVirtualTime(async ({ cluster, leader, follower, other }) => {
    using client = connect({ endpoints: [leader.endpoint], timeoutMs: 3000 });
    await client.put("a", "1");
    for (const { id } of [leader, other]) await cluster.setHandlers(id, null);
    const methods = [];
    const handlers = cluster.handlersOf(follower.id);
    await cluster.setHandlers(follower.id, {
      ...handlers,
      async fetch(request, upgrade) {
        methods.push(request.method);
        const { body, status, headers } = await handlers.fetch(request, upgrade);
        return new ServerResponse(body, { status, headers: { ...headers, "x-proa-cluster": "0".repeat(32) } });
      },
    });
    expect((await rejection(client.admin.removeRole("reader"))).applied).toBe("no");
    const { attempts } = await rejection(client.range({}, { search: "a" }));
    expect(attempts).toContainEqual(expect.objectContaining({ endpoint: follower.endpoint, cause: "other_cluster" }));
    expect(new Set(methods)).toEqual(new Set(["GET"]));
  }));
