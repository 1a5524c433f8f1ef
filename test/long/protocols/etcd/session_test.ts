/** What a client can rely on across calls: lease IDs and renewals, its own writes, tokens, and a missing leader. */
import { expect, test } from "bun:test";
import { bytes, type EtcdClient, withEtcdCluster, withEtcdNode } from "../../../protocols/etcd/etcd_cluster.ts";
import { is, opGet, opPut, put, range, txn, opDelete, opTxn } from "../../../protocols/etcd/kv_calls.ts";
import { createRequest, enableUsers, post } from "../../../protocols/etcd/more_calls.ts";
import { rejection } from "../../../helpers/errors.ts";

const grant = (client: EtcdClient, ID: number | bigint, TTL = 60): Promise<unknown> =>
  client.invoke("Lease/LeaseGrant", { ID, TTL });

test("a 64-bit lease ID is the same in every response", () =>
  withEtcdCluster(async (client) => {
    for (const ID of [2n ** 63n - 1n, -(2n ** 63n), -5, 2 ** 52]) {
      const text = String(ID);
      expect(await grant(client, ID)).toMatchObject({ ID });
      expect((await rejection(grant(client, ID))).message).toContain("lease already exists");
      const { revision } = await put(client, "a", "1", { lease: ID });
      expect(await client.invoke("KV/Range", { key: bytes("a") })).toMatchObject({ kvs: [{ lease: ID }] });
      const request = {
        compare: [{ key: "YQ==", target: "LEASE", lease: text }],
        success: [{ request_put: { key: "YQ==", ignore_lease: true, prev_kv: true } }],
      };
      expect(await post(client, "kv/txn", request)).toMatchObject({
        responses: [{ response_put: { prev_kv: { lease: text } } }],
      });
      expect(await post(client, "lease/leases")).toMatchObject({ leases: [{ ID: text }] });
      expect(await post(client, "lease/timetolive", { ID: text, keys: true })).toMatchObject({
        ID: text,
        keys: ["YQ=="],
      });
      expect(await post(client, "lease/keepalive", { ID: text })).toMatchObject({ result: { ID: text, TTL: "60" } });
      await post(client, "election/campaign", { name: "ZQ==", lease: text });
      expect(await post(client, "election/leader", { name: "ZQ==" })).toMatchObject({
        kv: { lease: text, key: btoa(`e/${ID.toString(16)}`) },
      });
      const key = { key: "Yg==", prev_kv: true };
      const operations = [{ request_range: { key: key.key } }, { request_put: key }, { request_delete_range: key }];
      const nested = operations.map((one) => ["txn", { success: [{ request_txn: { success: [one] } }] }]);
      for (const [method, body] of [["put", key], ["deleterange", key], ...nested]) {
        await put(client, "b", "1", { lease: ID });
        expect(JSON.stringify(await post(client, `kv/${method}`, body))).toContain(`"lease":"${text}"`);
      }
      await post(client, "lease/revoke", { ID: text });
      expect(await post(client, "kv/range", { key: "YQ==", revision })).toMatchObject({ kvs: [{ lease: text }] });
      const stream = client.stream("Watch/Watch");
      stream.send(createRequest({ key: bytes("a"), start_revision: revision, prev_kv: true }));
      await stream.next();
      expect((await stream.next()).events).toMatchObject([
        { kv: { lease: ID } },
        { kv: { lease: ID } },
        { prev_kv: { lease: ID } },
      ]);
      stream.cancel();
    }
  }));

test("renewals on one stream share log entries and get their responses in order", () =>
  withEtcdNode(async (client, { node }) => {
    const ids = Array.from({ length: 600 }, (_, at) => at % 400);
    await Promise.all(ids.slice(1, 300).map((ID) => grant(client, ID)));
    const before = node.view(0).appliedIndex;
    const stream = client.stream("Lease/LeaseKeepAlive");
    for (const ID of ids) stream.send({ ID });
    for (const ID of ids) expect(await stream.next()).toMatchObject({ ID, TTL: ID > 0 && ID < 300 ? 60 : 0 });
    expect(node.view(0).appliedIndex - before).toBeLessThan(60);
  }));

test("a serializable read on a follower sees the write that the follower just acknowledged", () =>
  withEtcdCluster(async (client) => {
    for (let round = 0; round < 30; round++) {
      await put(client, "k", String(round));
      expect((await range(client, "k", round % 2 === 0 ? null : "l", { serializable: true })).found).toBe(`k=${round}`);
    }
  }));

test("without a quorum, serializable reads work, calls that require a leader fail, and leases survive", () =>
  withEtcdCluster(async (client, { cluster }) => {
    const strict = await client.withMetadata({ hasleader: "true" });
    await grant(client, 5, 3);
    await put(client, "k", "1", { lease: 5 });
    await range(client, "k");
    const open = strict.stream("Lease/LeaseKeepAlive");
    open.send({ ID: 5 });
    await open.next();
    await cluster.loseLeader(...cluster.ids);
    const then = [opGet("k", "", { serializable: true })];
    for (const compare of [[], [is("k", "1"), is("a", "1", "z")]])
      expect(await txn(client, { if: compare, then })).toBe("then, [k=1]/1");
    expect((await rejection(range(strict, "k", null, { serializable: true }))).message).toContain("no leader");
    expect((await rejection(put(strict, "k", "2"))).message).toContain("no leader");
    expect((await strict.stream("Lease/LeaseKeepAlive").ended())?.message).toBe("etcdserver: no leader");
    expect((await open.ended())?.message).toBe("etcdserver: no leader"); // By now the TTL has passed.
    cluster.heal();
    await cluster.agreedLeader();
    await put(client, "other", "1");
    expect((await range(client, "k")).found).toBe("k=1");
  }));

test("a token stays valid while in use and expires when idle", () =>
  withEtcdCluster(async (client, { world }) => {
    const signIn = await enableUsers(client);
    const [idle, busy] = [await signIn(client), await signIn(client)];
    for (let minutes = 0; minutes <= 120; minutes += 40) {
      for (const host of world.hosts) host.wallOffsetMs = minutes * 60_000;
      await put(busy, "k", String(minutes));
    }
    expect((await rejection(range(idle, "k"))).message).toContain("invalid auth token");
  }));

test("a token that a restarted node has saved still expires when idle", () =>
  withEtcdCluster(async (client, { cluster, world, follower }) => {
    await enableUsers(client);
    const { token } = await post(client, "auth/authenticate", { name: "app", password: "secret" });
    const request = { method: "POST", headers: { authorization: token }, body: '{"key":"aw=="}' };
    const statuses = [];
    for (const minutes of [40, 80, 150]) {
      await world.sleep(100);
      for (const id of cluster.ids) cluster.kill(id);
      for (const host of world.hosts) host.wallOffsetMs = minutes * 60_000;
      for (const id of cluster.ids) cluster.start(id);
      await cluster.agreedLeader();
      statuses.push((await fetch(`http://n${follower.id}:3/v3/kv/put`, request)).status);
    }
    expect(statuses).toEqual([200, 200, 401]);
  }));

test("requests of up to 1.5 MiB are accepted by default", () =>
  withEtcdCluster(async (client) => {
    const value = "v".repeat(1.5 * 1024 * 1024 - 50);
    await put(client, "foo1", value);
    expect((await range(client, "foo1")).found.length).toBe(value.length + 5);
    expect((await rejection(put(client, "foo1", value + "v".repeat(50)))).message).toContain("request is too large");
    expect(
      (await rejection(txn(client, { then: [opPut("a", value), opPut("b", "v".repeat(100))] }))).message,
    ).toContain("request is too large");
  }));

test("the limits on request size and transaction operations are configurable", () =>
  withEtcdCluster(
    async (client) => {
      await put(client, "large", "v".repeat(7 * 1024 * 1024));
      const keys = Array.from({ length: 1100 }, (_, at) => `k${at}`);
      const then = keys.map((key) => opPut(key, "1", { prev_kv: true }));
      expect(await txn(client, { if: keys.map((key) => is(key, 0)), then })).toMatch(/^then(, put){1100}$/);
      expect(await txn(client, { if: keys.map((key) => is(key, "1")) })).toBe("then");
      expect((await rejection(txn(client, { then: [...then, opGet("a")] }))).message).toContain("too many operations");
    },
    { requestBytesMax: 7.5 * 1024 * 1024, txnOperationsMax: 1100 },
  ));

test("a write between the largest log entry and the request limit fails with etcd's error", () =>
  withEtcdNode(
    async (client) => {
      const value = "v".repeat(9 * 1024 * 1024);
      for (const write of [() => put(client, "k", value), () => txn(client, { then: [opPut("k", value)] })])
        expect((await rejection(write())).message).toContain("etcdserver: request is too large");
    },
    { requestBytesMax: 10 * 1024 * 1024 },
  ));

test("puts that exceed the quota are rejected until keys are deleted", () =>
  withEtcdNode(
    async (client) => {
      const value = "v".repeat(600);
      await put(client, "a", value);
      await expect(put(client, "b", value)).rejects.toThrow("database space exceeded");
      await expect(txn(client, { then: [opTxn({ then: [opPut("b", value)] })] })).rejects.toThrow(
        "database space exceeded",
      );
      await expect(txn(client, { else: [opPut("b", value)] })).rejects.toThrow("database space exceeded");
      await txn(client, { then: [opDelete("a")] });
      await put(client, "b", value);
      expect(await post(client, "maintenance/status")).toMatchObject({
        dbSizeQuota: "1000",
        version: "3.6.6",
        storageVersion: "3.6.0",
      });
    },
    { quotaBytes: 1000 },
  ));
