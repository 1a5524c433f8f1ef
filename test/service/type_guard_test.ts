/** A put by hand must have the type that an apply has recorded, over every protocol except etcd's. */
import { expect, test } from "bun:test";
import { asDeployment } from "../../src/client/annotations.ts";
import { applyKeys } from "../../src/client/apply/apply.ts";
import { type Client, connect } from "../../src/connect.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { keyBytes } from "../../src/wire/mod.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { basic, enableUsers, passwords, send } from "./users.ts";

const values = { workers: 4, tls: true, hosts: ["a"], extra: {}, id: 1n, name: "x", raw: Uint8Array.of(1), no: null };
const refusal = { code: "INVALID_REQUEST", reason: "wrong_type", applied: "no" };

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "ok",
    (error) => error.reason ?? error.code,
  );
}

async function textOf(client: Client, key: string): Promise<string | undefined> {
  return (await client.get(key))?.text;
}

test("a put is refused unless its value has the recorded type, and the error does not quote the value", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", values);
    for (const [name, type, good, bad] of [
      ["workers", "number", "16\n", "s3cret"],
      ["tls", "boolean", "false", "1"],
      ["hosts", "list", "[]", "{}"],
      ["extra", "mapping", '{"a":1}', "[]"],
      ["id", "bigint", "12345678901234567890", "1.5"],
    ]) {
      const error = await rejection(client.put(`app/${name}`, bad));
      expect(error).toMatchObject({ ...refusal, hint: expect.stringContaining("to change the type, apply") });
      expect(error.message).toStartWith(`Cannot put app/${name}: an apply has recorded the type ${type},`);
      expect(JSON.stringify(error)).not.toContain("s3cret");
      await client.put(`app/${name}`, good);
    }
    for (const key of ["app/name", "app/raw", "app/no", "app/other"]) await client.put(key, "many");
  }));

test("a value cannot have keys below it, and a mapping cannot have a value, until the other key is deleted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("all/app/", { db: { host: "a" }, workers: 4, none: null, routes: { "/a": 1, "/a/b": 2 } });
    const put = (name, value = "8", options = {}) => outcomeOf(client.put(`all/app/${name}`, value, options));
    expect((await rejection(client.put("all/app/db", "b"))).message).toContain("with keys such as all/app/db/host");
    expect((await rejection(client.put("all/app/workers/a/b", "8"))).message).toContain("all/app/workers is a value");
    for (const name of ["none/a", "routes//a", "routes//a/b", "routes//a/c"]) expect(await put(name)).toBe("ok");
    expect([await put("none"), await put("workers/", "")]).toEqual(["wrong_type", "ok"]);
    expect(await put("workers/alive", "yes", { ttlMs: 1000 })).toBe("ok");
    // These keys are in no deployed document, and do not block its keys.
    for (const key of ["all", "all/app", "all/app/db/host"]) await client.put(key, "x");
    await client.txn({ then: [{ put: "all/app/db", value: "b" }, { delete: "all/app/db/host" }] });
    expect(await put("db/host")).toBe("wrong_type");
    const calls = [client.delete("all/app/workers"), client.put("all/app/workers/max", "8")];
    expect(await Promise.all(calls.map(outcomeOf))).toEqual(["ok", "ok"]);
    expect(await put("workers")).toBe("wrong_type");
  }));

test.each([
  ["app/db", "app/db/host"],
  ["app/db/host", "app/db"],
])("a proposed put of %s refuses one of %s", (first, second) =>
  inVirtualTime({ writeMs: 20 }, async ({ client, leader, world }) => {
    await client.apply("app/", { db: { host: "a" }, b: 1 });
    await client.delete("app/db/host");
    using other = connect({ endpoints: [leader.endpoint] });
    await other.revision();
    const lastIndex = (): number => leader.node.inspect(0).log.lastIndex;
    const [before, put] = [lastIndex(), client.put(first, "x")];
    while (lastIndex() === before) await world.sleep(0.5);
    expect(await outcomeOf(other.put(second, "y"))).toBe("wrong_type");
    await put;
  }),
);

test("a key above an applied prefix takes a value", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", values);
    expect(await outcomeOf(client.put("app", "x"))).toBe("ok");
  }));

test("a recorded key takes no lease while it exists without one", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", values);
    const error = await rejection(client.put("app/name", "y", { ttlMs: 1000 }));
    expect(error).toMatchObject({ ...refusal, message: expect.stringContaining("a lease would remove it") });
    await client.delete("app/name");
    for (const key of ["app/name", "app/name", "app/no", "app/other"]) await client.put(key, "y", { ttlMs: 9000 });
  }));

test("an untyped key of a deployed prefix takes no lease, from the proposal of its apply on", () =>
  inVirtualTime({ writeMs: 20 }, async ({ client, leader, world }) => {
    using other = connect({ endpoints: [leader.endpoint] });
    await other.put("outside", "x");
    const lease = (key: string) => outcomeOf(other.put(key, "debug", { ttlMs: 9000 }));
    const lastIndex = (): number => leader.node.inspect(0).log.lastIndex;
    const [before, applied] = [lastIndex(), client.prefix("app/").apply({ LEVEL: "info" })];
    while (lastIndex() === before) await world.sleep(0.5);
    expect(await lease("app/LEVEL")).toBe("wrong_type");
    await applied;
    await client.put("app/LEVEL", "hotfix");
    expect(await lease("app/LEVEL")).toBe("wrong_type");
    for (const key of ["app/alive", "app/alive", "outside"]) expect(await lease(key)).toBe("ok");
  }));

test("a type outlasts the delete of its key, but neither the delete of the prefix nor an apply of another type", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", { a: 1, b: 1 });
    await client.delete("app/a");
    expect(await outcomeOf(client.put("app/a", "many"))).toBe("wrong_type");
    await client.apply("app/", { a: "auto", b: 1 }, { failOnHotfix: false });
    await client.put("app/a", "many");
    const calls = [client.deleteRange({ prefix: "app/" }), client.put("app/b", "many")];
    expect(await Promise.all(calls.map(outcomeOf))).toEqual(["ok", "ok"]);
  }));

test("only the put of a wrong type fails among the writes of a frame or a batch, and a transaction fails as a whole", () =>
  inVirtualTime(async ({ client, follower }) => {
    await client.apply("app/", values);
    const texts = ["1", "many", "2", "3", "few", "4"];
    const expected = texts.map((text) => (text.length > 1 ? "wrong_type" : "ok"));
    expect(await Promise.all(texts.map((text) => outcomeOf(client.put("app/workers", text))))).toEqual(expected);
    const ops = texts.map((value) => ({ op: "put", key: "app/workers", value }));
    const { answer } = await send(follower.url, "POST /v1/batch", { body: { ops } });
    expect(answer.results.map(({ error }) => error?.reason ?? "ok")).toEqual(expected);
    expect(await textOf(client, "app/workers")).toBe("4");
    const puts = await Promise.all(texts.map((body) => send(follower.url, "PUT /v1/kv/app/workers", { body })));
    expect(puts.map(({ answer }) => answer.error?.reason ?? "ok")).toEqual(expected);
    expect(puts[1].status).toBe(400);
    const steps = [
      { put: "other", value: "1" },
      { put: "app/tls", value: "1" },
    ];
    for (const txn of [{ then: steps }, { else: steps }])
      expect(await rejection(client.txn(txn))).toMatchObject(refusal);
    expect(await client.get("other")).toBeNull();
  }));

test("etcd's port refuses nothing, on the leader or through a follower", () =>
  inVirtualTime(async ({ client, leader, follower }) => {
    await client.apply("app/", values);
    for (const { id } of [leader, follower]) {
      const put = { key: btoa("app/workers"), value: btoa(`put ${id}`) };
      expect((await send(`http://n${id}:3`, "POST /v3/kv/put", { body: put })).status).toBe(200);
      const success = [{ request_put: { ...put, value: btoa(`txn ${id}`) } }];
      expect((await send(`http://n${id}:3`, "POST /v3/kv/txn", { body: { success } })).status).toBe(200);
      expect(await textOf(client, "app/workers")).toBe(`txn ${id}`);
    }
    // A forwarded large put is no write of etcd.
    const large = await send(follower.url, "PUT /v1/kv/app/workers?large=true", { body: "many" });
    expect(large.answer.error).toMatchObject(refusal);
  }));

test("the retry of an applied put gets its result although the key has another type now", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    const requestId = `${leader.node.view(0).appliedIndex}-put`;
    const first = await client.put("app/workers", "many", { requestId });
    await client.apply("app/", values, { failOnHotfix: false });
    expect(await client.put("app/workers", "many", { requestId })).toEqual(first);
    expect(await outcomeOf(client.put("app/workers", "many", { requestId: `${requestId}.2` }))).toBe("wrong_type");
  }));

test.each([
  [{ workers: "auto" }, { workers: 4 }, "wrong_type"],
  [{ workers: 4 }, { workers: "auto" }, "ok"],
])("a put behind a proposed apply from %j to %j gets the verdict of the new type", (first, second, outcome) =>
  inVirtualTime({ writeMs: 20 }, async ({ client, leader, world }) => {
    await client.apply("app/", first);
    using other = connect({ endpoints: [leader.endpoint] });
    await other.revision();
    const lastIndex = (): number => leader.node.inspect(0).log.lastIndex;
    const [before, applied] = [lastIndex(), client.apply("app/", second)];
    while (lastIndex() === before) await world.sleep(0.5);
    expect(await outcomeOf(other.put("app/workers", "many"))).toBe(outcome);
    await applied;
  }),
);

test("a new leader checks a put against an apply that it has not applied yet", () =>
  inVirtualTime({ delayMs: 20 }, async ({ cluster, client, leader, follower, other, world }) => {
    cluster.requireResponses(leader);
    const lastIndex = (): number => Math.min(...[follower, other].map(({ node }) => node.inspect(0).log.stableIndex));
    const before = leader.node.inspect(0).log.lastIndex;
    void client.apply("app/", { workers: 4 }).catch(() => undefined);
    while (lastIndex() <= before) await world.sleep(0.5);
    cluster.kill(leader.id);
    expect(follower.node.view(0).revision).toBe(1);
    const puts = [follower, other].map(({ url }) => send(url, "PUT /v1/kv/app/workers", { body: "many" }));
    for (const { answer } of await Promise.all(puts)) expect(answer.error).toMatchObject(refusal);
  }));

test("a deposed leader does not refuse a put for a type that its successor has changed", () =>
  inVirtualTime(async ({ cluster, world, client, leader, follower, other }) => {
    await client.apply("app/", { workers: 4 });
    cluster.pause(leader.id);
    await cluster.agreedLeader([follower.id, other.id]);
    using majority = connect({ endpoints: [follower.endpoint] });
    await majority.apply("app/", { workers: "auto" });
    await cluster.isolate(leader.id);
    const put = send(leader.url, "PUT /v1/kv/app/workers", { body: "many" });
    await world.sleep(10);
    cluster.resume(leader.id);
    await world.sleep(50);
    cluster.heal();
    expect((await put).status).toBe(200);
  }));

test("a user who may write a key but not read it does not learn its type", () =>
  inVirtualTime(async ({ client, leader, follower, other }) => {
    await client.apply("app/", values);
    await enableUsers(leader, follower, other);
    using root = connect({ endpoints: [leader.endpoint], credentials: { user: "root", password: passwords.root } });
    await root.admin.addRole({ name: "blind", rights: [{ prefix: "app/", access: "write" }] });
    await root.admin.addUser({ name: "blind", password: "b", roles: ["blind"] });
    const messageFor = async (headers) =>
      (await send(follower.url, "PUT /v1/kv/app/workers", { body: "many", headers })).answer.error.message;
    expect(await messageFor(basic("writer"))).toContain("number");
    expect(await messageFor(basic("blind", "b"))).toBe(
      "Cannot put app/workers: the value does not have the type that an apply has recorded",
    );
    expect(await messageFor(basic("reader"))).not.toContain("type");
  }));

/** What an apply or an undo of 0.7.0 sends. */
function deployWithoutRecords(client: Client, step, options = {}) {
  return client.txn({ then: [step] }, { ...options, [asDeployment]: true });
}

test("a deployment without records is refused once a newer client has deployed the prefix, except as a retry", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    const requestId = `${leader.node.view(0).appliedIndex}-old`;
    const first = () => deployWithoutRecords(client, { put: "app/name", value: "old" }, { requestId });
    const { revision } = await first();
    await client.apply("app/", { name: "x", workers: 4 });
    for (const step of [{ put: "app/workers", value: "2.10" }, { put: "app/new", value: "1" }, { delete: "app/name" }])
      expect(await rejection(deployWithoutRecords(client, step))).toMatchObject({
        ...refusal,
        hint: expect.stringContaining("upgrade this command or library"),
      });
    expect((await first()).revision).toBe(revision);
    await deployWithoutRecords(client, { put: "web/name", value: "old" });
  }));

test("a proposed first deployment refuses a deployment without records", () =>
  inVirtualTime({ writeMs: 20 }, async ({ client, leader, world }) => {
    using other = connect({ endpoints: [leader.endpoint] });
    await other.revision();
    const lastIndex = (): number => leader.node.inspect(0).log.lastIndex;
    const [before, applied] = [lastIndex(), client.apply("app/", { name: "x" })];
    while (lastIndex() === before) await world.sleep(0.5);
    expect(await outcomeOf(deployWithoutRecords(other, { put: "app/name", value: "old" }))).toBe("wrong_type");
    await applied;
  }));

test("an apply and an undo that change no type and record no deployment are accepted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", { name: "x" });
    const applied = await client.apply("app/", { name: "x", more: "y" });
    await applied.undo({ atomic: false, asDeployment: true });
    expect(await textOf(client, "app/more")).toBeUndefined();
    const put = { key: keyBytes("app/name"), value: keyBytes("z"), ifRevision: null };
    const request = { prefix: keyBytes("app/"), puts: [put], ifRevision: null, dryRun: false, requestId: null };
    await applyKeys({ store: client, clock: systemPlatform.clock }, { ...request, noDeployment: true }, {});
    expect(await textOf(client, "app/name")).toBe("z");
  }));
