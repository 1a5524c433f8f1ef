/** Puts, ranges and deletes over the etcd API. Tests that use `onEtcd` also pass on a real etcd: see REAL_ETCD_PORT in etcd_cluster.ts. */
import { expect, test } from "bun:test";
import { sortOrders, sortTargets } from "../../../src/protocols/etcd/proto/kv_messages.ts";
import { onEtcd, withEtcdCluster } from "./etcd_cluster.ts";
import { put, range, remove } from "./kv_calls.ts";
import { rejection } from "../../helpers/errors.ts";

const zero = "\0";
const descending = sortOrders.indexOf("DESCEND");

test("a put increments the revision and can return the previous value", () =>
  onEtcd(async (client) => {
    const { revision, before } = await put(client, "a", "1");
    expect(before).toBeNull();
    expect(await put(client, "a", "2", { prev_kv: true })).toEqual({ revision: revision + 1, before: "1" });
    expect(await put(client, "b", "3", { prev_kv: true })).toEqual({ revision: revision + 2, before: null });
    expect(await range(client, "a")).toEqual({ found: "a=2", count: 1, more: false, revision: revision + 2 });
    expect(await range(client, "a", null, { revision })).toMatchObject({ found: "a=1" });
    expect(await range(client, "none")).toMatchObject({ found: "", count: 0 });
  }));

test("a serializable get matches a linearizable get, even if the key ends in the flag's bytes", () =>
  onEtcd(async (client) => {
    for (const key of ["a", "b8\u0001"]) {
      const { revision } = await put(client, key, "1");
      for (const serializable of [false, true])
        expect(await range(client, key, null, { serializable })).toMatchObject({
          found: `${key}=1`,
          count: 1,
          revision,
        });
    }
    expect(await range(client, "none", null, { serializable: true })).toMatchObject({ found: "", count: 0 });
  }));

test("a range counts all matching keys regardless of its limit", () =>
  onEtcd(async (client) => {
    for (const key of ["p1", "p2", "p3", "q"]) await put(client, key, key);
    expect(await range(client, "p", "q")).toMatchObject({ found: "p1=p1 p2=p2 p3=p3", count: 3, more: false });
    expect(await range(client, "p", "q", { limit: 2 })).toMatchObject({ found: "p1=p1 p2=p2", count: 3, more: true });
    expect(await range(client, "p", "q", { limit: 3 })).toMatchObject({ count: 3, more: false });
    expect(await range(client, "p2", zero, { keys_only: true })).toMatchObject({ found: "p2= p3= q=", count: 3 });
    expect(await range(client, zero, zero, { count_only: true })).toMatchObject({ found: "", count: 4, more: false });
    expect(await range(client, "q", "p")).toMatchObject({ found: "", count: 0 });
  }));

test("a range is sorted and filtered before the limit is applied", () =>
  onEtcd(async (client) => {
    const first = await put(client, "c", "1");
    await put(client, "a", "3");
    const third = await put(client, "b", "2");
    await put(client, "c", "1");
    const sorted = (target: (typeof sortTargets)[number], limit = 0, order = descending): ReturnType<typeof range> =>
      range(client, "a", "d", { sort_order: order, sort_target: sortTargets.indexOf(target), limit });
    expect(await sorted("KEY", 2)).toMatchObject({ found: "c=1 b=2", more: true, count: 3 });
    expect(await sorted("MOD", 1)).toMatchObject({ found: "c=1" });
    expect(await sorted("CREATE", 1, 1)).toMatchObject({ found: "c=1", more: true });
    expect(await sorted("VALUE")).toMatchObject({ found: "a=3 b=2 c=1" });
    expect(await sorted("VERSION", 1)).toMatchObject({ found: "c=1" });
    // Without an order those are sorted that come first by their keys, and one more.
    expect(await sorted("VALUE", 1, 0)).toMatchObject({ found: "b=2", more: true, count: 3 });
    const old = { max_create_revision: third.revision, min_create_revision: first.revision + 1 };
    expect(await range(client, "a", "d", old)).toMatchObject({ found: "a=3 b=2" });
    expect(await range(client, "a", "d", { max_mod_revision: third.revision })).toMatchObject({
      found: "a=3 b=2",
      count: 3,
    });
  }));

test("a put can keep the value or the lease of its key", () =>
  onEtcd(async (client) => {
    await expect(put(client, "k", "", { ignore_value: true })).rejects.toThrow("etcdserver: key not found");
    await put(client, "k", "v");
    await expect(put(client, "k", "w", { ignore_value: true })).rejects.toThrow("etcdserver: value is provided");
    expect(await put(client, "k", "", { ignore_value: true, prev_kv: true })).toMatchObject({ before: "v" });
    await put(client, "k", "w", { ignore_lease: true });
    expect(await range(client, "k")).toMatchObject({ found: "k=w" });
  }));

test("a delete returns the number of deleted keys and their previous values", () =>
  onEtcd(async (client) => {
    for (const key of ["a", "b", "c"]) await put(client, key, key);
    expect(await remove(client, "b")).toEqual({ deleted: 1, before: "b=b" });
    expect(await remove(client, "b")).toEqual({ deleted: 0, before: "" });
    expect(await remove(client, "a", zero)).toEqual({ deleted: 2, before: "a=a c=c" });
  }));

test("invalid reads and writes fail with etcd's error messages", () =>
  onEtcd(async (client) => {
    await expect(put(client, "", "v")).rejects.toThrow("etcdserver: key is not provided");
    await expect(range(client, "")).rejects.toThrow("etcdserver: key is not provided");
    await expect(range(client, "a", null, { revision: 1e9 })).rejects.toThrow("required revision is a future revision");
    await expect(put(client, "a", "v", { lease: 4242 })).rejects.toThrow("etcdserver: requested lease not found");
  }));

test(
  "a 9 MiB range is returned in full, and an oversized put is rejected",
  () =>
    onEtcd(async (client) => {
      const large = "v".repeat(1024 * 1024);
      await Promise.all(["1", "2", "3", "4", "5", "6", "7", "8", "9"].map((name) => put(client, `big/${name}`, large)));
      const { found, count } = await range(client, "big/", "big0");
      expect([found.length, count]).toEqual([9 * (large.length + 6) + 8, 9]);
      await expect(put(client, "k", `${large}${large.slice(0, 900_000)}`)).rejects.toThrow(
        "etcdserver: request is too large",
      );
    }),
  60_000,
);

test("a follower returns the same results as the leader", () =>
  withEtcdCluster(async (client, { clients }) => {
    expect((await rejection(range(client, "a", null, { sort_order: 7 }))).message).toContain(
      "etcdserver: invalid sort option",
    );
    const { revision } = await put(client, "a", "1");
    for (const other of clients)
      expect(await range(other, "a", "b")).toMatchObject({ found: "a=1", count: 1, revision });
  }));
