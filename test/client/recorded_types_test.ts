/** The types that an apply records, and that a revert restores. */
import { expect, test } from "bun:test";
import { applyKeys } from "../../src/client/apply/apply.ts";
import { differences } from "../../src/client/keys/differences.ts";
import { revert, revertAtomically, revertInBatches } from "../../src/client/keys/revert.ts";
import { revertStoreOf } from "../../src/client/keys/revert_store.ts";
import { withRecords } from "../../src/client/keys/txn.ts";
import { readTypes } from "../../src/client/keys/types.ts";
import { type Client, connect } from "../../src/connect.ts";
import { written } from "../../src/lib/bytes/byte_writer.ts";
import { keyTypeOf } from "../../src/lib/documents/value_types.ts";
import { systemClock } from "../../src/runtime/system_clock.ts";
import { keyBytes, writeDeployment } from "../../src/wire/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { enableUsers, passwords } from "../service/users.ts";

const app = { start: keyBytes("app/"), end: keyBytes("app0") };
const unchanged = { added: [], changed: [], deleted: [] };

/** The records under app/, with the positions of the slashes in names. */
async function typesOf(client: Client): Promise<Record<string, string>> {
  const { types } = await readTypes(client, app, { revision: await client.revision() });
  return Object.fromEntries([...types].map(([key, { type, slashes }]) => [key.slice(4), [type, ...slashes].join(" ")]));
}

async function stateOf(client: Client): Promise<object> {
  const items = await Array.fromAsync(client.scan({ prefix: "app/" }));
  return { texts: items.map(({ keyText, text }) => `${keyText}=${text}`), types: await typesOf(client) };
}

async function revisionsOf(client: Client): Promise<Record<string, number>> {
  const items = await Array.fromAsync(client.scan({ prefix: "app/" }));
  return Object.fromEntries(items.map(({ keyText, modRevision }) => [keyText.slice(4), modRevision]));
}

/** Restarts the nodes with this build. The level stays. */
async function upgrade({ cluster, world }: Scene): Promise<void> {
  for (const node of cluster.nodes) {
    cluster.kill(node.id);
    world.stateOf(node).build = "current";
    cluster.start(node.id);
  }
  await cluster.agreedLeader();
}

test("an apply records the type of each value, its nulls, and the slashes of its names", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const scalars = { s: "4", n: -0.5, t: true, f: false, big: 1n, raw: Uint8Array.of(255), at: new Date(0) };
    await client.apply("app/", { ...scalars, list: [], none: new Map(), "a/b": { no: null, "c/": new Date(0) } });
    expect(await typesOf(client)).toEqual({
      ...{ s: "string", n: "number", t: "boolean", f: "boolean", big: "bigint", raw: "bytes" },
      ...{ list: "list", none: "mapping", "a/b/no": "null 1", "a/b/c/": "text 0 2" },
    });
    await client.apply("app/", { ...scalars, "x/y": null, x: { y: 1 } });
    expect(Object.keys(await typesOf(client))).toEqual(["big", "f", "n", "raw", "s", "t", "x/y"]);
  }));

test("a follower forgets the type of a deleted key after an erasure", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const anything = { "~standard": { validate: (value) => ({ value }) } };
    await client.apply("app/", { port: 1, workers: 4 });
    await client.delete("app/workers");
    // This deployment accepts the delete, and leaves the record.
    const records = written(writeDeployment, { prefix: keyBytes("app/"), restores: 0, undoneTo: 0 });
    await client.txn({ then: [{ put: "app/port", value: "1" }], [withRecords]: records });
    await client.admin.compact();
    const documents = client.prefix("app/").object(anything).follow();
    expect((await documents.next()).value).toEqual({ port: 1 });
    await client.admin.erase();
    await client.put("app/workers", "16");
    expect((await documents.next()).value).toEqual({ port: 1, workers: "16" });
    await documents.return();
  }));

test("the apply of a view records no types, so its codec alone decides what a key may hold", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const view = client.prefix("app/").json();
    await view.apply({ "db/port": 5432, name: "x" });
    expect(await typesOf(client)).toEqual({});
    await view.put("db/port", "none");
  }));

test("a changed type and an added or removed null are changes, and their undo restores the document", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const first = { a: 1, db: { host: "h", user: null } };
    await client.apply("app/", first);
    const before = await stateOf(client);
    for (const [values, changes] of [
      [{ ...first, a: "1" }, { changed: ["a"] }],
      [{ a: 1, "db/host": "h", db: { user: null } }, { changed: ["db/host"] }],
      [{ ...first, b: null }, { added: ["b"] }],
      [{ a: 1, db: { host: "h" } }, { deleted: ["db/user"] }],
      [{ ...first, a: null }, { deleted: ["a"] }],
      [
        { a: true, db: { host: [], user: "u" } },
        { added: ["db/user"], changed: ["a", "db/host"] },
      ],
    ])
      for (const atomic of [true, false]) {
        const revision = await client.revision();
        expect(await client.apply("app/", values, { dryRun: true })).toMatchObject({ ...unchanged, ...changes });
        const applied = await client.apply("app/", values);
        expect(applied).toMatchObject({ ...unchanged, ...changes, revision: revision + 1 });
        expect(await client.apply("app/", values)).toMatchObject({ ...unchanged, revision: revision + 1 });
        const listed = await Array.fromAsync(differences(client, app, { from: revision, until: revision + 1 }));
        expect(listed).toHaveLength(Object.values(changes).flat().length);
        for (let repeats = 0; repeats < 2; repeats++)
          expect(await applied.undo({ atomic, asDeployment: true })).toEqual({ skipped: [] });
        expect([await stateOf(client), await client.revision()]).toEqual([before, revision + 2]);
      }
  }));

test("a change of a null writes a key of its folder, so an apply of that folder notices it", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const values = { a: 1, cache: { size: 1 }, db: { host: "h", port: 1 } };
    const { revision } = await client.apply("app/", values);
    await client.apply("app/", { ...values, a: 2, db: { ...values.db, user: null } });
    const next = revision + 1;
    expect(await revisionsOf(client)).toEqual({
      a: next,
      "cache/size": revision,
      "db/host": next,
      "db/port": revision,
    });
    expect(await client.apply("app/db/", values.db, { ifRevision: revision })).toMatchObject({ ok: false });
  }));

test("an apply records the type of an added key although an erasure follows its plan", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { a: 1 });
    await client.delete("app/a");
    await client.admin.compact();
    const store = {
      range: client.range.bind(client),
      history: client.history.bind(client),
      async run(operation, options) {
        if (operation.kind === "write") await client.admin.erase();
        return client.run(operation, options);
      },
    };
    const puts = [{ key: keyBytes("app/a"), value: keyBytes("2"), type: keyTypeOf("number"), ifRevision: null }];
    const request = { prefix: app.start, puts, ifRevision: null, dryRun: false, requestId: null, failOnHotfix: false };
    await applyKeys({ store, clock: systemClock }, request, {});
    expect(await typesOf(client)).toEqual({ a: "number" });
  }));

test("an apply starts again if another apply changes only a null after the plan was read", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { a: 1, b: 1 });
    let writes = 0;
    const store = {
      range: client.range.bind(client),
      history: client.history.bind(client),
      async run(operation, options) {
        if (operation.kind === "write" && writes++ === 0) await client.apply("app/", { a: 1, b: 1, c: null });
        return client.run(operation, options);
      },
    };
    const type = keyTypeOf("number");
    const puts = ["a1", "b2"].map(([name, text]) => ({
      key: keyBytes(`app/${name}`),
      value: keyBytes(text),
      type,
      ifRevision: null,
    }));
    const request = { prefix: app.start, puts, ifRevision: null, dryRun: false, requestId: null };
    await applyKeys({ store, clock: systemClock }, request, {});
    expect(await typesOf(client)).toEqual({ a: "number", b: "number" });
  }));

test("below level 10 an apply records nothing, and its first repeat at that level records all without drift", () =>
  inVirtualTime({ level: 9 }, async (scene) => {
    const { client } = scene;
    const values = { a: 1, b: "x", c: null };
    const { revision } = await client.apply("app/", values);
    expect(await client.apply("app/", values)).toMatchObject({ ...unchanged, revision });
    const changed = await client.apply("app/", { ...values, a: 2 });
    await changed.undo({ asDeployment: true });
    expect(await stateOf(client)).toEqual({ texts: ["app/a=1", "app/b=x"], types: {} });
    await upgrade(scene);
    await client.admin.raiseLevel();
    expect(await client.apply("app/", values, { dryRun: true })).toMatchObject(unchanged);
    for (let repeats = 0; repeats < 2; repeats++)
      expect(await client.apply("app/", values)).toMatchObject({ ...unchanged, revision: revision + 3 });
    expect(await typesOf(client)).toEqual({ a: "number", b: "string", c: "null" });
    expect(await revisionsOf(client)).toEqual({ a: revision + 3, b: revision });
  }));

test("an apply rejects if the types of the stored keys do not fit, unless the cluster records none", () =>
  inVirtualTime({ nodes: 1, level: 9 }, async (scene) => {
    const { client } = scene;
    const names = Array.from({ length: 1200 }, (_, at) => `${at}`.padEnd(8000, "k"));
    await Promise.all(names.map((name) => client.put(`app/${name}`, "1")));
    const values = Object.fromEntries(names.map((name) => [name, 1]));
    const { revision } = await client.apply("app/", { ...values, a: 1 });
    await upgrade(scene);
    await client.admin.raiseLevel();
    for (const dryRun of [true, false])
      expect((await rejection(client.apply("app/", { ...values, a: 2 }, { dryRun }))).code).toBe("TOO_LARGE");
    expect(await client.revision()).toBe(revision);
  }));

test("an apply rejects a sparse array by its length", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const lists = Array.from({ length: 1000 }, () => Object.assign([], { length: 1e6 }));
    for (const list of [Object.assign([], { length: 1e8 }), lists])
      expect((await rejection(client.apply("app/", { list }))).message).toContain("expands to more than");
  }));

test("a node that has not applied the new level yet does not make an apply drop its types", () =>
  inVirtualTime({ level: 9 }, async (scene) => {
    const { client, cluster, world } = scene;
    await upgrade(scene);
    const leader = await cluster.agreedLeader();
    const follower = cluster.nodes.find((node) => node !== leader);
    await client.admin.createSpace({ name: "team" });
    using team = connect({ endpoints: [follower.endpoint], space: "team", timeoutMs: 20_000 });
    await team.put("warm", "up");
    world.stateOf(follower).laggingGroup = 0;
    using admin = connect({ endpoints: [leader.endpoint] });
    await admin.admin.raiseLevel();
    const applied = team.apply("app/", { a: 1 });
    await world.sleep(100);
    expect(follower.node.view(0).level).toBe(9);
    world.stateOf(follower).laggingGroup = undefined;
    await applied;
    expect(await typesOf(team)).toEqual({ a: "number" });
  }));

test("the undo of the first typed apply removes its first records, and ignores later writes of their keys", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.prefix("app/").apply({ a: "1", b: "1", c: "1" });
    const applied = await client.apply("app/", { a: 2, b: 1, c: 1, d: null });
    expect(applied).toMatchObject({ ...unchanged, changed: ["a"] });
    await client.put("app/c", "3");
    expect(await applied.undo()).toEqual({ skipped: [] });
    expect(await stateOf(client)).toEqual({ texts: ["app/a=1", "app/b=1", "app/c=3"], types: {} });
  }));

test("a revert in batches restores a deleted prefix whose nulls fill a batch of their own", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const nulls = Array.from({ length: 300 }, (_, at) => [`n${at}`, null]);
    const { revision } = await client.apply("app/", new Map([["z", 1], ...nulls]));
    const before = await stateOf(client);
    await client.deleteRange({ prefix: "app/" });
    const changes = differences(client, app, { from: revision, until: revision + 1 }, { leases: true });
    const results = await Array.fromAsync(revertInBatches(revertStoreOf(client), changes));
    expect(results.filter(({ outcome }) => outcome === "restored")).toHaveLength(301);
    expect(await stateOf(client)).toEqual(before);
  }));

test("an undo does not write a key with a lease whose record the apply has cleared", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", { a: 1, held: 1 });
    await client.delete("app/held");
    const { revision } = await client.put("app/held", "2", { ttlMs: 60_000 });
    await (await client.apply("app/", { a: 2 })).undo();
    expect((await client.get("app/a")).text).toBe("1");
    expect((await revisionsOf(client)).held).toBe(revision);
  }));

test("an undo does not take back a later change of the type", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", { a: "1" });
    const applied = await client.apply("app/", { a: 1 });
    await client.apply("app/", { a: 1n });
    expect((await rejection(applied.undo())).code).toBe("PRECONDITION_FAILED");
    expect(await applied.undo({ atomic: false })).toEqual({ skipped: ["a"] });
    expect(await typesOf(client)).toEqual({ a: "bigint" });
  }));

test.each([1, 2 * 1024 * 1024])("a revert restores an old value of %d bytes that lacks the type of its key", (bytes) =>
  withSingleNode(async ({ client }) => {
    const old = "x".repeat(bytes);
    for (const isAtomic of [true, false]) {
      await client.deleteRange({ prefix: "app/" });
      const { revision: from } = await client.put("app/a", old, { large: true });
      await client.put("app/a", "1");
      await client.apply("app/", { a: 1 });
      const changes = differences(client, app, { from, until: from + 1 }, { leases: true });
      const store = revertStoreOf(client);
      await (isAtomic ? revertAtomically(store, changes) : Array.fromAsync(revert(store, changes)));
      expect([(await client.get("app/a"))?.text === old, await typesOf(client)]).toEqual([true, { a: "number" }]);
    }
  }),
);

test(
  "first records for more keys than fit into a revision are written by the next apply",
  () =>
    withSingleNode(async ({ client }) => {
      const names = Array.from({ length: 31_000 }, (_, at) => `k${at}`);
      for (let count = 10_000; count < 41_000; count += 10_000)
        await client.prefix("app/").apply(new Map(names.slice(0, count).map((name) => [name, "1"])));
      const put = { value: keyBytes("1"), type: keyTypeOf("number"), ifRevision: null };
      const puts = names.toSorted().map((name) => ({ key: keyBytes(`app/${name}`), ...put }));
      const request = { prefix: app.start, puts, ifRevision: null, dryRun: false, requestId: null };
      for (const count of [30_000, 31_000]) {
        const { kind, unrecordedCount = 0 } = await applyKeys({ store: client, clock: systemClock }, request, {});
        expect([kind, unrecordedCount]).toEqual(["done", 31_000 - count]);
        expect(Object.keys(await typesOf(client))).toHaveLength(count);
      }
    }),
  60_000,
);

test(
  "the largest change of values also fits with their first records, and so does its undo",
  () =>
    withSingleNode(async ({ client }) => {
      const names = Array.from({ length: 10_000 }, (_, at) => `${at}`.padStart(30, "k"));
      const valuesOf = (text: string) => new Map(names.map((name) => [name, text.repeat(678)]));
      await client.prefix("app/").apply(valuesOf("a"));
      const applied = await client.apply("app/", valuesOf("b"));
      expect(Object.keys(await typesOf(client))).toHaveLength(10_000);
      expect(await applied.undo()).toEqual({ skipped: [] });
      expect(await typesOf(client)).toEqual({});
    }),
  60_000,
);

test("a user who may write only a part of the prefix applies a change of that part", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    await client.prefix("app/").apply({ a: "1", "db/port": "1" });
    await enableUsers(leader);
    const as = (user: string, password: string) =>
      connect({ endpoints: [leader.endpoint], credentials: { user, password } });
    using root = as("root", passwords.root);
    await root.admin.addRole({ name: "db", rights: [{ prefix: "app/db/", access: "readwrite" }] });
    await root.admin.addUser({ name: "db", password: "db", roles: ["db", "reading"] });
    using db = as("db", "db");
    expect(await db.apply("app/", { a: 1, db: { port: 2 } })).toMatchObject({ changed: ["db/port"] });
    expect(await typesOf(db)).toEqual({ "db/port": "number" });
    using writer = as("writer", passwords.writer);
    await (await writer.apply("app/", { a: "1", db: { port: 2 }, b: null })).undo();
    expect(await typesOf(writer)).toEqual({ "db/port": "number" });
  }));

test("an apply of the empty prefix records its types beside the keys of locks", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await using _lock = await client.lock("job");
    const values = { app: { a: 1, b: null }, z: true };
    const { revision } = await client.apply("", values, { allowAnyPrefix: true });
    expect(await client.apply("", values, { allowAnyPrefix: true })).toMatchObject({ ...unchanged, revision });
    expect(await typesOf(client)).toEqual({ a: "number", b: "null" });
  }));

test("the first apply over keys that have its values is a deployment", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { revision } = await client.prefix("app/").apply({ "db/a": "1" });
    const puts = [{ key: keyBytes("app/db/a"), value: keyBytes("1"), ifRevision: null }];
    const request = { prefix: keyBytes("app/db/"), puts, ifRevision: null, dryRun: false, requestId: null };
    const ports = { store: client, clock: systemClock };
    expect(await applyKeys(ports, { ...request, noDeployment: true }, {})).toMatchObject({ revision });
    const view = client.prefix("app/db/");
    expect(await view.apply({ a: "1" })).toMatchObject({ ...unchanged, revision: revision + 1, deployment: 1 });
    expect(await view.apply({ a: "1" })).toMatchObject({ ...unchanged, revision: revision + 1 });
  }));
