/** Leases, locks and elections over the etcd API. These tests also pass on a real etcd: see REAL_ETCD_PORT in etcd_cluster.ts. */
import { expect, test } from "bun:test";
import type { Id } from "../../../src/protocols/etcd/proto/schema.ts";
import { grpcCodes } from "../../../src/net/http2/mod.ts";
import type { EtcdClient } from "./etcd_cluster.ts";
import { bytes, onEtcd, text } from "./etcd_cluster.ts";
import { put, range } from "./kv_calls.ts";
import { rejection } from "../../helpers/errors.ts";

const grant = (client: EtcdClient, TTL: number, ID: Id = 0) => client.invoke("Lease/LeaseGrant", { TTL, ID });
const revoke = (client: EtcdClient, ID: Id) => client.invoke("Lease/LeaseRevoke", { ID });
const timeToLive = (client: EtcdClient, ID: Id) => client.invoke("Lease/LeaseTimeToLive", { ID, keys: true });

test("a lease can be granted and inspected, and revoking it deletes its keys", () =>
  onEtcd(async (client) => {
    const { ID, TTL } = await grant(client, 60);
    expect(TTL).toBe(60);
    await put(client, "l1", "v", { lease: ID });
    await put(client, "l2", "v", { lease: ID });
    const shown = await timeToLive(client, ID);
    expect([shown.ID, shown.grantedTTL, shown.keys.map(text).sort()]).toEqual([ID, 60, ["l1", "l2"]]);
    expect(shown.TTL > 50 && shown.TTL <= 60).toBe(true);
    const { leases } = await client.invoke("Lease/LeaseLeases", {});
    expect(leases.map((lease) => lease.ID)).toContain(ID);
    await revoke(client, ID);
    expect(await range(client, "l1", "l3")).toMatchObject({ count: 0 });
    await expect(revoke(client, ID)).rejects.toThrow("etcdserver: requested lease not found");
    expect(await timeToLive(client, ID)).toMatchObject({ ID, TTL: -1, grantedTTL: 0 });
  }));

test("a grant uses the client's lease ID and TTL if they are valid", () =>
  onEtcd(async (client) => {
    expect(await grant(client, 100, 4711)).toMatchObject({ ID: 4711, TTL: 100 });
    await expect(grant(client, 100, 4711)).rejects.toThrow("etcdserver: lease already exists");
    await revoke(client, 4711);
    expect((await grant(client, 0)).TTL).toBe(2);
    await expect(grant(client, 9_000_000_001)).rejects.toThrow("etcdserver: too large lease TTL");
    await expect(revoke(client, 2n ** 62n)).rejects.toThrow("etcdserver: requested lease not found");
  }));

test("a keep-alive stream responds in order, with TTL 0 for unknown leases, and ends on half-close", () =>
  onEtcd(async (client) => {
    const { ID } = await grant(client, 30);
    const stream = client.stream("Lease/LeaseKeepAlive");
    const unknown = 2n ** 62n + 1n;
    for (const id of [ID, unknown, ID]) stream.send({ ID: id });
    stream.halfClose();
    const answers = [await stream.next(), await stream.next(), await stream.next()];
    expect(answers.map((answer) => [answer.ID, answer.TTL])).toEqual([
      [ID, 30],
      [unknown, 0],
      [ID, 30],
    ]);
    expect(await stream.ended()).toBeNull();
  }));

test("a lock has one holder and passes to the next waiter on unlock", () =>
  onEtcd(async (client) => {
    const lock = async () => client.invoke("Lock/Lock", { name: bytes("m"), lease: (await grant(client, 60)).ID });
    const first = await lock();
    expect(text(first.key)).toMatch(/^m\/[0-9a-f]+$/);
    let isHeld = false;
    const second = lock().finally(() => (isHeld = true));
    while ((await range(client, "m/", "m0")).count < 2);
    expect(isHeld).toBe(false);
    const error = await rejection(client.invoke("Lock/Lock", { name: bytes("m"), lease: 4242 }));
    expect(error).toMatchObject({ code: grpcCodes.unknown, message: "etcdserver: requested lease not found" });
    await client.invoke("Lock/Unlock", { key: first.key });
    expect(text((await second).key)).not.toBe(text(first.key));
  }));

test("an election has one leader, which can proclaim and resign", () =>
  onEtcd(async (client) => {
    const name = bytes("boss");
    const leader = () => client.invoke("Election/Leader", { name });
    const campaign = async (value: string) =>
      client.invoke("Election/Campaign", { name, lease: (await grant(client, 60)).ID, value: bytes(value) });
    await expect(leader()).rejects.toThrow("election: no leader");
    const observed = client.stream("Election/Observe");
    observed.send({ name });
    observed.halfClose(); // newer versions of gRPC for Go start the call only then
    const first = await campaign("ada");
    const second = campaign("ben");
    expect(text((await observed.next()).kv?.value)).toBe("ada");
    await client.invoke("Election/Proclaim", { leader: first.leader, value: bytes("ada again") });
    expect(text((await observed.next()).kv?.value)).toBe("ada again");
    const { value, lease } = (await leader()).kv;
    expect([text(value), lease]).toEqual(["ada again", first.leader.lease]);
    await client.invoke("Election/Resign", { leader: first.leader });
    await second;
    expect(text((await observed.next()).kv?.value)).toBe("ben");
    await expect(client.invoke("Election/Proclaim", { leader: first.leader, value: bytes("late") })).rejects.toThrow(
      "election: not leader",
    );
    observed.cancel();
  }));
