/** The library and HTTP list the deployments of a prefix, and a rollback restores one without losing a hotfix unseen. */
import { expect, test } from "bun:test";
import { z } from "zod";
import { connect } from "../../src/connect.ts";
import { commandsWith } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { enableUsers, passwords } from "../service/users.ts";

const statuses = async (client) =>
  (await client.deployments("app/")).map(({ number, status }) => `${number} ${status}`);
const documentOf = (client) => client.prefix("app/").object(z.record(z.string(), z.unknown())).get();
const failure = (code, text) => ({ code, message: expect.stringContaining(text) });

test("each rollback restores the deployment before, with its types, also after a compaction", () =>
  withSingleNode(async ({ client, url }) => {
    const documents = [
      { port: "80", old: true, proxy: null },
      { port: 80, db: { host: "db1" } },
      { port: 81, "a/b": {} },
    ];
    for (const [at, values] of documents.entries()) await client.apply("app/", values, { message: `commit ${at}` });
    const service = await client.register("app/service", "up");
    await client.admin.compact();
    expect(await client.rollback("app/", { dryRun: true })).toMatchObject({
      deployment: 2,
      revision: 5,
      changed: ["port"],
    });
    await client.rollback("app/", { message: "INC-8" });
    expect((await client.get("app/service")).text).toBe("up");
    await service.release();
    expect(await documentOf(client)).toEqual(documents[1]);
    expect(await client.rollback("app/")).toEqual({
      ...{ deployment: 1, revision: 8, hotfixes: [] },
      ...{ added: ["old", "proxy"], changed: ["port"], deleted: ["db/host"] },
    });
    expect(await documentOf(client)).toEqual(documents[0]);
    expect(await statuses(client)).toEqual(["3 rolled_back", "2 rolled_back", "1 current"]);
    expect(await rejection(client.rollback("app/"))).toMatchObject(failure("NOT_FOUND", "has none before it"));
    for (let round = 0; round < 2; round++) expect((await client.rollback("app/", { deployment: 3 })).revision).toBe(9);
    expect(await documentOf(client)).toEqual(documents[2]);

    const first = { prefix: "app/", number: 1, revision: 2, status: "rolled_back", author: null, message: "commit 0" };
    expect((await client.deployments("")).at(-1)).toEqual({ ...first, timeMs: expect.any(Number) });
    const { deployments, rollbacks } = await (await fetch(`${url}/v1/deployments?prefix=app/`)).json();
    expect(deployments.at(-1)).toEqual({ ...first, time: expect.any(String) });
    expect(rollbacks).toMatchObject([{ restores: 3 }, { restores: 1 }, { restores: 2, revision: 6, message: "INC-8" }]);
  }));

test("a rollback names the nulls that it adds and deletes, as an apply does", () =>
  withSingleNode(async ({ client }) => {
    const first = { host: "db1", cache: null };
    await client.apply("app/", first);
    await client.apply("app/", { host: "db1", proxy: null });
    const names = { added: ["cache"], changed: [], deleted: ["proxy"] };
    expect(await client.apply("app/", first, { dryRun: true })).toMatchObject(names);
    for (const dryRun of [true, false]) expect(await client.rollback("app/", { dryRun })).toMatchObject(names);
    expect(await documentOf(client)).toEqual(first);
  }));

test("a rollback skips a deployment that was undone or rolled back", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { host: "good" });
    await (await client.apply("app/", { host: "bad" })).undo({ asDeployment: true });
    expect(await statuses(client)).toEqual(["2 rolled_back", "1 current"]);
    await client.apply("app/", { host: "better" });
    expect((await client.rollback("app/")).deployment).toBe(1);
    expect((await client.get("app/host")).text).toBe("good");
  }));

test("a rollback rejects a hotfix that it would take back, unless it is told to overwrite it", () =>
  withSingleNode(async ({ client }) => {
    const view = client.prefix("app/");
    for (const hotfix of [() => view.put("pool", "50"), () => view.delete("pool"), () => view.put("extra", "1")]) {
      for (const host of ["db1", "db2"]) await client.apply("app/", { host, pool: 10 }, { failOnHotfix: false });
      const { revision } = await hotfix();
      for (const dryRun of [true, false])
        expect(await rejection(client.rollback("app/", { dryRun }))).toMatchObject({ reason: "hotfix", revision });
      expect((await client.rollback("app/", { failOnHotfix: false })).hotfixes).toMatchObject([{ revision }]);
      expect(await documentOf(client)).toEqual({ host: "db1", pool: 10 });
    }
  }));

test("a rollback moves on although the keys were already put back by hand", () =>
  withSingleNode(async ({ client }) => {
    for (const pool of [1, 2, 3]) await client.apply("app/", { pool });
    await client.put("app/pool", "2");
    expect(await client.rollback("app/")).toMatchObject({ deployment: 2, changed: [] });
    expect(await client.rollback("app/")).toMatchObject({ deployment: 1, changed: ["pool"] });
  }));

test("the next apply does not bring back a value, a key, a delete or a type that was rolled back", () =>
  withSingleNode(async ({ client }) => {
    const good = { host: "db1", port: "80" };
    for (const bad of [{ ...good, host: "db2" }, { ...good, more: 1 }, { host: "db1" }, { ...good, port: 80 }]) {
      for (const values of [good, bad]) await client.apply("app/", values);
      await client.rollback("app/");
      await client.admin.compact();
      expect((await rejection(client.apply("app/", bad))).reason).toBe("hotfix");
    }
  }));

test("a deleted key remains a hotfix after a compaction, and after a deployment without it that was rolled back", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { host: 1, flag: true });
    await client.delete("app/flag");
    await (await client.apply("app/", { host: 2 })).undo({ asDeployment: true });
    await client.admin.compact();
    const { conflicts } = await client.apply("app/", { host: 1, flag: true }, { failOnHotfix: true });
    expect(conflicts).toMatchObject([{ key: "flag", kind: "delete" }]);
  }));

test("a rollback says why there is no deployment to restore", () =>
  withSingleNode(async ({ client }) => {
    const problem = async (prefix, deployment) => (await rejection(client.rollback(prefix, { deployment }))).message;
    expect(await problem("a/app/")).toContain("a/app/ has no kept deployments");
    await client.admin.changeSettings({ history_deployments: 2 });
    for (const pool of [1, 2, 3]) await client.apply("a/app/", { db: { pool } });
    expect(await problem("a/app/db/")).toContain("only a part of the deployed prefix a/app/");
    expect(await problem("a/")).toContain("no deployments of its own, but contains a/app/");
    expect(await problem("a/app/", 4)).toContain("has no deployment 4");
    expect(await problem("a/app/", 1)).toContain("deployment 1 of a/app/ is no longer kept");
    expect(await problem("a/app/", 1.5)).toContain("not a positive integer");
    await client.rollback("a/app/");
    expect(await problem("a/app/")).toContain("is no longer kept");
  }));

test("a reader plans a rollback, and a user who may write only the changed keys undoes a deployment", () =>
  withSingleNode({ hasFastPasswords: true }, async (node) => {
    await enableUsers(node);
    const as = (user, password = passwords[user]) =>
      connect({ endpoints: [node.endpoint], credentials: { user, password } });
    using root = as("root");
    using reader = as("reader");
    for (const pool of [1, 2]) await root.apply("app/", { host: "db1", pool });
    expect((await reader.rollback("app/", { dryRun: true })).changed).toEqual(["pool"]);
    expect((await rejection(reader.rollback("app/"))).code).toBe("FORBIDDEN");
    expect((await rejection(reader.deployments(""))).code).toBe("FORBIDDEN");
    await root.admin.addRole({
      name: "pool",
      rights: [
        { access: "read", prefix: "app/" },
        { access: "write", key: "app/pool" },
      ],
    });
    await root.admin.addUser({ name: "ada", password: "secret", roles: ["pool"] });
    const proa = commandsWith({ env: { PROA_ENDPOINTS: node.endpoint, PROA_USER: "ada:secret", PROA_TIMEOUT: "30s" } });
    expect(await proa("proa kv revert --prefix app/ --rev 2 --until 3")).toEndWith(
      "restored 1 keys, deleted 0 rev=4\n",
    );
  }));

test("below level 10, a rollback asks for the upgrade, and a deleted key stays a hotfix", () =>
  inVirtualTime({ nodes: 1, level: 9 }, async ({ client }) => {
    await client.apply("app/", { host: 1, flag: 1 });
    await client.delete("app/flag");
    await client.apply("app/", { host: 2 });
    expect(await client.deployments("app/")).toEqual([]);
    expect(await rejection(client.rollback("app/"))).toMatchObject(failure("UPGRADE_NEEDED", "feature level 10"));
    expect((await rejection(client.apply("app/", { host: 2, flag: 1 }))).reason).toBe("hotfix");
  }));

const hotfixesOf = async (client, values) =>
  (await client.apply("app/", values, { dryRun: true, failOnHotfix: false })).hotfixes;
const fail = async (client, values) =>
  (await client.apply("app/", values, { failOnHotfix: false })).undo({ asDeployment: true, message: "Undo" });

async function erase(client) {
  await client.admin.compact();
  await client.admin.erase();
}

test("an erasure keeps the delete of a deployed key, without its value, until a deployment lacks that key", () =>
  withSingleNode(async ({ client }) => {
    const all = { host: 1, token: "leaked", rotated: "old", scratch: "new" };
    await client.apply("app/", { host: 1, token: "leaked", rotated: "old" });
    for (const name of ["rotated", "scratch"]) await client.put(`app/${name}`, "by hand");
    await client.delete("app/token", { message: "INC-7" });
    await erase(client);
    for (const name of ["rotated", "scratch"]) await client.delete(`app/${name}`);
    await fail(client, { host: 2 });
    for (let round = 0; round < 2; round++) {
      await erase(client);
      expect(await hotfixesOf(client, all)).toMatchObject([{ key: "rotated" }, { key: "token", message: "INC-7" }]);
    }
    const versionsOf = async (key) => (await client.history(key)).versions;
    expect(await versionsOf("app/token")).toHaveLength(1);
    expect(await versionsOf("app/scratch")).toEqual([]);
    await client.apply("app/", { host: 1 });
    await erase(client);
    expect([await versionsOf("app/token"), await hotfixesOf(client, all)]).toEqual([[], []]);
  }));

test("a first deployment that was undone is not in effect, and no rollback returns to it", () =>
  withSingleNode(async ({ client }) => {
    await client.put("app/host", "good");
    await fail(client, { host: "broken" });
    expect(await statuses(client)).toEqual(["1 rolled_back"]);
    expect(await rejection(client.rollback("app/"))).toMatchObject(failure("NOT_FOUND", "no kept deployment of app/"));
    await client.apply("app/", { host: "better" }, { failOnHotfix: false });
    expect(await rejection(client.rollback("app/"))).toMatchObject(failure("NOT_FOUND", "has none before it"));
  }));

test("after an erasure, the error of a revert names the command that restores the earlier keys", () =>
  withSingleNode(async ({ client, endpoint }) => {
    for (const v of [1, 2]) await client.apply("app/", { v });
    await erase(client);
    await client.apply("app/", { v: 3 });
    await client.admin.compact();
    const { hint } = await rejection(client.rollback("app/"));
    await commandsWith({ env: { PROA_ENDPOINTS: endpoint } })(hint.split("to restore them: ")[1]);
    expect(await documentOf(client)).toEqual({ v: 2 });
  }));

test("after an undo, the hotfixes are those from before the apply, with their own writes", () =>
  withSingleNode(async ({ client }) => {
    const old = { host: "a", pool: "1", size: "1", workers: "auto" };
    await client.apply("app/", old);
    for (const name of ["pool", "size", "workers"]) await client.put(`app/${name}`, "16", { message: `fix ${name}` });
    const next = { ...old, host: "c" };
    const before = await hotfixesOf(client, next);
    expect(before.map(({ key }) => key)).toEqual(["pool", "size", "workers"]);
    // The apply changes a deployed key, and adopts, overwrites and retypes a hotfix.
    for (let round = 0; round < 12; round++) {
      await fail(client, { host: "b", pool: "16", size: "2", workers: 16 });
      await client.admin.compact();
      expect(await hotfixesOf(client, next)).toEqual(before);
    }
    expect(await hotfixesOf(client, { host: "a", pool: 16, size: 16, workers: 16 })).toEqual([]);
    await erase(client);
    expect((await hotfixesOf(client, old)).map(({ key }) => key)).toEqual(["pool", "size", "workers"]);
  }));

test("the newest deployments are kept, and undone ones evict none that going back reaches", () =>
  withSingleNode(async ({ client }) => {
    await client.admin.changeSettings({ history_deployments: 3 });
    for (const v of ["older", "good"]) await client.apply("app/", { v });
    for (let round = 0; round < 5; round++) await fail(client, { v: "bad" });
    await client.apply("app/", { v: "slow" });
    await client.admin.compact();
    expect(await statuses(client)).toEqual([
      "8 current",
      "7 rolled_back",
      "6 rolled_back",
      "2 superseded",
      "1 superseded",
    ]);
    expect((await client.rollback("app/", { deployment: 6, dryRun: true })).changed).toEqual(["v"]);
    for (const v of ["good", "older"]) {
      await client.rollback("app/");
      expect(await documentOf(client)).toEqual({ v });
    }
  }));

test("the undo of a single large value is a rollback", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { blob: "a".repeat(2 ** 21) });
    await fail(client, { blob: "b" });
    expect(await statuses(client)).toEqual(["2 rolled_back", "1 current"]);
  }));

test("a revert to a deployment with the same keys says how to go further back", () =>
  withSingleNode(async ({ client, endpoint }) => {
    for (const v of [1, 2]) await client.apply("app/", { v });
    await client.rollback("app/");
    await client.apply("app/", { v: 1 });
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    expect(await proa("proa kv revert --prefix app/")).toContain("deployment 1 has the same keys; to go further back");
  }));

test("a rollback does not reset a value that the deployments have only left in place", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    const initial = '{"key":"password","value":"initial","if_absent":true}';
    const apply = (workers) =>
      proa("proa kv apply - --prefix app/", `${initial}\n{"key":"workers","value":"${workers}"}\n`);
    await apply(4);
    await client.put("app/password", "rotated");
    await apply(8);
    expect(await rejection(client.rollback("app/"))).toMatchObject(failure("PRECONDITION_FAILED", "app/password"));
  }));

test("an apply and a rollback leave an inner prefix to its own deployments", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { a: 1, z: 1 });
    await client.apply("app/secrets/", { token: "first", none: null });
    await client.apply("app/", { a: 2, z: 2 });
    await client.apply("app/secrets/", { token: "second", none: null });
    await client.rollback("app/");
    expect(await documentOf(client)).toEqual({ a: 1, z: 1, secrets: { token: "second", none: null } });
    await client.put("app/secrets/token", "by hand");
    expect(await client.apply("app/", { a: 3 }, { failOnHotfix: false })).toMatchObject({ deleted: ["z"] });
    await client.rollback("app/", { deployment: 2 });
    expect(await documentOf(client)).toEqual({ a: 2, z: 2, secrets: { token: "by hand", none: null } });
    await erase(client);
    expect(await client.apply("app/", { a: 4, z: 2 }, { failOnHotfix: false })).toMatchObject({ deleted: [] });
  }));

test("a folder moves to its own deployment with its values, and only the delete of that prefix gives it back", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const db = { host: "db1", port: 1 };
    const refusalOf = async (prefix, values) => (await rejection(client.apply(prefix, values))).message;
    await client.apply("app/", { a: 1, db });
    for (const values of [{ ...db, port: 2 }, { host: "db1" }])
      expect(await refusalOf("app/db/", values)).toEndWith("keys of the deployment of app/: app/db/port");
    await client.apply("app/db/", db);
    await client.apply("app/", { a: 2 });
    await client.apply("app/db/", { ...db, port: 2 });
    expect(await documentOf(client)).toEqual({ a: 2, db: { ...db, port: 2 } });

    for (const name of ["host", "port"]) await client.delete(`app/db/${name}`);
    let error;
    for (const other of [db, "url", null]) {
      error = await rejection(client.apply("app/", { a: 2, db: other }, { failOnHotfix: false }));
      expect(error).toMatchObject(failure("PRECONDITION_FAILED", "belong to the deployed prefix app/db/"));
    }
    await commandsWith({ env: { PROA_ENDPOINTS: endpoint } })(error.hint.split("all its keys: ")[1]);
    await client.apply("app/", { a: 2, db });
    await client.put("app/db/port", "2");
    expect(await refusalOf("app/", { a: 2 })).toEndWith("outside of a deployment: app/db/port");
    expect((await client.apply("app/", { a: 2 }, { failOnHotfix: false })).deleted).toEqual(["db/host", "db/port"]);
  }));

test("a rollback and its diff cover the keys that the prefix owned at that deployment", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    const diff = async () => (await proa("proa kv diff --prefix app/ --keys-only")).match(/^[-+~] .*/gm);
    await client.apply("app/", { a: 1, db: { host: "db1" } });
    await client.apply("app/db/", { host: "db1", pool: 5 });
    await client.apply("app/", { a: 2 });
    expect(await diff()).toEqual(["~ app/a"]);
    expect((await client.rollback("app/", { dryRun: true })).changed).toEqual(["a"]);
    await client.apply("app/db/", { host: "db2" });
    expect(await diff()).toEqual(["~ app/a", "~ app/db/host"]);
    expect(await rejection(client.rollback("app/", { failOnHotfix: false }))).toMatchObject(
      failure("PRECONDITION_FAILED", "belong to the deployed prefix app/db/: app/db/host"),
    );

    await client.deleteRange({ prefix: "app/db/" });
    await client.apply("app/", { a: 3, db: { port: 1 } });
    expect(await diff()).toEqual(["~ app/a", "+ app/db/port"]);
    expect(await rejection(client.rollback("app/", { failOnHotfix: false }))).toMatchObject(
      failure("PRECONDITION_FAILED", "belonged to the deployed prefix app/db/ at deployment 2"),
    );
    await client.apply("app/", { a: 4, db: { host: "db1" } });
    await client.rollback("app/", { deployment: 2 });
    expect(await documentOf(client)).toEqual({ a: 2, db: { host: "db1" } });
  }));

test("a deployment of the outer prefix does not accept a delete in the inner prefix, also after an erasure", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/flags/", { search: true, beta: true });
    await client.delete("app/flags/beta");
    await client.apply("app/", { workers: 1 });
    for (let round = 0; round < 2; round++, await erase(client))
      expect((await rejection(client.apply("app/flags/", { search: true, beta: true }))).reason).toBe("hotfix");
  }));

test("an inner prefix keeps its keys after the undo of its first deployment, and of its delete", () =>
  withSingleNode(async ({ client, endpoint }) => {
    await client.apply("app/", { a: 1, db: { host: "db2" } });
    const moved = await client.apply("app/db/", { host: "db2", pool: 5 });
    await client.apply("app/", { a: 1 });
    await moved.undo();
    await client.apply("app/", { a: 3 });
    expect(await documentOf(client)).toEqual({ a: 3, db: { host: "db2" } });
    await client.apply("app/db/", { host: "db2" });
    const { revision } = await client.deleteRange({ prefix: "app/db/" });
    await commandsWith({ env: { PROA_ENDPOINTS: endpoint } })(`proa kv revert --prefix app/db/ --rev ${revision - 1}`);
    await client.apply("app/", { a: 2 });
    expect(await documentOf(client)).toEqual({ a: 2, db: { host: "db2" } });
  }));

test("the delete of a range ends every owner inside it, and its undo revives them", () =>
  withSingleNode(async ({ client, endpoint }) => {
    await client.apply("app/db/", { host: "db1" });
    await client.apply("app/", { a: 1 });
    const { revision } = await client.deleteRange({ prefix: "app/" });
    await commandsWith({ env: { PROA_ENDPOINTS: endpoint } })(`proa kv revert --prefix app/ --rev ${revision - 1}`);
    await client.apply("app/", { a: 2 });
    await client.apply("app/db/", { host: "db2" });
    expect(await documentOf(client)).toEqual({ a: 2, db: { host: "db2" } });
    await client.deleteRange({ prefix: "app/" });
    await client.apply("app/", { a: 3, db: { host: "db3" } }, { failOnHotfix: false });
    expect(await documentOf(client)).toEqual({ a: 3, db: { host: "db3" } });
  }));

test("kv import --delete neither takes back a hotfix nor changes an inner prefix", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    const importTo = (prefix, yaml = "a: 1", more = "") =>
      proa(`proa kv import - --from yaml --prefix ${prefix} --delete ${more}`, `${yaml}\n`);
    await client.apply("app/", { a: 2 });
    await client.apply("plain/inner/", { b: 1 });
    for (const key of ["app/a", "plain/a"]) await client.put(key, "9");
    for (const more of ["", "--dry-run"])
      expect(await importTo("app/", "a: 1", more)).toContain("changed outside of a deployment: app/a");
    expect(await importTo("plain/")).toContain("imported 1 keys");
    expect(await importTo("plain/", "inner: {b: 2}")).toContain("belong to the deployed prefix plain/inner/");
    expect((await client.get("plain/inner/b")).text).toBe("1");
  }));

test("kv import writes as put does, unless it would replace a hotfix by the deployed value", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    const importOf = (yaml, more = "") => proa(`proa kv import - --from yaml --prefix app/ ${more}`, `${yaml}\n`);
    await client.apply("app/db/", { port: 1 });
    await client.apply("app/", { a: 1 });
    for (const n of [2, 3]) expect(await importOf(`{a: ${n}, b: ${n}, db: {port: ${n}}}`)).toContain("imported 3 keys");
    await client.admin.compact();
    const stale = "{a: 1, b: 1, db: {port: 1}}";
    for (const more of ["", "--dry-run"])
      expect(await importOf(stale, more)).toContain("outside of a deployment: app/a, app/db/port\n");
    expect(await documentOf(client)).toEqual({ a: 3, b: "3", db: { port: 3 } });
    await client.delete("app/a");
    await client.deleteRange({ prefix: "app/db/" });
    expect(await importOf(stale)).toContain("imported 3 keys");
  }));

test("a rollback that changes no key neither makes nor adopts a hotfix", () =>
  withSingleNode(async ({ client }) => {
    for (const host of ["db1", "db2", "db1"]) await client.apply("app/", { host });
    expect(await client.rollback("app/", { deployment: 1 })).toMatchObject({ deployment: 1, changed: [] });
    await client.apply("app/", { host: "db3" });
    await client.rollback("app/");
    expect(await client.rollback("app/", { deployment: 3 })).toMatchObject({ deployment: 3, changed: [] });
    expect((await rejection(client.apply("app/", { host: "db3" }))).reason).toBe("hotfix");
  }));
