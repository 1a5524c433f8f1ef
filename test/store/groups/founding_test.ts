/** The directory records the founding of a space and its holders, so that no node creates a lost space again (rule G7). */
import { expect, test } from "bun:test";
import { floorLevel } from "../../../src/wire/mod.ts";
import { inVirtualTime, type Scene, type VirtualCluster, type VirtualNode } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";

async function call(at: VirtualNode, cluster: VirtualCluster, method: string, path: string, body?: unknown) {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const init = { method, headers: { "X-Proa-Timeout-Ms": "5000" }, ...(text !== undefined && { body: text }) };
  const response = await cluster.fetch(at.id, `/v1/${path}`, init);
  return { status: response.status, text: await response.text() };
}

/** Requests through the first leader of `default`. */
function apiOf({ cluster, leader }: Scene) {
  const request = (method: string, path: string, body?: unknown) => call(leader, cluster, method, path, body);
  const ok = async (method: string, path: string, body?: unknown) => {
    const { status, text } = await request(method, path, body);
    expect([status < 300, text]).toEqual([true, text]);
    return text;
  };
  const create = async (name: string, voters: readonly VirtualNode[]) => {
    await ok("POST", "spaces", { name, voters: voters.map(({ id }) => id) });
    await ok("PUT", `spaces/${name}/kv/k`, "acknowledged");
    return leader.node.spaces.named(name)?.id ?? 0;
  };
  return { request, ok, create };
}

function restart({ world }: Scene, ...hosts: readonly VirtualNode[]): Promise<void> {
  for (const host of hosts) world.failPermanently(host);
  for (const host of hosts) world.resume(host);
  return world.sleep(0);
}

/** Returns the function that starts `victim` on the present state of its disk. `meanwhile` runs while it is down. */
function copyDisk({ world }: Scene, victim: VirtualNode) {
  const copy = victim.disk.copyFiles();
  return async (meanwhile = async (): Promise<unknown> => undefined) => {
    await world.sleep(2500); // the peers have its latest report
    world.failPermanently(victim);
    victim.disk.replaceFiles(copy);
    await meanwhile();
    world.resume(victim);
  };
}

/** Afterwards, no running node can report an old copy. */
async function restartPeers(scene: Scene): Promise<void> {
  const { cluster, leader, follower } = scene;
  await restart(scene, leader, follower);
  await cluster.agreedLeader([leader.id, follower.id]);
}

const floorOf = ({ node }: VirtualNode, group: number) => (node.hosts(group) ? node.inspect(group).floor : null);
const alarmsOf = ({ node }: VirtualNode) => node.health.status().alarms.map(({ kind }) => kind);

test("G7: a write waits until default has recorded the founding", () =>
  inVirtualTime(async (scene) => {
    const { cluster, world, leader, other } = scene;
    const stop = other.node.onChange((group) => group === 1 && (world.stateOf(other).laggingGroup = 0));
    await apiOf(scene).ok("POST", "spaces", { name: "team", voters: [other.id] });
    await until(() => other.node.hosts(1) && other.node.view(1).ready);
    const early = await call(other, cluster, "PUT", "spaces/team/kv/k", "early");
    expect(early.text).toContain("the space is new");
    const waiting = call(leader, cluster, "PUT", "spaces/team/kv/k", "waits");
    await world.sleep(500);
    expect(other.node.view(1).revision).toBe(1);
    stop();
    world.stateOf(other).laggingGroup = undefined;
    expect((await waiting).status).toBe(200);
    expect(other.node.spaces.byId(1)?.holders).toEqual([other.id]);
  }));

test("a founded space accepts writes after a restart without a quorum of default", () =>
  inVirtualTime(async (scene) => {
    const { cluster, world, leader, follower, other } = scene;
    await apiOf(scene).create("team", [other]);
    await world.sleep(100);
    for (const { id } of [leader, follower, other]) cluster.kill(id);
    cluster.start(other.id);
    await world.sleep(0);
    expect((await call(other, cluster, "PUT", "spaces/team/kv/k", "later")).status).toBe(200);
  }));

test("a founder that was down during the creation votes at once, and raises no alarm", () =>
  inVirtualTime(async (scene) => {
    const { cluster, leader, follower, other } = scene;
    const { create, ok } = apiOf(scene);
    cluster.kill(other.id);
    await create("team", [leader, follower, other]);
    await ok("POST", "spaces", { name: "own", voters: [other.id] });
    cluster.kill(follower.id);
    cluster.start(other.id);
    await cluster.agreedLeader([leader.id, other.id]);
    for (const space of ["team", "own"]) await ok("PUT", `spaces/${space}/kv/k`, "later");
    expect(alarmsOf(other)).toEqual([]);
  }));

test("the directory alone shows an old copy that it has lost a space, and the node then trusts no other space", () =>
  inVirtualTime(async (scene) => {
    const { cluster, leader, other } = scene;
    const { create, ok } = apiOf(scene);
    const kept = await create("kept", [other]);
    const moved = await create("moved", [leader]);
    const rollBack = copyDisk(scene, other);
    const lost = await create("lost", [other]);
    await ok("PATCH", "spaces/moved", { voters: [other.id] });
    await rollBack(() => restartPeers(scene));
    await until(() => other.node.hosts(lost));
    await restart(scene, other);
    expect([kept, moved, lost].map((group) => floorOf(other, group)?.partner)).toEqual([other.id, other.id, other.id]);
    for (const space of ["kept", "moved", "lost"])
      expect((await call(other, cluster, "GET", `spaces/${space}/kv/k`)).status).toBe(503);
    expect(alarmsOf(other)).toEqual(["ROLLBACK"]);
  }));

test("below the level of the record, a node with a floor founds no space, even after a crash at the end of that floor", () =>
  inVirtualTime({ level: floorLevel }, async (scene) => {
    const { cluster, leader, follower, other } = scene;
    const { create, ok } = apiOf(scene);
    const rollBack = copyDisk(scene, other);
    const lost = await create("lost", [other]);
    await rollBack();
    await until(() => floorOf(other, 0) !== null);
    const transfer = ok("POST", "leader/transfer", { to: follower.id });
    // The entries refill `default`, but the node cannot confirm its directory.
    while (floorOf(other, 0) !== null) await scene.world.sleep(0.1);
    await cluster.isolate(other.id);
    await transfer;
    await scene.world.sleep(100);
    expect(other.node.hosts(lost)).toBe(false);
    await restart(scene, leader, follower, other);
    cluster.heal();
    await until(() => other.node.hosts(lost));
    expect(floorOf(other, lost)?.partner).toBe(other.id);
  }));

test("the leader of a space notices that a replica was created again, and the next leader refills it", () =>
  inVirtualTime(async (scene) => {
    const { leader, follower, other } = scene;
    const { create, ok } = apiOf(scene);
    const rollBack = copyDisk(scene, other);
    const group = await create("team", [leader, follower, other]);
    const transfer = (path: string, { id }: VirtualNode) => ok("POST", `${path}leader/transfer`, { to: id });
    if (leader.node.view(group).leader === other.id) await transfer("spaces/team/", leader);
    await rollBack();
    await until(() => floorOf(other, 0) !== null);
    await transfer("", follower);
    const [first, second] = leader.node.view(group).role === "leader" ? [leader, follower] : [follower, leader];
    await until(() => first.node.status(group).peers.some(({ state }) => state === "reverted"));
    await transfer("spaces/team/", second);
    await until(() => other.node.view(group).ready && alarmsOf(other).length === 0);
    expect(other.node.view(group).revision).toBe(2);
  }));

test("all founders begin a successor in its epoch", () =>
  inVirtualTime(async (scene) => {
    const { cluster, leader } = scene;
    const { create, ok } = apiOf(scene);
    await create("team", cluster.nodes);
    await ok("DELETE", "spaces/team");
    const terms: number[] = [];
    for (const { node } of cluster.nodes) node.onChange((group) => group === 2 && terms.push(node.inspect(group).term));
    const group = await create("team", cluster.nodes);
    const { firstTerm = 0 } = leader.node.spaces.byId(group) ?? {};
    expect(firstTerm).toBeGreaterThan(1e15);
    expect(Math.min(...terms)).toBe(firstTerm);
    await until(() => cluster.nodes.every(({ node }) => node.view(group).revision === firstTerm + 1));
  }));

test("below the level of epochs, no space is created once a space has been removed", () =>
  inVirtualTime({ level: floorLevel }, async (scene) => {
    const { request, ok } = apiOf(scene);
    for (const name of ["kept", "gone"]) await ok("POST", "spaces", { name });
    await ok("DELETE", "spaces/gone?force=true");
    expect((await request("POST", "spaces", { name: "other" })).text).toMatch(/UPGRADE_NEEDED.*proa cluster upgrade/);
    expect((await request("POST", "spaces", { name: "kept" })).text).toContain("ALREADY_EXISTS");
  }));
