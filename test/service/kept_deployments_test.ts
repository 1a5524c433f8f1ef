/** Kept deployments in whole nodes: quotas, reads by time, repairs, and etcd's API. */
import { expect, test } from "bun:test";
import { readQueue } from "../../src/client/leases/queue_head.ts";
import { connect } from "../../src/connect.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { withEtcdCluster } from "../protocols/etcd/etcd_cluster.ts";
import { opGet, put, range, txn } from "../protocols/etcd/kv_calls.ts";

const compacted = "etcdserver: mvcc: required revision has been compacted";

async function valueAt(client, key, options) {
  return Buffer.from((await client.get(key, options)).value).toString();
}

test("a quota counts neither kept deployments nor the writes between them", () =>
  inVirtualTime({ nodes: 1 }, async ({ client: root, leader }) => {
    await root.admin.createSpace({ name: "small", quota_bytes: 1500 });
    await using client = connect({ endpoints: [leader.endpoint], space: "small" });
    for (const letter of "abc") await client.apply("app/", { a: letter.repeat(1000) });
    for (const letter of "def") await client.put("app/a", letter.repeat(1000));
    await client.rollback("app/", { failOnHotfix: false });
    expect(await valueAt(client, "app/a")).toStartWith("bbb");
    const error = await rejection(client.put("app/b", "b".repeat(1000)));
    expect([error.code, error.hint]).toEqual(["QUOTA_EXCEEDED", expect.not.stringContaining("--erase")]);
  }));

test("an undo and a rollback are admitted after other keys have taken the room, up to twice the quota", () =>
  inVirtualTime({ nodes: 1 }, async ({ client: root, leader }) => {
    await root.admin.createSpace({ name: "small", quota_bytes: 1500 });
    await using client = connect({ endpoints: [leader.endpoint], space: "small" });
    await client.apply("app/", { a: "a".repeat(1400) });
    const shrinking = await client.apply("app/", { a: "b" });
    await client.put("other", "o".repeat(1400));
    await shrinking.undo();
    expect((await rejection(client.put("more", ""))).code).toBe("QUOTA_EXCEEDED");
    await client.apply("app/", { a: "c" }, { failOnHotfix: false });
    await root.admin.changeSpace("small", { quota_bytes: 1000 });
    expect((await rejection(client.rollback("app/"))).code).toBe("QUOTA_EXCEEDED");
    await root.admin.changeSpace("small", { quota_bytes: 1500 });
    await client.rollback("app/");
    expect(await valueAt(client, "app/a")).toStartWith("aaa");
  }));

test("a space whose kept deployments exceed their limit refuses only new deployments", () =>
  inVirtualTime({ nodes: 1 }, async ({ client: root, leader }) => {
    const value = (letter) => letter.repeat(2 ** 20);
    await root.admin.createSpace({ name: "small", quota_bytes: 2 ** 21 });
    await using client = connect({ endpoints: [leader.endpoint], space: "small" });
    const retire = async (prefix) => {
      await client.apply(prefix, { a: value("a") });
      await client.apply(prefix, { a: "" });
    };
    for (let count = 0; count < 130; count++) await retire(`preview${count}/`);
    const error = await rejection(client.apply("app/", { a: 1 }));
    expect([error.code, error.hint]).toEqual(["QUOTA_EXCEEDED", expect.stringMatching(/^raise the quota/)]);
    await client.put("preview0/a", "by hand");
    await client.rollback("preview1/");
    await client.admin.compact();
    await client.admin.erase();
    await client.apply("app/", { a: 1 });
  }));

test("a prefix keeps at least one deployment", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    expect((await rejection(client.admin.changeSettings({ history_deployments: 0 }))).code).toBe("INVALID_REQUEST");
  }));

test("a read by time reaches a deployment whose times are compacted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    for (const host of ["db1", "db2"]) {
      await client.apply("app/", { host });
      await world.sleep(10_000);
    }
    await client.put("other", "");
    await client.admin.compact();
    const [, first] = await client.deployments("app/");
    const at = new Date(first.timeMs + 5000);
    expect(await valueAt(client, "app/host", { at })).toBe("db1");
    expect((await rejection(client.get("other", { at }))).code).toBe("TIME_UNKNOWN");
    const { revisions } = await client.history({ prefix: "app/" });
    expect(revisions.at(-1).timeMs).toBe(first.timeMs);
    expect((await rejection(client.watch({ prefix: "app/" }, { from: first.revision }).next())).code).toBe("COMPACTED");
  }));

test("etcd's API fails below the compacted revision, and its defragmentation keeps the deployments", () =>
  withEtcdCluster(async (etcd, { client, cluster }) => {
    await client.apply("", { host: "db1" }, { allowAnyPrefix: true });
    const [{ revision }] = await client.deployments("");
    await client.apply("", { host: "db2" }, { allowAnyPrefix: true });
    await etcd.invoke("KV/Compact", { revision: (await put(etcd, "other", "")).revision });
    expect(await valueAt(client, "host", { revision })).toBe("db1");
    for (const more of [{}, { count_only: true }, { limit: 1, sort_order: 2 }])
      for (const end of [null, "i"])
        await expect(range(etcd, "host", end, { revision, ...more })).rejects.toThrow(compacted);
    await expect(txn(etcd, { then: [opGet("host", "", { revision })] })).rejects.toThrow(compacted);
    await expect(etcd.invoke("Maintenance/HashKV", { revision })).rejects.toThrow(compacted);
    await etcd.invoke("Maintenance/Defragment", {});
    expect(await client.rollback("", { dryRun: true, failOnHotfix: false })).toMatchObject({ changed: ["host"] });
    await client.admin.erase();
    await until(() => cluster.nodes.every(({ node }) => node.view(0).keptBytes === 0));
    expect(await client.deployments("")).toEqual([]);
  }));

test("the queue of a lock is not read from a kept revision, which may lack its holder", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.apply("app/", { host: "db1" });
    for (const name of ["first", "second", "third"]) await client.put(`app/queue/${name}`, "", { ttlMs: 60_000 });
    const revision = await client.revision();
    await client.put("app/queue/first", "changed", { ttlMs: 60_000 });
    await client.admin.compact();
    expect((await rejection(readQueue(client, "app/queue/", { revision }))).code).toBe("COMPACTED");
  }));
