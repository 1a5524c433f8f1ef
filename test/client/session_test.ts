/** The sessions behind locks, kept leases and registrations: how each of them ends, and what remains afterwards. */
import { expect, test } from "bun:test";
import { type Client, connect, type ConnectOptions, type ProaError } from "../../src/connect.ts";
import { assert } from "../../src/lib/assert.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

/** Longer than any test waits, so that no renewal and no expiry can explain a result. */
const ttlMs = 600_000;

function newClient({ cluster }: Pick<Scene, "cluster">, options: ConnectOptions = {}): Client {
  return connect({ endpoints: cluster.nodes.map(({ endpoint }) => endpoint), ...options });
}

async function lossOf({ lost }: { readonly lost: AbortSignal }): Promise<ProaError> {
  await until("the loss is reported", () => lost.aborted);
  return lost.reason;
}

async function remains(client: Client): Promise<{ keys: number; leases: number }> {
  return { keys: (await client.range({})).items.length, leases: (await client.lease.list()).count };
}

async function leaseOf(client: Client, key: string): Promise<number> {
  return (await client.get(key))?.lease ?? 0;
}

/** Enables users, and returns a client that may use only the keys under `prefix`. */
async function restrictedClient(scene: Scene, prefix: string): Promise<{ root: Client; user: Client }> {
  const { admin } = scene.client;
  await admin.addUser({ name: "root", password: "root", roles: ["root"] });
  await admin.addRole({ name: "app", rights: [{ prefix, access: "readwrite" }] });
  await admin.addUser({ name: "app", password: "app", roles: ["app"] });
  await admin.setAuth(true);
  const as = (user: string): Client => newClient(scene, { credentials: { user, password: user } });
  return { root: as("root"), user: as("app") };
}

const removals: Record<string, [remove: (client: Client, key: string) => Promise<unknown>, problem: string]> = {
  "a delete": [(client, key) => client.delete(key), "its key was deleted"],
  "a range delete": [(client) => client.deleteRange({}), "its key was deleted"],
  "a put without the lease": [(client, key) => client.put(key, "v"), "its key was detached from its lease"],
  "a revocation": [async (client, key) => client.lease.revoke(await leaseOf(client, key)), "its lease has ended"],
};

for (const [name, [remove, problem]] of Object.entries(removals)) {
  test(`a holder with only the lock's permission learns of ${name}, and its release leaves nothing`, () =>
    inVirtualTime({ nodes: 1 }, async (scene) => {
      const { root, user } = await restrictedClient(scene, "/proa/lock/l/");
      for (const take of [() => user.lock("l", { ttlMs }), () => user.tryLock("l", { ttlMs, holders: 2 })]) {
        const lock = await take();
        assert(lock !== null, "a free lock was skipped");
        await remove(root, lock.key);
        expect(await lossOf(lock)).toMatchObject({ code: "LOCK_LOST", problem });
        const graceMs = lock.heldUntil - scene.world.timeline.now;
        expect(graceMs > 0 && graceMs <= 3000).toBe(true);
        await lock.release();
        expect(await remains(root)).toEqual({ keys: 0, leases: 0 });
      }
      for (const client of [root, user]) client.close();
    }));

  test(`a registered key returns after ${name}`, () =>
    inVirtualTime({ nodes: 1 }, async ({ client }) => {
      const changes: (string | null)[] = [];
      const onChange = (error: ProaError | null): number => changes.push(error?.problem ?? null);
      const registration = await client.register("k", "mine", { ttlMs, onChange });
      await client.revision();
      await remove(client, "k");
      await until(() => changes.length === 2);
      expect(changes).toEqual([problem, null]);
      expect([(await client.get("k"))?.text, (await leaseOf(client, "k")) > 0]).toEqual(["mine", true]);
      await registration.release();
      expect(await remains(client)).toEqual({ keys: 0, leases: 0 });
    }));
}

test("a holder learns of a deletion that was compacted while it was disconnected", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world, newSession }) => {
    const holder = newSession().library;
    const [kept, deleted] = [await holder.lock("kept", { ttlMs }), await holder.lock("deleted", { ttlMs })];
    await world.sleep(500);
    const resume = world.clients.at(-1)?.pause();
    await world.sleep(10_000); // its polls end
    await client.delete(deleted.key);
    await client.put("later", "v");
    await client.admin.compact();
    resume?.();
    expect((await lossOf(deleted)).reason).toBe("key_deleted");
    await world.sleep(10_000);
    expect(kept.lost.aborted).toBe(false);
  }));

test("a detached key is deleted although its holder never releases the lock, or releases it unaware", () =>
  inVirtualTime(async ({ client }) => {
    await client.put((await client.lock("l", { ttlMs })).key, "detached");
    const next = await client.lock("l", { ttlMs });
    await Promise.all([client.put(next.key, "detached"), next.release()]);
    expect(await remains(client)).toEqual({ keys: 0, leases: 0 });
  }));

test("a lock that has expired because its permission was withdrawn is released without an error", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { root, user } = await restrictedClient(scene, "/proa/lock/l/");
    const lock = await user.lock("l", { ttlMs: 2000 });
    await root.admin.changeUser("app", { revoke: ["app"] });
    await until(async () => (await remains(root)).leases === 0);
    expect(lock.lost.aborted).toBe(true);
    await lock.release();
    for (const client of [root, user]) client.close();
  }));

test("a waiter whose entry was detached or replaced joins the queue again", () =>
  inVirtualTime(async ({ client }) => {
    const first = await client.lock("l", { ttlMs });
    const waiting = client.lock("l", { ttlMs });
    const entry = await until(async () => (await client.locks())[0]?.waiters[0] ?? null);
    await Promise.all([client.put(entry.key, "detached"), first.release()]);
    const lock = await waiting;
    expect(lock.token).toBeGreaterThan(entry.token);
    expect(await remains(client)).toEqual({ keys: 1, leases: 1 });
  }));

test("simultaneous tries fill exactly the free places of a lock", () =>
  inVirtualTime(async (scene) => {
    const { client } = scene;
    const clients = [1, 2, 3, 4, 5].map(() => newClient(scene));
    for (const holders of [1, 3]) {
      const revision = await client.revision();
      const tries = await Promise.all(clients.map((each) => each.tryLock("l", { ttlMs, holders })));
      const locks = tries.filter((lock) => lock !== null);
      expect([locks.length, await remains(client)]).toEqual([holders, { keys: holders, leases: holders }]);
      // A loser has not even been in the queue.
      expect(await client.revision()).toBe(revision + holders);
      for (const lock of locks) expect((await client.get(lock.key))?.createRevision).toBe(lock.token);
      expect(await client.tryLock("l", { holders })).toBe(null);
      await Promise.all(locks.map((lock) => lock.release()));
    }
    for (const each of clients) each.close();
  }));

test("in a space, the loser of two tries never enters the queue", () =>
  inVirtualTime(async (scene) => {
    await scene.client.admin.createSpace({ name: "team" });
    using client = newClient(scene, { space: "team" });
    const revision = await client.revision();
    const tries = await Promise.all([client.tryLock("l", { ttlMs }), client.tryLock("l", { ttlMs })]);
    expect([tries.filter((lock) => lock !== null).length, await client.revision()]).toEqual([1, revision + 1]);
  }));

test("a registration that is released while it waits for a new lease ends", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, cluster, world }) => {
    const registration = await client.register("k", "v", { ttlMs: 1000 });
    for (const id of cluster.ids) cluster.kill(id);
    await world.sleep(5000);
    await rejection(registration.release());
    for (const id of cluster.ids) cluster.start(id);
    await world.sleep(20_000);
    expect(await remains(client)).toEqual({ keys: 0, leases: 0 });
  }));

test("a try reports an unreachable cluster, not a held lock", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, cluster }) => {
    for (const id of cluster.ids) cluster.kill(id);
    expect((await rejection(client.tryLock("l", { timeoutMs: 1000 }))).code).toBe("UNREACHABLE");
  }));

test("the newest registration has the key, and the older one takes it back when it disappears", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    const older = await client.register("k", "older", { ttlMs });
    const newer = await client.register("k", "newer", { ttlMs });
    await until(() => older.error?.reason === "key_taken");
    const revision = await client.revision();
    await world.sleep(10_000);
    expect([await client.revision(), newer.error]).toEqual([revision, null]);
    await newer.release();
    await until(() => older.error === null);
    expect((await client.get("k"))?.text).toBe("older");
    await Promise.all([client.put("k", "theirs", { ttlMs }), older.release()]);
    expect((await client.get("k"))?.text).toBe("theirs");
  }));

test("a registration refuses a key that is stored without a lease", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.put("k", "permanent");
    expect(await rejection(client.register("k", "v"))).toMatchObject({ code: "PRECONDITION_FAILED", applied: "no" });
    expect([(await client.get("k"))?.text, await remains(client)]).toEqual(["permanent", { keys: 1, leases: 0 }]);
  }));

test("a registered key returns after an outage that is longer than its TTL", () =>
  inVirtualTime({ heartbeatMs: 300 }, async ({ client, cluster, world }) => {
    const changes: (string | null)[] = [];
    await client.register("k", "v", { ttlMs: 2000, onChange: (error) => changes.push(error?.code ?? null) });
    for (const id of cluster.ids) cluster.pause(id);
    await world.sleep(20_000);
    for (const id of cluster.ids) cluster.resume(id);
    await until(() => changes.length === 2);
    await world.sleep(20_000);
    expect([changes, await remains(client)]).toEqual([["LEASE_LOST", null], { keys: 1, leases: 1 }]);
  }));

test("a registration reports a withdrawn permission once, and recovers when it is granted again", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { root, user } = await restrictedClient(scene, "app/");
    const changes: (string | null)[] = [];
    await user.register("app/k", "v", { ttlMs: 3000, onChange: (error) => changes.push(error?.code ?? null) });
    await root.admin.changeUser("app", { revoke: ["app"] });
    await scene.world.sleep(60_000);
    expect([changes, await root.get("app/k")]).toEqual([["FORBIDDEN"], null]);
    await root.admin.changeUser("app", { grant: ["app"] });
    await until(() => changes.at(-1) === null);
    expect((await root.get("app/k"))?.text).toBe("v");
    for (const client of [root, user]) client.close();
  }));

for (const how of ["stop()", "its signal", "client.close()"] as const) {
  test(`after ${how}, a kept lease is reported as lost before it expires, but not at once`, () =>
    inVirtualTime({ nodes: 1 }, async (scene) => {
      const [owner, stop] = [newClient(scene), new AbortController()];
      const kept = await owner.lease.keepAlive((await owner.lease.grant({ ttlMs: 4000 })).id, { signal: stop.signal });
      ({ "stop()": () => kept.stop(), "its signal": () => stop.abort(), "client.close()": () => owner.close() })[how]();
      expect([kept.ended.aborted, kept.lost.aborted]).toEqual([true, false]);
      expect((await lossOf(kept)).code).toBe("LEASE_LOST");
      expect(await scene.client.lease.timeToLive(kept.id)).not.toBe(null);
      owner.close();
    }));
}

test("a release ends a session, and is never reported as a loss", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    const lock = await client.lock("l", { ttlMs: 2000 });
    const kept = await client.lease.keepAlive((await client.lease.grant({ ttlMs: 2000 })).id);
    await world.sleep(500);
    kept.stop();
    await Promise.all([lock.release(), kept.revoke()]);
    await world.sleep(10_000);
    lock.check();
    for (const { ended, lost } of [lock, kept]) expect([ended.aborted, lost.aborted]).toEqual([true, false]);
  }));

test("a client that closes with release leaves no key and no lease, and its waiters reject", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const owner = newClient(scene);
    const lock = await owner.lock("l", { ttlMs });
    const waiting = rejection(owner.lock("l", { ttlMs }));
    await owner.election("e").campaign("v", { ttlMs });
    const registration = await owner.register("k", "v", { ttlMs });
    await owner.lease.keepAlive((await owner.lease.grant({ ttlMs })).id);
    expect(await remains(owner)).toEqual({ keys: 4, leases: 5 });
    await owner[Symbol.asyncDispose]();
    expect([(await waiting).code, registration.error?.code]).toEqual(["STOPPING", "LEASE_LOST"]);
    expect(lock.lost.aborted).toBe(true);
    expect(await remains(scene.client)).toEqual({ keys: 0, leases: 0 });
    expect((await rejection(owner.get("k"))).code).toBe("STOPPING");
  }));

test("await using keeps the error of its block when the release fails in an outage", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const work = async (): Promise<void> => {
      await using owner = newClient(scene);
      await owner.lock("held");
      await using _lock = await owner.lock("l");
      await using _registration = await owner.register("k", "v");
      await using _kept = await owner.lease.keepAlive((await owner.lease.grant({ ttlMs })).id);
      for (const id of scene.cluster.ids) scene.cluster.kill(id);
      throw new Error("the real error");
    };
    expect((await rejection(work())).message).toBe("the real error");
  }));
