/** An apply keeps the writes outside of deployments, and reports those that it is told to take back. */
import { expect, test } from "bun:test";
import { withLastWrite } from "../../src/client/last_write.ts";
import { connect } from "../../src/connect.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";
import { enableUsers, passwords } from "../service/users.ts";

const guarded = { failOnHotfix: true };
const overwriting = { failOnHotfix: false };
const namesOf = (writes) => writes.map(({ kind, key }) => `${kind} ${key}`);

test("a read-only user's plan names each hotfix that it would take back, with author, time and message", () =>
  withSingleNode({ hasFastPasswords: true }, async (node) => {
    await enableUsers(node);
    const as = (user) => connect({ endpoints: [node.endpoint], credentials: { user, password: passwords[user] } });
    using ci = as("writer");
    using root = as("root");
    using reader = as("reader");
    const values = { pool: 10, log: "info", old: 1, removed: 1, kept: 1 };
    expect((await ci.apply("app/", values)).hotfixes).toEqual([]);
    const { revision } = await root.put("app/pool", "50", { message: "INC-7" });
    await root.delete("app/removed");
    await ci.put("app/extra", "1"); // the deploying user can make a hotfix too
    await root.put("app/service", "up", { ttlMs: 60_000 });
    await root.delete("app/service");
    const next = { ...values, log: "warn", old: null, service: "new", added: 1 };
    const { hotfixes } = await reader.apply("app/", next, { ...overwriting, dryRun: true });
    expect(namesOf(hotfixes)).toEqual(["put extra", "put pool", "delete removed"]);
    const pool = { key: "pool", kind: "put", revision, author: "root", message: "INC-7", timeMs: expect.any(Number) };
    expect(hotfixes[1]).toEqual(pool);
    const before = await ci.revision();
    expect((await rejection(reader.apply("app/", next))).code).toBe("FORBIDDEN");
    for (const dryRun of [true, false])
      expect(await ci.apply("app/", next, { ...guarded, dryRun })).toEqual({
        ok: false,
        revision: before,
        conflicts: hotfixes,
      });
    expect(await ci.apply("app/", next, overwriting)).toMatchObject({ revision: before + 1, hotfixes });
    expect(await ci.apply("app/", values, guarded)).toMatchObject({ ok: true, hotfixes: [] });
  }));

test("an apply without a condition rejects instead of taking back a hotfix, and so does its dry run", () =>
  withSingleNode(async ({ client }) => {
    const view = client.prefix("app/");
    for (const hotfix of [() => view.put("pool", "50"), () => view.delete("pool"), () => view.put("extra", "1")]) {
      await client.apply("app/", { pool: 10, log: "info" }, overwriting);
      const { revision } = await hotfix();
      const values = { pool: "10", log: "warn" };
      for (const dryRun of [true, false])
        for (const call of [() => client.apply("app/", values, { dryRun }), () => view.apply(values, { dryRun })])
          expect(await rejection(call())).toMatchObject({ name: "NotAppliedError", reason: "hotfix", revision });
      expect((await view.apply(values, { ...guarded, ifRevision: revision })).ok).toBe(false);
      expect(await view.apply(values, { ifRevision: revision })).toMatchObject({ ok: true, revision: revision + 1 });
    }
  }));

test("a hotfix that was undone blocks nothing, while the history has the deployment before it", () =>
  withSingleNode(async ({ client }) => {
    const view = client.prefix("app/");
    await view.apply({ changed: "1", deleted: "1", dropped: "1" });
    await view.apply({ changed: "1", deleted: "1" });
    for (const value of ["2", "3", "1"]) await view.put("changed", value);
    await view.delete("deleted");
    for (const name of ["deleted", "dropped", "added"]) await view.put(name, "1");
    for (const name of ["dropped", "added"]) await view.delete(name);
    const next = { changed: "9", deleted: "9", dropped: "9", added: "9" };
    expect(await view.apply(next, { dryRun: true })).toMatchObject({ ok: true, hotfixes: [] });
    await client.admin.compact();
    await client.admin.erase();
    const { conflicts } = await view.apply(next, guarded);
    expect(namesOf(conflicts)).toEqual(["put changed", "put deleted", "delete dropped"]);
  }));

test("a delete stops being a hotfix after a deployment without the key, also for the undo of the next deployment", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { host: 1, cache: 1 });
    await client.delete("app/cache");
    await client.put("app/host", "2"); // a newer write that is no deployment
    await client.apply("other/", { host: 1 });
    expect((await rejection(client.apply("app/", { host: 2, cache: 2 }))).reason).toBe("hotfix");
    await client.apply("app/", { host: 2 });
    const applied = await client.apply("app/", { host: 3, cache: 2 });
    expect(applied).toMatchObject({ added: ["cache"], hotfixes: [] });
    await applied.undo({ asDeployment: true });
    expect((await client.apply("app/", { host: 4, cache: 3 })).hotfixes).toEqual([]);
  }));

test("a delete remains a hotfix after the deployment of a narrower prefix", () =>
  withSingleNode(async ({ client }) => {
    for (const [at, folder] of ["db/", "db.", "DB_", "ü→"].entries()) {
      const prefix = `app${at}/`;
      const input = { flag: 1, [`${folder}host`]: 1 };
      await client.apply(prefix, input);
      await client.delete(`${prefix}flag`);
      await client.apply(prefix + folder, { host: 2, port: 2 }, { failOnHotfix: false });
      expect((await rejection(client.apply(prefix, { flag: 1 }))).reason, folder).toBe("hotfix");
      await client.apply(prefix, { "other/a": 1 });
      expect((await client.apply(prefix, { flag: 1 })).added, folder).toEqual(["flag"]);
    }
  }));

test("a delete between a deployment and its undo remains a hotfix", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { host: 1, cache: 1 });
    const applied = await client.apply("app/", { host: 2, cache: 1 });
    await client.delete("app/cache");
    await applied.undo({ asDeployment: true });
    expect(namesOf((await client.apply("app/", { host: 1, cache: 1 }, guarded)).conflicts)).toEqual(["delete cache"]);
  }));

test("a key that is put back to the value of an older deployment is a hotfix", () =>
  withSingleNode(async ({ client }) => {
    for (const pool of [1, 2]) await client.apply("app/", { pool });
    await client.put("app/pool", "1");
    expect((await rejection(client.apply("app/", { pool: 2 }))).reason).toBe("hotfix");
  }));

test("the first apply adopts the existing keys that have its values, also when it overwrites others", () =>
  withSingleNode(async ({ client }) => {
    await client.txn({ then: ["a", "b", "c"].map((name) => ({ put: `app/${name}`, value: "1" })) });
    const { reason, revision } = await rejection(client.apply("app/", { a: 2, b: 1, c: 1 }));
    expect(reason).toBe("hotfix");
    await client.apply("app/", { a: 2, b: 1, c: 1 }, { ifRevision: revision });
    expect((await client.apply("app/", { a: 2, b: 2, c: 2 })).changed).toEqual(["b", "c"]);
  }));

test("a hotfix and a deployment stay apart after a compaction, among more keys than one batch", () =>
  withSingleNode(async ({ client }) => {
    const values = (value) => Object.fromEntries(Array.from({ length: 1100 }, (_, at) => [`k${1000 + at}`, value]));
    await client.apply("app/", values("1"));
    for (const name of ["k1000", "k1001", "k2024", "k2025", "k2099"]) await client.put(`app/${name}`, "hotfix");
    await client.put("other", "1");
    await client.admin.compact();
    const { conflicts } = await client.apply("app/", values("2"), guarded);
    expect(conflicts.map(({ key }) => key)).toEqual(["k1000", "k1001", "k2024", "k2025", "k2099"]);
  }));

test("an apply adopts a hotfix that the input has taken over, so that a later one may change it", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { pool: 10, log: "info" });
    await client.put("app/pool", "50");
    const fixed = { pool: 50, log: "info" };
    expect((await client.apply("app/", fixed, { ...guarded, dryRun: true })).revision).toBe(3);
    const adoption = await client.apply("app/", fixed);
    expect(adoption).toMatchObject({ ok: true, revision: 4, changed: [] });
    expect(await adoption.undo()).toEqual({ skipped: [] });
    expect((await client.get("app/log")).modRevision).toBe(2);
    expect((await client.apply("app/", fixed, guarded)).revision).toBe(4);
    expect(await client.apply("app/", { ...fixed, pool: 20 }, guarded)).toMatchObject({ ok: true, changed: ["pool"] });
  }));

test("an adoption that would exceed the message limit of gRPC continues in the next apply", () =>
  withSingleNode(async ({ client }) => {
    const values = Object.fromEntries(Array.from({ length: 9 }, (_, at) => [`k${at}`, "v".repeat(1024 * 1024)]));
    for (const [name, value] of Object.entries(values)) await client.put(`app/${name}`, value);
    const revisions = [];
    for (let round = 0; round < 4; round++) revisions.push((await client.apply("app/", values, guarded)).revision);
    expect(revisions).toEqual([11, 12, 13, 13]);
  }));

test("a repeated guarded apply reports its first result, although a hotfix has followed", () =>
  withSingleNode(async ({ client }) => {
    const options = { ...guarded, requestId: "1-deploy", message: "abc123" };
    const { revision } = await client.apply("app/", { pool: 10 }, options);
    await client.put("app/pool", "50");
    expect(await client.apply("app/", { pool: 10 }, options)).toMatchObject({ ok: true, revision, added: ["pool"] });
    expect((await client.get("app/pool")).text).toBe("50");
  }));

test("an undo is a hotfix unless it is part of a deployment and restores none, and an atomic undo changes all keys or none", () =>
  withSingleNode(async ({ client }) => {
    const [old, bad] = [1, 2].map((value) => ({ host: value, password: value }));
    await client.apply("app/", old);
    await (await client.apply("app/", bad)).undo({ message: "by hand" });
    expect((await client.apply("app/", bad, guarded)).conflicts.map(({ message }) => message)).toEqual([
      "by hand",
      "by hand",
    ]);
    const undoDeployment = async () => (await client.apply("app/", bad, overwriting)).undo({ asDeployment: true });
    await undoDeployment(); // restores the hotfix
    expect((await client.apply("app/", bad, guarded)).ok).toBe(false);
    await client.apply("app/", old, guarded);
    await undoDeployment();
    const applied = await client.apply("app/", bad, guarded);
    const { revision } = await client.put("app/host", "3");
    const error = await rejection(applied.undo({ atomic: true }));
    expect([error.code, error.message]).toEqual(["PRECONDITION_FAILED", expect.stringContaining("app/host")]);
    expect(await client.revision()).toBe(revision);
  }));

test("a delete that a deployment has accepted is no hotfix for an undo, also after the delete of a wider range", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("team/app/", { a: 1, b: 1 });
    await client.delete("team/app/a");
    await client.apply("team/app/", { b: 2 });
    await client.deleteRange({ prefix: "team/" });
    await (await client.apply("team/app/", { a: 2 })).undo({ asDeployment: true });
    const undone = await withLastWrite(client, [{ key: Buffer.from("team/app/a") }], {}, () => true);
    expect(undone[0].write).toMatchObject({ isDelete: true, annotation: { isDeployment: true } });
  }));
