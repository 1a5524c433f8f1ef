/** Scheduled backups to a directory: settings, status, and the outcome of each step. */
import { expect, test } from "bun:test";
import { statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ownCaller } from "../../../src/service/access/access.ts";
import { backupName } from "../../../src/service/backup/listing.ts";
import { changeRecords } from "../../../src/service/cluster/records.ts";
import { backupStatus, resultRecord, scheduleIn, scheduleRecord } from "../../../src/service/backup/schedule.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { assert } from "../../../src/lib/assert.ts";
import { caRecord } from "../../../src/service/join/join_records.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { basic, enableUsers, errorIn, send } from "../../service/users.ts";
import { shiftWallClock } from "../../../src/sim/whole/faults.ts";
import { withSingleNode, type TestNode } from "../../cluster/single_node.ts";
import { inVirtualTime, type Scene } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";

const threeNodes = { heartbeatMs: 300 };
const oneNode = { ...threeNodes, nodes: 1 };

test("a node validates the settings, writes private files and reports the state of its backups", () =>
  inTempDirectory((directory) =>
    withSingleNode(async (single) => {
      await enableUsers(single);
      const { url, node } = single;
      const headers = basic("root");
      const set = (body: unknown) => send(url, "PATCH /v1/settings", { body, headers });
      for (const [body, reason] of [
        [{ backup_to: "relative" }, "absolute"],
        [{ backup_to: "s3://key:secret@bucket" }, "bucket name"],
        [{ backup_to: "s3://bucket?region=a&region=b" }, "several values"],
        [{ backup_to: directory, backup_interval: 60 }, "a duration"],
        [{ backup_to: directory, backup_keep: 0 }, "from 1"],
        [{ backup_to: directory, history_revisions: 0 }, "history_revisions"],
      ] as const)
        expect(errorIn((await set(body)).answer).message).toContain(reason);
      expect((await set({ backup_interval: "1w" })).answer).toMatchObject({ backup_interval: "7d", backup_keep: 24 });
      expect(backupStatus(node, Date.now()).state).toBe("off");

      writeFileSync(join(directory, "file"), "");
      expect(
        (await set({ backup_to: join(directory, "file", "below"), backup_recipients: "none" })).answer[
          "backup_interval"
        ],
      ).toBe("7d");
      await until(() => backupStatus(node, Date.now()).state === "failing");
      expect((await send(url, "GET /v1/backup", { headers })).answer["error"]).toContain("not a directory");

      const settings = { backup_to: directory, backup_interval: "1s", backup_keep: 5 };
      expect((await set(settings)).answer).toMatchObject(settings);
      expect((await send(url, "GET /v1/settings", { headers: basic("reader") })).answer["backup_to"]).toBe(undefined);
      await until(() => backupStatus(node, Date.now()).state === "ok");
      const { last } = backupStatus(node, Date.now());
      expect(statSync(last?.address ?? "").mode & 0o777).toBe(0o600);
      expect(await (await fetch(`${url}/metrics`, { headers })).text()).toMatch(/^proa_backup_age_seconds \d/m);
      expect(backupStatus(node, Date.now() + 600_000).state).toBe("overdue");
    }),
  ));

test("every node reports the leader's backups, and the next leader continues", () =>
  inVirtualTime(threeNodes, async (scene) => {
    const { cluster, leader, follower } = scene;
    const statusAt = ({ node, service }: TestNode) => backupStatus(node, service.context.platform.wallTime());
    await schedule(scene, "1s", 5);
    await until(() => cluster.nodes.every((node) => statusAt(node).last?.node === leader.id));
    cluster.pause(leader.id);
    await until(() => statusAt(follower).last?.node !== leader.id && statusAt(follower).state === "ok");
    cluster.resume(leader.id);
    await send(follower.url, "PATCH /v1/settings", { body: { backup_to: "none" } });
    await until(() => cluster.nodes.every((node) => statusAt(node).state === "off"));
  }));

/** Schedules backups to a target in memory. */
async function schedule({ world, newSession }: Scene, interval: string, keep: number) {
  const { admin } = newSession().library;
  await admin.changeSettings({
    backup_to: "/backups",
    backup_recipients: "none",
    backup_interval: interval,
    backup_keep: keep,
    backup_keep_daily: 0,
    backup_keep_weekly: 0,
  });
  return { files: () => [...world.backupsAt("/backups").keys()], status: () => admin.backupStatus() };
}

for (const [fault, outcome] of [
  ["read", { state: "failing", last_run: { written: true, verified: false, pruned: true } }],
  ["lost-response", { state: "ok", last_run: { written: true, verified: true, pruned: true } }],
] as const) {
  test(`a target with the fault "${fault}" gets one backup in each interval, also from a new leader`, () =>
    inVirtualTime(threeNodes, async (scene) => {
      const { world, leader } = scene;
      world.targetFaults.add(fault);
      const { files, status } = await schedule(scene, "1h", 2);
      await world.sleep(40_000);
      world.kill(leader);
      await world.sleep(40_000);
      expect(files().length).toBe(1);
      expect(await status()).toMatchObject(outcome);
    }));
}

test("a change of the CA is followed by one backup, also if the leader fails", () =>
  inVirtualTime(threeNodes, async (scene) => {
    const { world, leader } = scene;
    const { files } = await schedule(scene, "24h", 5);
    await world.sleep(5000);
    const context = world.wholeNodeOf(leader)?.service?.context;
    assert(context !== undefined, "the leader does not serve");
    const call = { context, caller: ownCaller, deadline: context.clock.now() + 3000 };
    await changeRecords(call, [{ name: caRecord, value: "{}" }]);
    world.kill(leader);
    await world.sleep(20_000);
    expect(files().length).toBe(2);
  }));

test("a failed verification is repeated for the same file", () =>
  inVirtualTime(oneNode, async (scene) => {
    const { world } = scene;
    world.targetFaults.add("read");
    const { files, status } = await schedule(scene, "1h", 2);
    await world.sleep(5000);
    const written = files();
    world.targetFaults.clear();
    await world.sleep(20_000);
    expect(await status()).toMatchObject({ state: "ok", last: { address: `/backups/${written[0]}` } });
    expect(files()).toEqual(written);
  }));

test("retries of a failed write back off, and a corrupt file is deleted", () =>
  inVirtualTime(oneNode, async (scene) => {
    const { world } = scene;
    world.targetFaults.add("corruption");
    const { files, status } = await schedule(scene, "1h", 2);
    const starts = new Set<number>();
    for (let second = 0; second < 110; second += 5) {
      await world.sleep(5000);
      starts.add(Date.parse((await status()).last_run?.at ?? ""));
    }
    const gaps = [...starts].slice(1).map((at, before) => Math.round((at - ([...starts][before] ?? 0)) / 15_000));
    expect(gaps.slice(0, 2)).toEqual([1, 2]);
    expect(starts.size).toBeLessThan(5);
    expect(files()).toEqual([]);
    expect((await status()).error).toContain("did not match its digest");
  }));

test("unverified backups are pruned, and the last verified backup stays", () =>
  inVirtualTime(threeNodes, async (scene) => {
    const { world } = scene;
    const { files, status } = await schedule(scene, "2s", 2);
    await world.sleep(5000);
    world.targetFaults.add("read");
    await world.sleep(10_000);
    world.kill(scene.leader);
    await world.sleep(10_000);
    await world.until(() => files().length === 3, 3000);
    expect([files().length, `/backups/${files()[0]}`]).toEqual([3, (await status()).last?.address]);
  }));

test("backups from a clock that was ahead expire like any other", () =>
  inVirtualTime(oneNode, async (scene) => {
    const { world, leader } = scene;
    const correct = shiftWallClock(world, leader, 40 * 86_400_000);
    const { files } = await schedule(scene, "2s", 2);
    await world.sleep(5000);
    const early = files();
    correct();
    await world.sleep(10_000);
    expect([early.length > 0, files().filter((name) => early.includes(name))]).toEqual([true, []]);
  }));

test("a backup that lacks a space is repeated before the next interval", () =>
  inVirtualTime(threeNodes, async (scene) => {
    const { world, follower, newSession } = scene;
    await newSession().library.admin.createSpace({ name: "s", voters: [follower.id] });
    await world.sleep(1000);
    follower.sleep();
    const { files, status } = await schedule(scene, "24h", 3);
    expect(await world.until(() => files().length > 0, 30_000)).toBe(true);
    await until(async () => (await status()).last_run?.verified === true);
    expect(await status()).toMatchObject({ state: "failing", last: null });
    follower.wakeUp();
    await world.sleep(60_000);
    expect(files().map((name) => name.includes(".partial."))).toEqual([true, false]);
  }));

test("a schedule that is turned off and on keeps its interval and retention", () =>
  inVirtualTime(oneNode, async (scene) => {
    const { admin } = scene.newSession().library;
    const { files, status } = await schedule(scene, "1s", 30);
    await admin.changeSettings({ backup_keep_daily: 7 });
    await scene.world.sleep(40_000);
    const retention = { backup_interval: "1s", backup_keep: 30, backup_keep_daily: 7 };
    for (let times = 0; times < 2; times++)
      expect(await admin.changeSettings({ backup_to: "none" })).toMatchObject(retention);
    await admin.changeSettings({ backup_keep_weekly: 2 });
    expect((await status()).state).toBe("off");
    expect(await admin.changeSettings({ backup_to: "/backups" })).toMatchObject({
      ...retention,
      backup_keep_weekly: 2,
    });
    const [oldest] = files();
    await scene.world.sleep(3000);
    expect([files().length >= 30, files()[0] === oldest]).toEqual([true, false]);
  }));

/** Turns the schedule off as version 0.3.0 does. */
async function forgetSchedule({ world, leader }: Scene): Promise<unknown> {
  const context = world.wholeNodeOf(leader)?.service?.context;
  const changes = [scheduleRecord, resultRecord].map((name) => ({ name, value: null }));
  return context && changeRecords({ context, caller: ownCaller, deadline: context.clock.now() + 3000 }, changes);
}

const useOtherTarget = ({ newSession }: Scene): Promise<unknown> =>
  newSession().library.admin.changeSettings({ backup_to: "/other", backup_keep: 1 });

for (const [cause, leave] of [
  ["0.3.0 turned the schedule off", forgetSchedule],
  ["another target was used", useOtherTarget],
] as const) {
  test(`after ${cause}, earlier backups stay until the whole retention is set`, () =>
    inVirtualTime(oneNode, async (scene) => {
      const { admin } = scene.newSession().library;
      const { files, status } = await schedule(scene, "1s", 100);
      await scene.world.until(() => files().length > 26, 100_000);
      await leave(scene);
      const earlier = files();
      for (const settings of [{ backup_to: "/backups", backup_interval: "1s" }, { backup_keep: 2 }]) {
        await admin.changeSettings(settings);
        await scene.world.sleep(5000);
        expect(earlier.filter((name) => !files().includes(name))).toEqual([]);
      }
      expect((await status()).unpruned).toContain("backup_keep");
      await admin.changeSettings({ backup_keep: 2, backup_keep_daily: 0, backup_keep_weekly: 0 });
      await scene.world.sleep(5000);
      expect([files().length <= 3, (await status()).unpruned]).toEqual([true, undefined]);
    }));
}

test("the backups of an earlier cluster with the same id are neither pruned nor counted", () =>
  inVirtualTime(threeNodes, async (scene) => {
    const { world, leader } = scene;
    const parts = { cluster: leader.node?.clusterId ?? "", complete: true, encrypted: true };
    const earlier = [2, 20, 21].map((index) => backupName({ ...parts, at: index, index }));
    for (const name of earlier) world.backupsAt("/backups").set(name, new Uint8Array(1));
    const { files, status } = await schedule(scene, "1s", 2);
    await world.sleep(20_000);
    world.kill(leader);
    await world.sleep(10_000);
    await world.until(() => files().length === 5, 3000);
    expect([files().slice(0, 3), files().length]).toEqual([earlier, 5]);
    expect((await status()).unpruned).toContain("same id");
  }));

test("a full target is pruned, but only of this cluster's backups, and only while it is this cluster's target", () =>
  inVirtualTime(oneNode, async (scene) => {
    const { world, leader, client } = scene;
    const stored = world.backupsAt("/backups");
    const nameOf = (cluster: string, at: number) =>
      backupName({ cluster, at, index: 1, complete: true, encrypted: true });
    const foreign = nameOf("ffffffff", 0);
    stored.set(foreign, new Uint8Array(1));
    for (let at = 1; at <= 50; at++) stored.set(nameOf(leader.node.clusterId, at), new Uint8Array(1));
    stored.set = () => {
      throw new ProaError("DISK_FAILED", "the target is full");
    };
    await schedule(scene, "1s", 2);
    expect(await world.until(() => stored.size < 50, 5000)).toBe(true);
    const restored = { ...scheduleIn(leader.node.records), to: "/original", since: 1, clusterId: "another" };
    const { context } = leader.service;
    const call = { context, caller: ownCaller, deadline: context.clock.now() + 3000 };
    await changeRecords(call, [{ name: scheduleRecord, value: JSON.stringify(restored) }]);
    const left = stored.size;
    await world.sleep(2000);
    expect(stored.size).toBeGreaterThanOrEqual(left - 1); // one removal may have been in flight
    expect([stored.has(foreign), world.backupsAt("/original").size]).toEqual([true, 0]);
    expect((await client.admin.backupStatus()).state).toBe("paused");
  }));
