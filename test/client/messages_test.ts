/** The messages of revisions through the library and HTTP: on any node and in any space. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { basic, enableUsers, errorIn, send } from "../service/users.ts";

async function messagesOf(client, prefix = "") {
  const { revisions } = await client.history({ prefix });
  return revisions.toReversed().map(({ message }) => message);
}

test("every write of keys records its message, which the history and a watch show, in any space", () =>
  inVirtualTime(async ({ client: root, cluster, leader }) => {
    await root.admin.createSpace({ name: "team" });
    using client = connect({ endpoints: cluster.nodes.map(({ endpoint }) => endpoint), space: "team" });
    const watch = client.watch({ prefix: "" });
    await Promise.all([client.put("a", "1", { message: "put", ttlMs: 600_000 }), client.put("b", "1")]);
    await client.update("b", (text) => `${text}1`, { message: "update" });
    await client.prefix("view/").json().put("k", 1, { message: "view" });
    await client.txn({ then: [{ put: "c", value: "1" }, { delete: "b" }] }, { message: "txn" });
    await client.delete("c", { message: "delete", requestId: "1-once" });
    await client.delete("c", { message: "delete", requestId: "1-once" });
    await client.deleteRange({ prefix: "view/" }, { message: "range" });
    const expected = ["put", undefined, "update", "view", "txn", "delete", "range"];
    cluster.kill(leader.id);
    expect(await messagesOf(client)).toEqual(expected);
    for (const message of expected) expect((await watch.next()).value.events[0].message).toBe(message);
    await watch.return();
    const { versions } = await client.history("b", { times: true });
    expect(versions.map(({ message }) => message)).toEqual(["txn", "update", undefined]);
  }));

test("each route that writes keys takes a message, and only a reader of the key sees it", () =>
  withSingleNode({ hasFastPasswords: true }, async (node) => {
    await enableUsers(node);
    const call = (user, request, body, headers) =>
      send(node.url, request, { body, headers: { ...basic(user), ...headers } });
    const text = 'é "<b>\n+&';
    await call("writer", `PUT /v1/kv/app/a?message=${encodeURIComponent(text)}`, "1");
    await call("writer", "PUT /v1/kv?key=app/a&message=one+of+two", "2", { "if-match": '"1", "2"' });
    await call("writer", "DELETE /v1/kv/app/a?message=delete");
    await call("root", "PUT /v1/kv/other?message=hidden", "1");
    await call("writer", "POST /v1/txn?message=txn", { then: [{ op: "put", key: "app/b", value: "1" }] });
    await call("writer", "DELETE /v1/kv?key=app/b&message=key");
    await call("writer", "PUT /v1/kv/app/c", "1");
    await call("writer", "DELETE /v1/kv?prefix=app/&message=range");
    const { revisions } = (await call("reader", "GET /v1/history?prefix=app/")).answer;
    const expected = ["range", undefined, "key", "txn", "delete", "one of two", text];
    expect(revisions.map(({ message }) => message)).toEqual(expected);
    const { versions } = (await call("reader", "GET /v1/history?key=app/a")).answer;
    expect(versions.map(({ author, message }) => [author, message]).at(-1)).toEqual(["writer", text]);
    for (const query of ["key=other", "prefix="])
      expect((await call("reader", `GET /v1/history?${query}`)).status).toBe(403);
    const refusals = { "": 400, "%ff": 400, "100%": 400, ["x".repeat(513)]: 413 };
    for (const [message, status] of Object.entries(refusals)) {
      const refused = await call("writer", `PUT /v1/kv/app/a?message=${message}`, "3");
      expect([refused.status, errorIn(refused.answer).message]).toEqual([status, expect.stringContaining("message")]);
    }
  }));

test("a call rejects a message that it cannot record", () =>
  withSingleNode(async ({ client }) => {
    expect((await rejection(client.delete("k", { message: "é".repeat(257) }))).code).toBe("TOO_LARGE");
    const calls = [
      () => client.put("k", "1", { message: { id: 7 } }),
      () => client.incr("k", 1, { message: "counted" }),
      () => client.oncePer("job", 86_400_000, () => undefined, { message: "ran", wait: false }),
    ];
    for (const call of calls) expect((await rejection(call())).message).toContain("message");
    expect(await messagesOf(client)).toEqual([]);
  }));
