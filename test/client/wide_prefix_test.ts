/** The library and the HTTP API reject a prefix that covers more keys than it seems to, and accept the same keys as a range. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";

const problems = { web: "the prefix web does not end with a separator", "": "the prefix is empty" };

test("a delete of the library needs allowAnyPrefix for the empty prefix, and for a prefix without a separator", () =>
  withSingleNode(async ({ endpoint }) => {
    using client = connect({ endpoints: [endpoint] });
    for (const [prefix, problem] of Object.entries(problems))
      for (const remove of [
        (options) => client.deleteRange({ prefix }, options),
        (options) => client.txn({ then: [{ deleteRange: { prefix: Buffer.from(prefix) } }] }, options),
      ]) {
        await client.put("webhooks/a", "1");
        expect((await rejection(remove({}))).message).toContain(problem);
        expect(await client.get("webhooks/a")).not.toBeNull();
        await remove({ allowAnyPrefix: true });
        expect(await client.get("webhooks/a")).toBeNull();
      }
  }));

test("a delete over HTTP rejects such a prefix, and names the range that it accepts", () =>
  withSingleNode(async ({ endpoint, url }) => {
    using client = connect({ endpoints: [endpoint] });
    const post = (path, body) => fetch(`${url}/v1/${path}`, { method: "POST", body: JSON.stringify(body) });
    for (const [prefix, problem] of Object.entries(problems))
      for (const remove of [
        (keys) => fetch(`${url}/v1/kv?${new URLSearchParams(keys)}`, { method: "DELETE" }),
        (keys) => post("txn", { then: [{ op: "del", ...keys }] }),
        (keys) => post("batch", { ops: [{ op: "del", ...keys }] }),
      ]) {
        await client.put("webhooks/a", "1");
        const { error } = await (await remove({ prefix })).json();
        expect(error.message).toContain(problem);
        expect(await client.get("webhooks/a")).not.toBeNull();
        await remove(JSON.parse(/\{.*\}/.exec(error.hint)[0]));
        expect(await client.get("webhooks/a")).toBeNull();
      }
  }));

test("a grant rejects such a prefix, but the prefix revokes a permission that was granted as a range", () =>
  withSingleNode(async ({ endpoint }) => {
    using client = connect({ endpoints: [endpoint] });
    const { admin } = client;
    const access = "read";
    await admin.addRole({
      name: "app",
      rights: [
        { access, start: "web", end: "wec" },
        { access, start: "" },
      ],
    });
    for (const [prefix, problem] of Object.entries(problems)) {
      expect((await rejection(admin.addRole({ name: "r", rights: [{ access, prefix }] }))).message).toContain(problem);
      const grant = [{ access, prefix_b64: btoa(prefix) }];
      expect((await rejection(admin.changeRole("app", { grant }))).message).toContain(problem);
      await admin.changeRole("app", { revoke: [{ prefix }] });
    }
    expect((await admin.roles()).roles.slice(1)).toEqual([{ name: "app", rights: [] }]);
  }));

test("the permissions of a role that was read can be granted and revoked", () =>
  withSingleNode(async ({ endpoint }) => {
    using client = connect({ endpoints: [endpoint] });
    const { admin } = client;
    const access = "read";
    const ranges = [{ start: "" }, { prefix: "app/" }, { start: "web", end: "wec" }, { start: "a", end: "c" }];
    const { rights } = await admin.addRole({ name: "a", rights: ranges.map((range) => ({ access, ...range })) });
    expect(rights.flatMap((right) => right.prefix ?? []).toSorted()).toEqual(["", "app/", "web"]);
    expect((await admin.addRole({ name: "b", rights })).rights).toEqual(rights);
    const revoke = rights.map(({ access: _, ...range }) => range);
    expect((await admin.changeRole("b", { revoke })).rights).toEqual([]);
    for (const range of [{ start: "web" }, { start: "a", end: "b" }, { end: "wec" }]) {
      const grant = [{ access, prefix: "web", ...range }];
      expect((await rejection(admin.changeRole("b", { grant }))).message).toContain("exactly one key, prefix or range");
    }
  }));
