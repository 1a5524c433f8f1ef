/** Locks in the client library against real nodes: queue order, tokens, semaphores, timeouts and partitioned holders. */
import { expect, test } from "bun:test";
import process from "node:process";
import { describeHolders, type LockState } from "../../src/client/leases/lock_entries.ts";
import { assert } from "../../src/lib/assert.ts";
import { ProaError } from "../../src/lib/errors.ts";
import type { Client, Lock } from "../../src/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

const ttlMs = 60_000;

/** How many hold the lock or wait for it. */
async function queueLength(client: Client, name: string): Promise<number> {
  return (await client.range({ prefix: `/proa/lock/${name}/` }, { keysOnly: true })).items.length;
}

/** Asks for the lock `count` times, each after the one before. */
async function inOrder(
  client: Client,
  { name, count, holders }: { readonly name: string; readonly count: number; readonly holders: number },
): Promise<readonly Promise<Lock>[]> {
  const locks: Promise<Lock>[] = [];
  for (let i = 1; i <= count; i++) {
    locks.push(client.lock(name, { ttlMs, holders }));
    for (let length = 0; length < i;) length = await queueLength(client, name);
  }
  return locks;
}

/** Whether `promise` has not ended, once the cluster has answered a question that was asked afterwards. */
async function isPending(client: Client, promise: Promise<unknown>): Promise<boolean> {
  let isOver = false;
  void promise.then(() => {
    isOver = true;
  });
  await client.revision();
  return !isOver;
}

test("clients acquire the lock in arrival order, with increasing tokens", () =>
  inVirtualTime(async ({ client }) => {
    const waiting = await inOrder(client, { name: "a", count: 4, holders: 1 });
    const tokens: number[] = [];
    for (const [at, promise] of waiting.entries()) {
      const lock = await promise;
      tokens.push(lock.token);
      expect((await client.get(lock.key))?.createRevision).toBe(lock.token);
      for (const later of waiting.slice(at + 1)) expect(await isPending(client, later)).toBe(true);
      await lock.release();
      await lock.release(); // once more does no harm
    }
    expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => a - b));
    expect(await queueLength(client, "a")).toBe(0);
    // Another name is another lock, also one that begins alike.
    await using first = await client.lock("a");
    await using second = await client.lock("a/b");
    expect(second.token).toBeGreaterThan(first.token);
  }));

test("a semaphore admits the configured number of holders, and each release admits the next waiter", () =>
  withSingleNode(async ({ client }) => {
    const waiting = await inOrder(client, { name: "s", count: 5, holders: 2 });
    const [first, second, third, fourth, fifth] = waiting;
    const locks = [await first, await second];
    expect(await isPending(client, Promise.race([third, fourth, fifth]))).toBe(true);
    await locks[0]?.release(); // not the last of those who hold it
    const next = await third;
    expect(await isPending(client, Promise.race([fourth, fifth]))).toBe(true);
    await Promise.all([next?.release(), locks[1]?.release()]);
    await Promise.all([fourth, fifth].map(async (promise) => (await promise)?.release()));
  }));

test("a client with another number of holders is refused, and leaves the queue", () =>
  inVirtualTime(async ({ client }) => {
    const refusals = [
      [() => client.lock("l"), () => client.lock("l", { holders: 2 })],
      [() => client.lock("l"), () => client.tryLock("l", { holders: 2 })],
      [() => client.election("l").campaign("a"), () => client.lock("l", { holders: 3, value: "b" })],
      [() => client.lock("l", { holders: 2, value: "a" }), () => client.lock("l", { holders: 3 })],
      [() => client.lock("l", { holders: 2 }), () => client.lock("l")],
      [() => client.lock("l", { holders: 2 }), () => client.oncePer("l", 60_000, () => expect.unreachable())],
    ];
    for (const [hold, ask] of refusals) {
      await using _held = await hold();
      const { code, message } = await rejection(ask());
      expect([code, await queueLength(client, "l")], message).toEqual(["PRECONDITION_FAILED", 1]);
    }
  }));

test("a semaphore waits behind an entry that may be exclusive, and behind a waiter with another number", () =>
  inVirtualTime(async ({ client, world }) => {
    for (const value of ["", JSON.stringify({ host: "old", pid: 1, holders: 1 })]) {
      await using _first = await client.lock("l", { holders: 3 });
      await client.put("/proa/lock/l/1", value);
      expect(await client.tryLock("l", { holders: 3 })).toBe(null);
      const waiting = client.lock("l", { holders: 3 });
      await world.sleep(1000);
      expect(await isPending(client, waiting)).toBe(true);
      await client.delete("/proa/lock/l/1");
      await (await waiting).release();
    }
  }));

test("lists holders and waiters, and notifies a waiter of the holder", () =>
  withSingleNode(async ({ client }) => {
    const leader = await client.election("e/1").campaign("10.0.0.7", { ttlMs });
    await client.lock("l", { ttlMs, command: "first", onWaiting: () => assert(false, "a free lock had a waiter") });
    const seen = await new Promise<LockState>((onWaiting, reject) => {
      client.lock("l", { ttlMs, command: "second", onWaiting }).catch(reject);
    });
    expect(seen.holders.map(({ command, pid }) => [command, pid])).toEqual([["first", process.pid]]);
    expect(seen.holders[0]?.user).not.toBe("unknown");
    expect(seen.waiters.map(({ command }) => command)).toEqual(["second"]);
    expect(await client.locks({ name: "l" })).toEqual([seen]);
    const [election, ...others] = await client.locks();
    expect([election?.name, others]).toEqual(["e/1", [seen]]);
    expect(election?.holders[0]).toMatchObject({ value: "10.0.0.7", token: leader.token, host: null });
  }));

test("an aborted waiter leaves the queue immediately and rejects with the abort reason", () =>
  withSingleNode(async ({ client }) => {
    const held = await client.lock("g", { ttlMs });
    const tooLate = await rejection(client.lock("g", { ttlMs, timeoutMs: 500 }));
    assert(tooLate instanceof ProaError, "an error of ours");
    const [listed] = await client.locks();
    assert(listed !== undefined, "no lock is listed");
    expect([tooLate.code, tooLate.exit, tooLate.message]).toEqual([
      "WAIT_TIMEOUT",
      124,
      `Cannot lock g: it was still held after 500 ms by ${describeHolders(listed)}`,
    ]);
    const stop = new AbortController();
    const stopped = client.lock("g", { ttlMs, signal: stop.signal });
    for (let length = 0; length < 2;) length = await queueLength(client, "g");
    stop.abort(new Error("changed my mind"));
    expect(String(await rejection(stopped))).toBe("Error: changed my mind");
    expect(await queueLength(client, "g")).toBe(1);
    for (const wrong of [{ ttlMs: 999 }, { holders: 0 }, { timeoutMs: 0 }]) {
      expect(await rejection(client.lock("g", wrong))).toMatchObject({ code: "INVALID_REQUEST" });
    }
    expect(await rejection(client.lock(""))).toMatchObject({ code: "INVALID_REQUEST" });
    client.close();
    expect(() => {
      held.check();
    }).toThrow("Cannot hold the lock g any longer: the client was closed");
  }));

test("a waiting client that loses its lease goes to the end of the queue", () =>
  withSingleNode(async ({ client }) => {
    const [held, unlucky, other] = await inOrder(client, { name: "w", count: 3, holders: 1 });
    const { items } = await client.range({ prefix: "/proa/lock/w/" });
    const places = items.toSorted((a, b) => a.createRevision - b.createRevision);
    await client.delete(places[1]?.keyText ?? "");
    const first = await held;
    await first?.release();
    const second = await other;
    assert(second !== undefined, "the one behind it has it");
    expect(second.token).toBe(places[2]?.createRevision ?? 0);
    await second.release();
    expect((await unlucky)?.token).toBeGreaterThan(second.token);
    await (await unlucky)?.release();
  }));

test("a waiter keeps its place when the history that it watches is compacted", () =>
  inVirtualTime(async ({ client, world, newSession }) => {
    const held = await client.lock("c", { ttlMs });
    const waiting = newSession().library.lock("c", { ttlMs });
    await world.sleep(1000);
    const token = (await client.locks())[0]?.waiters[0]?.token;
    const resume = world.clients.at(-1)?.pause();
    await world.sleep(10_000); // its polls end
    await held.release();
    await client.put("later", "v");
    await client.admin.compact();
    resume?.();
    expect((await waiting).token).toBe(token ?? 0);
  }));
