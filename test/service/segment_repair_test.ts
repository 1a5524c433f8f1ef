/** Rule V6 on whole nodes in virtual time: the repair of a lost file by a snapshot. No value is cached, so every read checks a segment. */
import { expect, test } from "bun:test";
import { encodeQuery } from "../../src/sim/workload/queries.ts";
import { inVirtualTime, type Scene, type VirtualNode } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";

const values = { cacheBytes: 0, limits: { segmentBytes: 4000, payloadBytesMin: 500, valueBytesMin: 100 } };
const valueOf = (key: string): string => key.padEnd(1000, ".");

/** Stores the keys, and drops their log on `host`. Returns the name of their first segment. */
async function store({ cluster, client }: Scene, host: VirtualNode, keys: readonly string[]): Promise<string> {
  for (const key of keys) await client.put(key, valueOf(key));
  await cluster.caughtUp();
  host.node.compactLog(0);
  await cluster.world.sleep(500);
  const [name = ""] = host.disk.folder.list().keys();
  return name;
}

/** Like {@link store}, and truncates that segment. */
async function corrupt(scene: Scene, host: VirtualNode, keys = ["a", "b"]): Promise<string> {
  const name = await store(scene, host, keys);
  host.disk.hasCorruptValues = true;
  host.disk.folder.truncate(name, 500);
  return name;
}

async function expectRepaired({ cluster }: Scene, host: VirtualNode, name: string): Promise<void> {
  const names = (): readonly string[] => [...host.disk.folder.list().keys()];
  await until("the segment and the marker are gone", () => !names().includes(name) && !names().includes("0.corrupt"));
  await cluster.agreedLeader();
  expect(await (await cluster.fetch(host.id, "/v1/kv/a?consistency=stale")).text()).toBe(valueOf("a"));
  expect(host.node.corruptionOf(0)).toBe(null);
}

test("V6 a repair completes without another read, whenever the node is restarted", async () => {
  // The repair takes less than 50 ms.
  for (const delayMs of [10, 20, 30, 40, 50, 70, 400]) {
    await inVirtualTime({ values }, async (scene) => {
      const { cluster, follower, world } = scene;
      const name = await store(scene, follower, ["a", "b"]);
      follower.disk.failReads("EIO"); // unlike a truncated file, this is not noticed again at the start
      expect(await (await cluster.fetch(follower.id, "/v1/kv/a")).text()).toBe(valueOf("a"));
      await world.sleep(delayMs);
      cluster.kill(follower.id);
      cluster.start(follower.id);
      await expectRepaired(scene, follower, name);
    });
  }
});

test("V6 a paused replica is not ready, and a stale read does not see its old state", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster, client, follower, leader } = scene;
    const name = await corrupt(scene, follower);
    leader.node.health.hasRoomForSnapshot = () => false; // postpones the repair
    await cluster.fetch(follower.id, "/v1/kv/a");
    await (await cluster.fetch(leader.id, "/v1/kv/b", { method: "PUT", body: "new" })).text();
    expect((await cluster.fetch(follower.id, "/readyz")).status).toBe(503);
    expect((await cluster.fetch(follower.id, "/v1/kv/b?consistency=stale")).status).toBe(503);
    leader.node.health.hasRoomForSnapshot = () => true;
    await client.put("c", "");
    await expectRepaired(scene, follower, name);
  }));

test("V6 reclamation that meets a corrupt value starts a repair", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster, client, follower } = scene;
    const name = await corrupt(scene, follower, ["a", "b", "c", "d", "e"]);
    for (const key of ["b", "c", "d"]) await client.put(key, "");
    const body = JSON.stringify({ revision: scene.leader.node.view(0).revision });
    expect((await cluster.fetch(follower.id, "/v1/compact", { method: "POST", body })).status).toBe(200);
    await cluster.caughtUp();
    follower.node.storeOf(0).files.reclaimer.hurry();
    await expectRepaired(scene, follower, name);
  }));

test("V6 if every voter has lost another file, all are repaired", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster, client, world } = scene;
    const keys = Array.from("abcdefghijklm");
    for (const key of keys) await client.put(key, valueOf(key));
    await cluster.caughtUp();
    for (const { node } of cluster.nodes) node.compactLog(0);
    await world.sleep(500);
    const names = cluster.nodes.map(({ disk }, position) => {
      const name = [...disk.folder.list().keys()][position];
      disk.hasCorruptValues = true;
      disk.folder.truncate(name, null);
      return name;
    });
    await client.admin.scrub();
    await until("no node needs a repair", () => cluster.nodes.every(({ node }) => node.corruptionOf(0) === null));
    for (const [position, host] of cluster.nodes.entries()) await expectRepaired(scene, host, names[position]);
    for (const key of keys) expect((await client.get(key)).text).toBe(valueOf(key));
  }));

test("a replica without a leader rejects a stale read that waits for a corrupt entry", () =>
  inVirtualTime({ values }, async ({ cluster, client, follower, world }) => {
    await client.put("a", valueOf("a"));
    await world.sleep(500);
    await client.put("b", ""); // its write records durably that the first one is committed
    await cluster.caughtUp();
    const [name = ""] = follower.disk.folder.list().keys();
    follower.disk.hasCorruptValues = true;
    follower.disk.folder.corrupt(name, 500);
    await cluster.isolate(follower.id);
    cluster.kill(follower.id);
    cluster.start(follower.id);
    const outcomes = [];
    const queries = encodeQuery({ kind: "get", key: "a" });
    follower.node.read(0, { queries, count: 1, consistency: "stale" }, ({ kind }) => outcomes.push(kind));
    await world.sleep(1000);
    expect(outcomes).toEqual(["notApplied"]);
  }));

/** Node 1 is the only voter, and node 2 a learner. */
function withOnlyVoter(body: (scene: Scene, voter: VirtualNode) => Promise<void>): Promise<void> {
  return inVirtualTime({ values, nodes: 1, joiners: 1 }, async (scene) => {
    await scene.client.admin.addLearner({ id: 2, replicate: "n2:1", service: scene.cluster.endpoint(2) });
    await scene.cluster.join(2);
    await body(scene, scene.leader);
  });
}

/** Restarts the voter without its learner, and reads the keys. */
async function expectOwnCopies({ cluster, client }: Scene, keys: readonly string[]): Promise<void> {
  for (const id of [1, 2]) cluster.kill(id);
  cluster.start(1);
  for (const key of keys) expect((await client.get(key)).text).toBe(valueOf(key));
  expect(cluster.at(1).node.corruptionOf(0)).toBe(null);
}

/** Waits for `count` changes of the files or the Raft state of `host`. Returns true as soon as its repair has ended. */
async function endsWithin({ world }: Scene, host: VirtualNode, count: number): Promise<boolean> {
  const { disk, state, node } = host;
  const states = new Set<string>();
  for (let ms = 0; ms < 10_000; ms += 2) {
    await world.sleep(2);
    if (node.corruptionOf(0) === null) return true;
    states.add([...disk.folder.list(), disk.snapshotNames, state.term, state.log.lastIndex].join());
    if (states.size > count) return false;
  }
  throw new Error("the repair has not ended");
}

for (const length of [null, 2500]) {
  const fault = length === null ? "deleted" : "truncated";
  const keys = Array.from("abcdef");

  test(`V8 a scrub of the only voter ends once it has its own copy of a ${fault} segment`, () =>
    withOnlyVoter(async (scene, voter) => {
      const name = await store(scene, voter, keys);
      voter.disk.hasCorruptValues = true;
      voter.disk.folder.truncate(name, length);
      const [{ pass }] = (await scene.client.admin.scrub()).nodes;
      expect(pass).toMatchObject({ repaired: 1, unrepaired: 0 });
      await expectOwnCopies(scene, keys);
    }));

  test(`V6 the only voter starts with a ${fault} segment, and replaces it whenever it is restarted`, async () => {
    for (let count = 0, hasEnded = false; !hasEnded; count++)
      await withOnlyVoter(async (scene, voter) => {
        const { cluster, world } = scene;
        const name = await store(scene, voter, keys);
        cluster.kill(1);
        voter.disk.hasCorruptValues = true;
        voter.disk.folder.truncate(name, length);
        cluster.start(1);
        hasEnded = await endsWithin(scene, voter, count);
        cluster.kill(1);
        cluster.start(1);
        await world.sleep(3000);
        await expectOwnCopies(scene, keys);
      });
  });

  test(`V7 the only voter fetches the entries of a ${fault} segment that it has yet to apply`, () =>
    withOnlyVoter(async (scene, voter) => {
      const { cluster, client, world } = scene;
      for (const key of keys) await client.put(key, valueOf(key));
      await client.put("last", ""); // its write records durably that the others are committed
      await cluster.caughtUp();
      cluster.kill(1);
      voter.disk.hasCorruptValues = true;
      voter.disk.folder.truncate([...voter.disk.folder.list().keys()][0], length);
      cluster.start(1);
      expect((await client.get("a")).text).toBe(valueOf("a"));
      await world.sleep(500);
      await expectOwnCopies(scene, keys);
    }));
}

test("V8 the only voter keeps its alarm and fails its scrub until the learner with a lost segment returns", () =>
  withOnlyVoter(async (scene, voter) => {
    const { cluster, client, world } = scene;
    const name = await store(scene, voter, ["a", "b"]);
    for (const id of [1, 2]) cluster.kill(id);
    voter.disk.hasCorruptValues = true;
    voter.disk.folder.truncate(name, null);
    cluster.start(1);
    expect((await client.admin.scrub({ timeoutMs: 60_000 })).nodes[0].state).toBe("failed");
    expect(voter.node.corruptionOf(0)).toContain(name);
    cluster.start(2);
    await until("the segment is replaced", () => voter.node.integrity.status().repairs > 0);
    await world.sleep(500);
    await expectOwnCopies(scene, ["a", "b"]);
  }));
