/** Calls of the Lock and Election services whose node becomes unavailable while they wait. */
import { expect, test } from "bun:test";
import { grpcCodes } from "../../../src/net/http2/mod.ts";
import { linksBetween } from "../../../src/sim/world/links.ts";
import type { Scene } from "../../cluster/virtual_cluster.ts";
import { rejection } from "../../helpers/errors.ts";
import { until } from "../../helpers/until.ts";
import { bytes, type EtcdClient, text, withEtcdCluster } from "./etcd_cluster.ts";
import { put, range } from "./kv_calls.ts";

const name = bytes("job");
const lock = (client: EtcdClient, lease: number) => client.invoke("Lock/Lock", { name, lease });
const queued = async (client: EtcdClient) => (await range(client, "job/", "job0")).found;

/** Lease 1 holds the lock, and lease 2 exists. `stranded` is a client of the follower, and `healthy` of the leader. */
function withHolder(use: (scene: Scene & Record<"stranded" | "healthy", EtcdClient>) => Promise<void>) {
  return withEtcdCluster(async (stranded, scene) => {
    const healthy = scene.clients[scene.leader.id - 1];
    for (const ID of [1, 2]) await healthy.invoke("Lease/LeaseGrant", { ID, TTL: 600 });
    await lock(healthy, 1);
    await use({ ...scene, stranded, healthy });
  });
}

const untilPolls = ({ follower }: Scene, count = 1) => until(() => follower.service.context.watches.count === count);
const release = (client: EtcdClient) => client.invoke("Lease/LeaseRevoke", { ID: 1 });

/** Each returns the function that ends the fault. */
const faults = {
  "is cut off": async ({ cluster, follower }: Scene) => {
    await cluster.isolate(follower.id);
    return () => cluster.heal();
  },
  lags: ({ world, follower }: Scene) => {
    world.stateOf(follower).laggingGroup = 0;
    return () => (world.stateOf(follower).laggingGroup = undefined);
  },
};

for (const [fault, strike] of Object.entries(faults))
  test.each(["Lock/Lock", "Election/Campaign"])(
    `%s and Observe fail when their node ${fault}, and the key goes`,
    (method) =>
      withHolder(async (scene) => {
        const { stranded, healthy, world } = scene;
        const observer = stranded.stream("Election/Observe");
        observer.send({ name });
        const waiting = rejection(stranded.invoke(method, { name, lease: 2 }));
        await untilPolls(scene, 2);
        const heal = await strike(scene);
        await release(healthy);
        const errors = await Promise.race([Promise.all([waiting, observer.ended()]), world.sleep(7000)]);
        expect(errors).toMatchObject([{ code: grpcCodes.unavailable }, { code: grpcCodes.unavailable }]);
        await world.sleep(20_000); // longer than any request
        expect(await queued(healthy)).toBe("job/2=");
        heal();
        await until(async () => (await queued(healthy)) === "");
      }),
  );

test("a waiter outlasts an idle poll and an election", () =>
  withHolder(async ({ stranded, cluster, leader, world }) => {
    const waiting = lock(stranded, 2).then(({ key }) => text(key), String);
    await world.sleep(65_000);
    cluster.pause(leader.id);
    await world.sleep(10_000);
    await release(stranded);
    expect(await waiting).toBe("job/2");
  }));

test.each([true, false])(
  "a client that calls another node keeps its place; granted before the return: %p",
  (isGranted) =>
    withHolder(async (scene) => {
      const { stranded, healthy, cluster, follower, world } = scene;
      const waiting = rejection(stranded.invoke("Election/Campaign", { name, lease: 2, value: bytes("first") }));
      await untilPolls(scene);
      const later = await put(healthy, "job/later", "");
      await cluster.isolate(follower.id);
      await waiting;
      const retry = healthy.invoke("Election/Campaign", { name, lease: 2, value: bytes("second") });
      if (isGranted) await Promise.all([retry, release(healthy)]);
      await world.sleep(100);
      cluster.heal();
      await world.sleep(5000);
      if (!isGranted) await release(healthy);
      expect((await retry).leader.rev).toBe(later.revision - 1);
      expect(await queued(healthy)).toBe("job/2=second job/later=");
    }),
);

test("a repeated call whose node is cut off too leaves the queue", () =>
  withHolder(async (scene) => {
    const { stranded, healthy, cluster, follower } = scene;
    await put(healthy, "job/2", "", { lease: 2 });
    const waiting = rejection(lock(stranded, 2));
    await untilPolls(scene);
    await cluster.isolate(follower.id);
    await Promise.all([waiting, release(healthy)]);
    cluster.heal();
    await until(async () => (await queued(healthy)) === "");
  }));

test("a call that never learns whether it has joined reports a timeout, and leaves the queue", () =>
  withHolder(async ({ stranded, healthy, cluster, leader, follower, world }) => {
    const { last_index: before } = leader.node.status(0);
    const waiting = rejection(lock(stranded, 2));
    while (leader.node.status(0).last_index === before) await world.sleep(0.1);
    const reconnect = world.sockets.blocked.add(linksBetween([follower.id], cluster.ids));
    await cluster.isolate(follower.id);
    expect((await waiting).message).toBe("etcdserver: request timed out");
    await release(healthy);
    expect(await queued(healthy)).toBe("job/2=");
    reconnect();
    cluster.heal();
    await until(async () => (await queued(healthy)) === "");
  }));

test("a call that is cancelled while its node is cut off leaves the queue", () =>
  withHolder(async (scene) => {
    const { healthy, cluster, follower, world, newSession } = scene;
    const call = newSession().open(follower, "Lock/Lock", Infinity, { onMessage() {}, onEnd() {} });
    call.send({ name, lease: 2 });
    await untilPolls(scene);
    await cluster.loseLeader(follower.id);
    call.cancel();
    await release(healthy);
    await world.sleep(20_000);
    cluster.heal();
    await until(async () => (await queued(healthy)) === "");
  }));

test("a waiter fails when its node goes out of service", () =>
  withHolder(async (scene) => {
    const waiting = rejection(lock(scene.stranded, 2));
    await untilPolls(scene);
    const outOfService = { kind: "corrupt", node: scene.follower.id, message: "its state differs" };
    Object.defineProperty(scene.follower.node.health, "outOfService", { get: () => outOfService, set() {} });
    expect(await Promise.race([waiting, scene.world.sleep(2000)])).toMatchObject({ code: grpcCodes.unavailable });
  }));
