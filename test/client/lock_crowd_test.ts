/** What a long queue costs: requests and reads of the store, counted in virtual time. */
import { expect, test } from "bun:test";
import { windowSize } from "../../src/client/leases/election.ts";
import { onQueued } from "../../src/client/leases/lock.ts";
import { connect } from "../../src/connect.ts";
import { simulation } from "../../src/lib/simulation.ts";
import { linksBetween } from "../../src/sim/world/links.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

const ttlMs = 600_000;

const restoreLimit = () => (simulation.orderedKeysMax = Infinity);

/** The requests that the nodes have answered, and the queries that they have run, while `work` ran and settled. */
async function costOf({ cluster, world }: Scene, work: () => Promise<unknown>) {
  const sum = (countOf) => cluster.nodes.reduce((total, node) => total + countOf(node), 0);
  const requests = () =>
    sum(({ service }) => service.context.requests.rpcSamples.reduce((n, { value }) => n + value, 0));
  const reads = () => sum(({ node }) => node.metrics(0).counted.reads);
  await world.sleep(300); // a new holder begins to watch its key
  const before = { requests: requests(), reads: reads() };
  await work();
  await world.sleep(200);
  return { requests: requests() - before.requests, reads: reads() - before.reads };
}

/** Returns the holders and waiters in the order of the queue, once all of them wait. */
async function crowd({ client, world }: Scene, name: string, count: number, holders = 1) {
  const locks = Array.from({ length: count }, (_, at) => client.lock(name, { ttlMs, holders, command: `job${at}` }));
  for (const lock of locks) lock.catch(() => undefined);
  await until(async () => (await client.range({ prefix: `/proa/lock/${name}/` })).items.length >= count);
  await world.sleep(300);
  return locks;
}

for (const holders of [1, 5])
  test(`joining and handing over cost the same at any length with ${holders} holders`, () =>
    inVirtualTime(async (scene) => {
      const costs = [];
      for (const count of [10, 200]) {
        const locks = await crowd(scene, `l${count}`, count, holders);
        const handOver = async () => Promise.all([(await locks[0]).release(), locks[holders]]);
        const join = async () => void scene.client.lock(`l${count}`, { ttlMs, holders }).catch(() => undefined);
        costs.push([await costOf(scene, handOver), await costOf(scene, join)]);
      }
      expect(costs[1]).toEqual(costs[0]);
      expect(costs[0][1].requests).toBe(3); // the grant, the put and the oldest entry; the poll stays open
    }));

test("a semaphore behind an exclusive entry waits for that entry alone", () =>
  inVirtualTime(async (scene) => {
    const { client } = scene;
    await client.put("/proa/lock/l/etcd", "");
    const locks = await crowd(scene, "l", 20, 5);
    await client.put("/proa/lock/l/late", "");
    expect((await costOf(scene, () => client.delete("/proa/lock/l/late"))).requests).toBe(1);
    await client.delete("/proa/lock/l/etcd");
    await Promise.all(locks.slice(0, 5));
  }));

test("a semaphore finds an exclusive entry after hundreds of holders, also if the node cannot order the queue", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { client, world, newSession } = scene;
    const holders = 300;
    await Promise.all(await crowd(scene, "l", 260, holders));
    const { library } = newSession({});
    for (const keysMax of [Infinity, 100]) {
      simulation.orderedKeysMax = keysMax;
      await client.put("/proa/lock/l/etcd", "");
      const lock = library.lock("l", { holders });
      expect(await Promise.race([lock, world.sleep(1000).then(() => "waits")])).toBe("waits");
      await client.delete("/proa/lock/l/etcd");
      await (await lock).release();
    }
  }).finally(restoreLimit));

test("a semaphore does not hold the lock with a key that was deleted just after its turn was reported", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world, newSession }) => {
    const { library, machine } = newSession({});
    for (const name of ["a", "b"]) await client.put(`/proa/lock/l/${name}`, "");
    const locking = library.lock("l", { holders: 2, ttlMs });
    await world.sleep(500);
    const { key } = (await client.locks({ name: "l" }))[0].waiters.at(-1);
    const resume = machine.pause();
    await client.delete("/proa/lock/l/a");
    await client.txn({ then: [{ delete: key }, { delete: "/proa/lock/l/b" }] });
    resume();
    await using lock = await locking;
    expect(lock.key).not.toBe(key);
  }));

test("one revision that frees several places wakes as many waiters, and no more", () =>
  inVirtualTime(async (scene) => {
    const locks = await crowd(scene, "s", 40, 10);
    const held = new Set<number>();
    locks.forEach((lock, at) =>
      lock.then(
        () => held.add(at),
        () => undefined,
      ),
    );
    const first = await Promise.all(locks.slice(2, 9));
    await scene.client.txn({ then: first.map(({ key }) => ({ delete: key })) });
    await scene.world.sleep(100);
    expect([...held].toSorted((a, b) => a - b)).toEqual([...Array(17).keys()]);
  }));

test("a waiter in the middle of a queue notices at once that its key is gone, and joins the end", () =>
  inVirtualTime(async (scene) => {
    const { client, world } = scene;
    void (await crowd(scene, "l", 20));
    const waiters = async () => (await client.locks({ name: "l" }))[0].waiters;
    const [deleted, , detached] = (await waiters()).slice(5);
    await client.txn({ then: [{ delete: deleted.key }, { put: detached.key, value: "" }] });
    await world.sleep(200);
    const commands = (await waiters()).map(({ command }) => command);
    expect([commands.length, commands.slice(-2).toSorted()]).toEqual([19, [deleted.command, detached.command]]);
  }));

test("messages name the holders and count the waiters of a long queue", () =>
  inVirtualTime(async (scene) => {
    for (const [holders, others] of [
      [1, ""],
      [5, " and 2 more"],
      [30, " and 27 more"],
    ] as const) {
      void (await crowd(scene, `l${holders}`, 40, holders));
      const notes = [];
      const options = { holders, timeoutMs: 500, [onQueued]: (queue) => notes.push(queue) };
      const { message } = await rejection(scene.client.lock(`l${holders}`, options));
      const named = new RegExp(`job${Math.min(holders, 3) - 1}\\)${others}$`);
      expect(notes).toEqual([{ holders: expect.stringMatching(named), waiterCount: 41 - holders }]);
      expect(message).toEndWith(`still held after 500 ms by ${notes[0].holders}`);
    }
    await scene.client.lock("free", { holders: 1, [onQueued]: () => expect.unreachable() });
  }));

test("an observer follows each leader of a long queue, and catches up with a few requests", () =>
  inVirtualTime(async (scene) => {
    const { client } = scene;
    const leaders = client.election("e").observe();
    const next = async () => (await leaders.next()).value?.value ?? null;
    expect(await next()).toBeNull();
    const names = Array.from({ length: 150 }, (_, at) => `${150 - at}`);
    await Promise.all(names.map((name) => client.put(`/proa/lock/e/${name}`, "old")));
    await Promise.all(names.slice(1).map((name) => client.put(`/proa/lock/e/${name}`, name)));
    await client.delete("/proa/lock/e/140");
    await Promise.all(names.map((name) => client.delete(`/proa/lock/e/${name}`)));
    const seen = [];
    const catchUp = async () => {
      do seen.push(await next());
      while (seen.at(-1) !== null);
    };
    expect((await costOf(scene, catchUp)).requests).toBeLessThan(10);
    expect(seen).toEqual(["old", ...names.slice(1).filter((name) => name !== "140"), null]);
    await leaders.return();
  }));

test("a waiter gets its turn although no node has memory for its poll", () =>
  inVirtualTime(async ({ client, cluster, world }) => {
    const first = await client.lock("l", { ttlMs });
    const other = connect({ endpoints: cluster.nodes.map(({ endpoint }) => endpoint) });
    await other.revision();
    for (const { service } of cluster.nodes) {
      const { holdings } = service.context.memory;
      holdings.open("watches", { owner: "", connection: {} }).resize(holdings.limits.sharedBytesMax);
      for (const size of [2 ** 20, 1])
        for (let at = 0; holdings.tryHold("watches", { owner: `${size} ${at}`, connection: {} }, size);) at++;
    }
    const refusals = () =>
      cluster.nodes.reduce((sum, { service }) => sum + service.context.memory.holdings.refusals, 0);
    const second = other.lock("l", { ttlMs });
    expect(await Promise.race([second, world.sleep(5000).then(() => "waiting")])).toBe("waiting");
    expect(refusals()).toBeWithin(3, 20);
    await first.release();
    expect((await second).token).toBe(first.token + 1);
    other.close();
  }));

/** Starts a waiter for the lock `l` whose client reaches only the follower, until `reconnect` is called. */
async function waitOnFollower({ world, follower, cluster, newSession }: Scene) {
  const { machine, library } = newSession();
  const others = cluster.ids.filter((id) => id !== follower.id);
  const reconnect = world.sockets.blocked.add(linksBetween([machine.process.id], others));
  const waiting = library.lock("l", { ttlMs });
  waiting.catch(() => undefined);
  await world.sleep(2500);
  return { waiting, reconnect };
}

test("a waiter whose poll is refused does not take its turn from a follower that lags", () =>
  inVirtualTime(async (scene) => {
    const { client, follower, world } = scene;
    const first = await client.lock("l", { ttlMs });
    follower.service.context.limits.watchersMax = 0;
    const { waiting, reconnect } = await waitOnFollower(scene);
    await first.release();
    const released = await client.revision();
    await until(() => follower.node.view(0).revision === released);
    world.stateOf(follower).laggingGroup = 0;
    await client.deleteRange({ prefix: "/proa/lock/l/" });
    const third = await client.lock("l", { ttlMs });
    expect(await Promise.race([waiting, world.sleep(3000).then(() => "waiting")])).toBe("waiting");
    world.stateOf(follower).laggingGroup = undefined;
    reconnect();
    await third.release();
    expect((await waiting).token).toBeGreaterThan(third.token);
  }));

test.each(["is cut off", "lags"])("a waiter whose node %s gets its turn from another node", (fault) =>
  inVirtualTime(async (scene) => {
    const { client, cluster, follower, world } = scene;
    const first = await client.lock("l", { ttlMs });
    const { waiting, reconnect } = await waitOnFollower(scene);
    reconnect();
    if (fault === "lags") world.stateOf(follower).laggingGroup = 0;
    else await cluster.isolate(follower.id);
    await first.release();
    expect(await Promise.race([waiting, world.sleep(12_000)])).toMatchObject({ token: first.token + 1 });
  }),
);

test("a wait that is aborted while its client reaches no node leaves the queue after the outage", () =>
  inVirtualTime(async ({ client, cluster, world, newSession }) => {
    const { key } = await client.lock("l", { ttlMs });
    const { library } = newSession();
    const controller = new AbortController();
    const waiting = rejection(library.lock("l", { ttlMs, signal: controller.signal }));
    const entries = async () => (await client.range({ prefix: "/proa/lock/l/" })).items;
    await until(async () => (await entries()).length === 2);
    for (const id of cluster.ids) cluster.kill(id);
    controller.abort();
    await waiting;
    await world.sleep(25_000); // longer than a release
    for (const id of cluster.ids) cluster.start(id);
    await until(async () => (await entries()).length === 1);
    expect(await client.get(key)).not.toBeNull();
  }));

test("an observer puts a new candidate after the candidates that it has not read yet", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const early = Array.from({ length: windowSize + 2 }, (_, at) => `${at}`);
    for (const name of early) await client.put(`/proa/lock/e/${name}`, name);
    const seen = [];
    for await (const { value } of client.election("e").observe()) {
      if (seen.push(value) > early.length) break;
      await client.delete(`/proa/lock/e/${value}`);
      if (seen.length === 1) await client.put("/proa/lock/e/late", "late");
      if (value === "late") break;
    }
    expect(seen).toEqual([...early, "late"]);
  }));

test("a follower learns of a release without waiting for the next entry", () =>
  inVirtualTime(async ({ client, follower, world }) => {
    const lagOf = async (key: string): Promise<number> => {
      await world.sleep(300);
      const applied = Promise.withResolvers<number>();
      const stop = follower.node.onRevision(0, () => applied.resolve(world.timeline.now));
      const startedAt = world.timeline.now;
      await client.delete(key);
      return (await applied.promise.finally(stop)) - startedAt;
    };
    const lags = { leased: 0, plain: 0 };
    for (let round = 0; round < 10; round++) {
      await Promise.all([client.put("leased", "", { ttlMs }), client.put("plain", "")]);
      for (const key of ["leased", "plain"]) lags[key] += await lagOf(key);
    }
    expect(lags.leased).toBeLessThan(0.8 * lags.plain);
  }));

test("a past leader is read from a queue of several pages on a node that cannot order it", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { revision } = await client.put("/proa/lock/e/z", "first");
    await Promise.all(Array.from({ length: 1100 }, (_, at) => client.put(`/proa/lock/e/${at}`.padEnd(8000), "")));
    expect((await client.range({ prefix: "/proa/lock/e/" }, { keysOnly: true })).next).not.toBe(null);
    const past = await client.revision();
    await client.delete("/proa/lock/e/z");
    simulation.orderedKeysMax = 1000;
    expect(await client.election("e").leader({ revision: past })).toEqual({ value: "first", token: revision });
  }).finally(restoreLimit));
