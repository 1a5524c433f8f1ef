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
      ...{ added: ["old"], changed: ["port"], deleted: ["db/host"] },
    });
    expect(await documentOf(client)).toEqual(documents[0]);
    expect(await statuses(client)).toEqual(["3 rolled_back", "2 rolled_back", "1 current"]);
    expect(await rejection(client.rollback("app/"))).toMatchObject(failure("NOT_FOUND", "has none before it"));
    for (let round = 0; round < 2; round++) expect((await client.rollback("app/", { deployment: 3 })).revision).toBe(9);
    expect(await documentOf(client)).toEqual(documents[2]);

    const first = { prefix: "app/", number: 1, revision: 2, status: "rolled_back", author: null, message: "commit 0" };
    expect((await client.deployments("")).at(-1)).toEqual({ ...first, timeMs: expect.any(Number) });
    const { deployments, rollbacks } = await (await fetch(`${url}/v1/deployments?prefix=app/db/`)).json();
    expect(deployments.at(-1)).toEqual({ ...first, time: expect.any(String) });
    expect(rollbacks).toMatchObject([{ restores: 3 }, { restores: 1 }, { restores: 2, revision: 6, message: "INC-8" }]);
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
