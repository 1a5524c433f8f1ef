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

test("kept values count against the quota at once, and the hint names the way out", () =>
  inVirtualTime({ nodes: 1 }, async ({ client: root, leader }) => {
    await root.admin.createSpace({ name: "small", quota_bytes: 3500 });
    await using client = connect({ endpoints: [leader.endpoint], space: "small" });
    const apply = (letter) => client.apply("app/", { a: letter.repeat(1000) });
    for (const letter of "abc") await apply(letter);
    const error = await rejection(apply("d"));
    expect([error.code, error.hint]).toEqual([
      "QUOTA_EXCEEDED",
      expect.stringContaining("2010 bytes; discard them: proa cluster compact --erase --space small"),
    ]);
    await client.admin.compact();
    expect((await rejection(client.put("app/a", "d".repeat(1000)))).code).toBe("QUOTA_EXCEEDED");
    await client.delete("app/a");
    await client.admin.compact();
    await client.admin.erase();
    for (const letter of "def") await client.apply("app/", { a: letter.repeat(1000) }, { failOnHotfix: false });
    await client.admin.changeSettings({ history_deployments: 1 });
    await apply("g");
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
