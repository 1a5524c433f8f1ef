/** What a cluster does when the memory of a member runs short. All times are virtual. */
import { expect, test } from "bun:test";
import { defaultSegmentLimits } from "../../src/storage/mod.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

const value = "v".repeat(10_000);
/** Leaves about 300 kB for keys and history. */
const smallLimitBytes = 1_000_000;
/** Keeps `value` in memory, so that a few of them fill it. */
const inMemory = { heartbeatMs: 300, values: { limits: { ...defaultSegmentLimits, valueBytesMin: 2 ** 20 } } };

test("overwrites shorten the history to what a follower's memory allows, and a watcher misses none", () =>
  inVirtualTime(inMemory, async ({ world, follower, newSession }) => {
    world.stateOf(follower).memoryLimitBytes = smallLimitBytes;
    await world.sleep(7000);
    const { library } = newSession();
    const { revision } = await library.put("k", value);
    const watched = (async () => {
      let count = 0;
      for await (const { events } of newSession().library.watch({ key: "k" }, { from: revision + 1 }))
        if ((count += events.length) >= 100) break;
      return count;
    })();
    for (let count = 0; count < 100; count++) await library.put("k", value);
    expect(await watched).toBe(100);
    const { history } = follower.node.storeOf(0).memory;
    expect(history).toBeGreaterThan(200_000);
    expect(history).toBeLessThan(300_000);
  }));

test("the memory alarm clears when the host raises the limit", () =>
  inVirtualTime(inMemory, async ({ world, follower, newSession }) => {
    const { library } = newSession();
    await library.put("large", value.repeat(40));
    world.stateOf(follower).memoryLimitBytes = smallLimitBytes;
    await world.sleep(7000);
    expect(await library.put("k", value).catch(String)).toContain("low on memory");
    world.stateOf(follower).memoryLimitBytes = 10 * smallLimitBytes;
    await world.sleep(7000);
    expect((await library.put("k", value)).revision).toBe(3);
  }));

test("the history of an idle space yields to new keys in another space", () =>
  inVirtualTime(inMemory, async ({ world, leader, newSession }) => {
    const { library } = newSession();
    await library.admin.createSpace({ name: "s" });
    for (const host of world.hosts) world.stateOf(host).memoryLimitBytes = smallLimitBytes;
    for (let count = 0; count < 22; count++) await library.put("k", value);
    await world.sleep(7000);
    const other = newSession({ space: "s" }).library;
    for (let count = 0; count < 20; count++) {
      await other.put(`k${count}`, value);
      await world.sleep(1000);
    }
    expect(leader.node.storeOf(0).memory.history).toBeLessThan(100_000);
  }));

test("while snapshots keep too many replaced versions, the newest download ends and a new one waits", () =>
  inVirtualTime({ limits: { memoryLimitBytes: 2_000_000 } }, async ({ world, leader, newSession }) => {
    const { library } = newSession();
    const putAll = () => Promise.all(Array.from({ length: 900 }, (_, key) => library.put(`k${key}`, "")));
    const { snapshots, memory, clock } = leader.service.context;
    await putAll();
    const [oldest, newest] = [await snapshots.open(), await snapshots.open()].map((snapshot) => snapshot.stream());
    await putAll();
    await library.admin.compact((await library.put("last", "")).revision);
    await world.sleep(4000);
    expect(String(await rejection(Array.fromAsync(newest)))).toContain("interrupted");
    expect(memory.usedBytes).toBeGreaterThan(900 * 250);
    expect(String(await rejection(snapshots.open(0, clock.now() + 500)))).toContain("held the node's memory");
    expect((await Array.fromAsync(oldest)).length).toBeGreaterThan(0);
    (await snapshots.open(0, clock.now() + 5000)).close();
    await world.sleep(2000);
    expect(memory.usedBytes).toBe(0);
  }));

test("a snapshot that is cancelled before its stream is read fails that stream", () =>
  inVirtualTime({ nodes: 1 }, async ({ world, leader }) => {
    const { snapshots } = leader.service.context;
    const snapshot = await snapshots.open();
    snapshots.stop();
    const outcome = await Promise.race([rejection(Array.fromAsync(snapshot.stream())), world.sleep(120_000)]);
    expect(String(outcome)).toContain("interrupted");
  }));

/** Stores a response of about 10 kB. */
const readInWrite = { then: [{ get: "k" }, { delete: "none" }] };

test("stored responses are evicted to what a follower's memory allows", () =>
  inVirtualTime(inMemory, async ({ world, follower, newSession }) => {
    world.stateOf(follower).memoryLimitBytes = smallLimitBytes;
    await world.sleep(7000);
    const { library } = newSession();
    await library.put("k", value);
    const sizes = [];
    for (let count = 0; count < 100; count++) {
      await library.txn(readInWrite);
      sizes.push(follower.node.storeOf(0).memory.responses);
    }
    expect(Math.max(...sizes)).toBeLessThan(300_000);
    expect(Math.min(...sizes.slice(30))).toBeGreaterThan(150_000);
  }));

test("the responses of all spaces together stay within the memory of a member that is down", () =>
  inVirtualTime(inMemory, async ({ cluster, world, leader, follower, newSession }) => {
    for (const name of ["a", "b"]) await newSession().library.admin.createSpace({ name });
    world.stateOf(follower).memoryLimitBytes = smallLimitBytes;
    await world.sleep(7000);
    cluster.kill(follower.id);
    await world.sleep(7000);
    for (const space of ["default", "a", "b"]) {
      const { library } = newSession({ space });
      await library.put("k", value);
      for (let count = 0; count < 25; count++) await library.txn(readInWrite);
    }
    await world.sleep(2000);
    const { node } = leader;
    expect(node.hostedGroups.reduce((sum, id) => sum + node.storeOf(id).memory.responses, 0)).toBeLessThan(300_000);
  }));

test("the responses of an idle space yield to new keys in another space", () =>
  inVirtualTime(inMemory, async ({ world, leader, newSession }) => {
    await newSession().library.admin.createSpace({ name: "s" });
    for (const host of world.hosts) world.stateOf(host).memoryLimitBytes = smallLimitBytes;
    const other = newSession({ space: "s" }).library;
    await other.put("k", value);
    for (let count = 0; count < 20; count++) await other.txn(readInWrite);
    await world.sleep(7000);
    const responses = () => leader.node.storeOf(leader.node.spaces.list[0].id).memory.responses;
    expect(responses()).toBeGreaterThan(200_000);
    const { library } = newSession();
    for (let count = 0; count < 20; count++) await library.put(`k${count}`, value);
    await world.sleep(3000);
    expect(responses()).toBeLessThan(70_000);
  }));
