/** The replacement of a silent voter by a spare, and the copies that a spare holds. */
import { expect, test } from "bun:test";
import { asProaError } from "../../src/lib/errors.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { memberRecordPrefix } from "../../src/service/cluster/member_record.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import { sparesIn } from "../../src/store/groups/mod.ts";
import { inVirtualTime, type Scene, type VirtualNode } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";

const afterMs = 6000;
const setting = { replace_voter_after: "6s" };
/** Enough virtual time for a replacement that is due. */
const longMs = 2 * afterMs;

const votersAt = ({ node }: VirtualNode, group = 0): readonly number[] => node.status(group).members.voters;
const ascending = (...ids: readonly number[]): readonly number[] => ids.toSorted((a, b) => a - b);

async function addLearner({ cluster, client }: Scene, id: number): Promise<VirtualNode> {
  await client.admin.addLearner(serverOf(id));
  return cluster.join(id);
}

/** Turns the setting on, and waits until node 4 is a spare. */
async function addSpare(scene: Scene): Promise<VirtualNode> {
  await scene.client.admin.changeSettings(setting);
  const spare = await addLearner(scene, 4);
  await until(() => sparesIn(scene.leader.node.records).includes(4));
  return spare;
}

/** The kinds of the events about replacements that the nodes record from now on. */
function replacementEvents({ cluster }: Scene): readonly string[] {
  const kinds: string[] = [];
  for (const { node } of cluster.nodes) node.events.onEvent(({ kind }) => kind.includes("replace") && kinds.push(kind));
  return kinds;
}

test("the setting is off by default, and a learner then replaces no voter", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, world, client, leader, follower } = scene;
    expect(await client.admin.settings()).not.toHaveProperty("replace_voter_after");
    await addSpare(scene);
    expect(await client.admin.changeSettings({ replace_voter_after: "none" })).not.toHaveProperty(
      "replace_voter_after",
    );
    cluster.kill(follower.id);
    await world.sleep(longMs);
    expect(votersAt(leader)).toEqual([1, 2, 3]);
  }));

test("a replaced voter returns as the spare, even if etcdctl added it as a voter", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 2 }, async (scene) => {
    const { cluster, world, leader, follower } = scene;
    await addSpare(scene);
    const record = { cluster: leader.node.clusterId, name: "old", addedAs: "voter" };
    const { context } = leader.service;
    const call = { context, caller: ownCaller, deadline: context.clock.now() + 1000 };
    await changeRecords(call, [{ name: memberRecordPrefix + follower.id, value: JSON.stringify(record) }]);
    cluster.kill(follower.id);
    await until(() => leader.node.status(0).members.learners.includes(follower.id));
    const voters = votersAt(leader);
    expect(voters).toContain(4);

    cluster.start(follower.id);
    await world.sleep(longMs);
    expect(votersAt(leader)).toEqual(voters);
    const list = await fetch(`http://n${leader.id}:3/v3/cluster/member/list`, { method: "POST", body: "{}" });
    const { members } = await list.json();
    expect(members.filter(({ isLearner }) => isLearner).map(({ ID }) => Number(ID))).toEqual([follower.id]);
    cluster.kill(4);
    await until(() => votersAt(leader).join() === "1,2,3");
  }));

test("a new leader counts only the silence that it has observed", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, world, leader, follower, other } = scene;
    await addSpare(scene);
    cluster.kill(other.id);
    await world.sleep(afterMs - 1500);
    for (const [from, to] of [
      [leader, follower],
      [follower, leader],
    ]) {
      await new Promise((done) => from.node.transferLeader(0, to.id, done));
      await until(() => to.node.isEstablishedLeader(0));
    }
    await world.sleep(afterMs - 1000);
    expect(votersAt(leader)).toEqual([1, 2, 3]);
    await until(() => votersAt(leader).includes(4));
  }));

test("a pause of the whole cluster does not count as silence", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, world, leader, follower } = scene;
    await addSpare(scene);
    await world.sleep(afterMs);
    const { term } = leader.node.view(0);
    cluster.kill(follower.id);
    await world.sleep(1500);
    const running = cluster.ids.filter((id) => id !== follower.id);
    for (const id of running) cluster.pause(id);
    await world.sleep(longMs);
    for (const id of [leader.id, ...running]) cluster.resume(id);
    await world.sleep(2000);
    expect(leader.node.view(0).term).toBe(term);
    expect(votersAt(leader)).toEqual([1, 2, 3]);
  }));

test("the nearest spare goes first, and a spare with an alarm is passed over", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 3 }, async (scene) => {
    const { cluster, world, leader, follower } = scene;
    const full = await addSpare(scene);
    for (const id of [5, 6]) await addLearner(scene, id);
    await until(() => sparesIn(leader.node.records).length === 3);
    world.stateOf(full).isDiskFull = true;
    world.network.rates.set(5, 2);
    world.network.rates.set(6, 20);
    cluster.kill(follower.id);
    await until(() => !votersAt(leader).includes(follower.id));
    expect(votersAt(leader).filter((id) => id > 3)).toEqual([6]);
  }));

test("a replacement keeps its spare if another spare becomes nearer between its steps", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 2 }, async (scene) => {
    const { cluster, client, world, leader, follower, other } = scene;
    await client.admin.createSpace({ name: "placed", voters: [1, 2, 3] });
    await addSpare(scene);
    await addLearner(scene, 5);
    await until(() => sparesIn(leader.node.records).length === 2);
    world.network.rates.set(5, 2);
    cluster.kill(follower.id);
    await world.sleep(afterMs - 500);
    // The entry of the first step cannot be committed until the disk continues.
    const { log, role } = leader.node.inspect(0);
    other.disk.hang();
    await until("the first step is proposed", () => log.lastIndex > log.commitIndex);
    world.network.rates.delete(5);
    world.network.rates.set(4, 2);
    await until("node 5 is nearer", () => role.progress.get(5).rttMs < role.progress.get(4).rttMs);
    other.disk.release();
    await until(() => [0, 1].every((group) => !votersAt(leader, group).includes(follower.id)));
    const voters = ascending(leader.id, other.id, 4);
    expect([votersAt(leader, 0), votersAt(leader, 1)]).toEqual([voters, voters]);
  }));

test("a spare that keeps losing contact is not promoted", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, world, leader, follower } = scene;
    await addSpare(scene);
    cluster.kill(follower.id);
    for (let round = 0; round < 3; round++) {
      await cluster.isolate(4);
      await world.sleep(3000);
      cluster.heal();
      await world.sleep(afterMs / 2);
    }
    expect(votersAt(leader)).toEqual([1, 2, 3]);
  }));

test("a node whose removal was interrupted is no spare", () =>
  inVirtualTime({ heartbeatMs: 300, nodes: 4 }, async ({ cluster, world, client, leader, follower, other }) => {
    await client.admin.changeSettings(setting);
    await client.admin.createSpace({ name: "placed", voters: [leader.id] });
    const request = { kind: "set", voters: cluster.ids.filter((id) => id !== other.id), demote: true } as const;
    await new Promise((done) => leader.node.changeMembership(0, request, { plan: false }, done));
    cluster.kill(follower.id);
    await world.sleep(longMs);
    expect(votersAt(leader)).toEqual(request.voters);
    expect(other.node.hosts(1)).toBe(false);
  }));

test("a replacement does not undo a promotion that the operator makes at the same time", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 2 }, async (scene) => {
    const { cluster, world, leader, follower, other } = scene;
    await addSpare(scene);
    await addLearner(scene, 5);
    world.network.rates.set(5, 20);
    cluster.kill(follower.id);
    // The first step of the replacement records the voter as a spare.
    const stop = leader.node.onChange(() => {
      if (!sparesIn(leader.node.records).includes(follower.id)) return;
      stop();
      const promote = { kind: "promote", id: 5 } as const;
      world.timeline.after(0, () => leader.node.changeMembership(0, promote, { plan: false }, () => undefined));
    });
    await until(() => leader.node.status(0).members.learners.includes(follower.id));
    expect(votersAt(leader)).toEqual(ascending(leader.id, other.id, 4, 5));
  }));

test("a space with its own voters gets the spare only if it has a quorum", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, client, leader, follower, other } = scene;
    await client.admin.createSpace({ name: "three", voters: [1, 2, 3] });
    await client.admin.createSpace({ name: "two", voters: [leader.id, follower.id] });
    await addSpare(scene);
    cluster.kill(follower.id);
    await until(() => [0, 1].every((group) => votersAt(leader, group).includes(4)));
    expect(leader.node.spaces.list.map(({ voters }) => voters)).toEqual([
      ascending(leader.id, other.id, 4),
      ascending(leader.id, follower.id),
    ]);
  }));

test("with the setting, a learner that stays replicates every space, unlike a joining node or a host of selected spaces", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 3 }, async (scene) => {
    const { client, world, leader, newSession } = scene;
    await client.admin.createSpace({ name: "placed", voters: [leader.id] });
    await newSession({ space: "placed" }).library.put("k", "v");
    const standby = await addLearner(scene, 4);
    await world.sleep(20_000);
    expect(standby.node.hosts(1)).toBe(false);
    await client.admin.changeSettings({ replace_voter_after: "30d" });
    const joiner = await addLearner(scene, 5);
    const dedicated = await addLearner(scene, 6);
    await world.sleep(3000);
    await client.admin.promote(joiner.id);
    await client.admin.createSpace({ name: "apart", voters: [dedicated.id] });
    await until(() => standby.node.hosts(1) && standby.node.status(1).key_count === 1 && standby.node.hosts(2));
    await world.sleep(afterMs);
    expect([joiner.node.hosts(1), dedicated.node.hosts(1)]).toEqual([false, false]);
  }));

test.each([
  ["follower", "default"],
  ["follower", "busy"],
  ["leader", "default"],
  ["leader", "busy"],
])("the %s is replaced in every space if its disk hangs at a write to %s", (role, space) =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { client, world, leader, follower, other, newSession } = scene;
    await client.admin.createSpace({ name: "busy", voters: [1, 2, 3] });
    for (const name of ["a", "b", "c"]) await client.admin.createSpace({ name });
    const spare = await addSpare(scene);
    const hung = role === "leader" ? leader : follower;
    await newSession({ space: "busy" }).library.admin.transferLeadership(other.id).catch(asProaError);
    await world.sleep(afterMs);
    const events = replacementEvents(scene);
    hung.disk.hang();
    await newSession({ space }).library.put("k", "v");
    await until(() => events.includes("voter-replaced"));
    const voters = [1, 2, 3, 4].filter((id) => id !== hung.id);
    await until(() => spare.node.hostedGroups.every((group) => votersAt(spare, group).join() === voters.join()));
    expect(events).toEqual(["replacement-started", "voter-replaced"]);
  }),
);

test("a spare whose disk hangs in an idle cluster is passed over", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 2 }, async (scene) => {
    const { cluster, client, world, leader, follower, other } = scene;
    await client.admin.createSpace({ name: "placed", voters: [1, 2, 3] });
    const hung = await addSpare(scene);
    await addLearner(scene, 5);
    world.network.rates.set(5, 20);
    await until(() => sparesIn(leader.node.records).length === 2);
    await world.sleep(afterMs);
    hung.disk.hang();
    cluster.kill(follower.id);
    await until(() => [0, 1].every((group) => !votersAt(leader, group).includes(follower.id)));
    const voters = ascending(leader.id, other.id, 5);
    expect([votersAt(leader, 0), votersAt(leader, 1)]).toEqual([voters, voters]);
  }));

test("a voter whose writes each take seconds keeps its vote", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { client, world, leader, follower } = scene;
    await addSpare(scene);
    for (let round = 0; round < 5; round++) {
      follower.disk.hang();
      await client.put("k", String(round));
      await world.sleep(afterMs - 1000);
      follower.disk.release();
    }
    expect(votersAt(leader)).toEqual([1, 2, 3]);
  }));

test("no voter is replaced while the disks of most voters hang", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { client, world, leader, follower, other, newSession } = scene;
    await client.admin.createSpace({ name: "busy" });
    await addSpare(scene);
    for (const { disk } of [follower, other]) disk.hang();
    const write = newSession({ space: "busy", timeoutMs: 60_000 }).library.put("k", "v");
    await world.sleep(longMs);
    other.disk.release();
    await write;
    await world.sleep(2000);
    follower.disk.release();
    await world.sleep(longMs);
    expect(votersAt(leader)).toEqual([1, 2, 3]);
  }));

test("a voter that is out of service is replaced", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { leader, follower, other } = scene;
    await addSpare(scene);
    const alarm = { kind: "CORRUPT", node: follower.id, message: "its state differs" };
    scene.world.stateOf(follower).quarantine = { alarm, group: 0, boot: 0 };
    scene.cluster.kill(follower.id);
    scene.cluster.start(follower.id);
    await until(() => follower.node.health.outOfService !== null);
    await until(() => votersAt(leader).join() === ascending(leader.id, other.id, 4).join());
  }));

test("a replacement is reported only when the last space has moved", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, client, world, leader, follower, other } = scene;
    await client.admin.createSpace({ name: "following" });
    await addSpare(scene);
    await client.admin.createSpace({ name: "listed", voters: [1, 2, 3, 4] });
    const events = replacementEvents(scene);
    cluster.kill(follower.id);
    await until(() => events.length > 0);
    await world.sleep(longMs);
    expect(events).toEqual(["replacement-started"]);
    await client.admin.changeSpace("listed", { voters: [leader.id, other.id, 4] });
    await until(() => events.includes("voter-replaced"));
  }));
