/** The feature level: the rise to the floor, the guard against older members, and `POST /v1/level`. */
import { describe, expect, test } from "bun:test";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import { floorLevel, supportedLevel } from "../../src/wire/mod.ts";
import { beforeFirstElection, inVirtualTime } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";
import { send } from "./users.ts";

const low = { level: 4 };
const patient = { "X-Proa-Timeout-Ms": "30000" };
const post = (url, level) => send(url, "POST /v1/level", { body: { level }, headers: patient });
const put = (url, headers = patient) => fetch(`${url}/v1/kv/a`, { method: "PUT", body: "1", headers });
const levelOf = ({ node }) => node.view(0).level;

/** Restarts the nodes with this build. */
async function upgrade({ cluster, world }, ...nodes) {
  for (const { id, isUp } of nodes) if (isUp) cluster.kill(id);
  for (const node of nodes) {
    world.stateOf(node).build = "current";
    cluster.start(node.id);
  }
  await world.sleep(0);
}

/** Makes a node report a release that lacks the floor level. */
async function downgrade({ cluster, world }, node) {
  cluster.kill(node.id);
  world.stateOf(node).build = "older";
  cluster.start(node.id);
  await cluster.agreedLeader();
}

describe("a cluster below the floor level", () => {
  test("rises to it on all nodes once one follower is upgraded", () =>
    inVirtualTime(low, async (scene) => {
      const { cluster, client, follower } = scene;
      await client.put("before", "1");
      expect(cluster.nodes.map(levelOf)).toEqual([4, 4, 4]);
      await upgrade(scene, follower);
      await until(() => cluster.nodes.every((node) => levelOf(node) === floorLevel));
      await scene.world.sleep(1000); // the leader adds entries
      expect(new Set(cluster.nodes.map(({ node }) => node.status(0).state_hash)).size).toBe(1);
      expect((await fetch(`${follower.url}/readyz`)).status).toBe(200);
    }));

  test("holds a write until the level is applied", () =>
    inVirtualTime(low, async (scene) => {
      await upgrade(scene, ...scene.cluster.nodes);
      const response = await put(scene.follower.url);
      expect(response.status).toBe(200);
      // A revision has a time only if the level was agreed before it.
      const store = scene.cluster.at(await scene.cluster.leader()).node.storeOf(0);
      expect(store.times.secondOf(store.revision)).not.toBeNull();
    }));

  test("rises without a member that is down", () =>
    inVirtualTime(low, async (scene) => {
      const { cluster, leader, follower, other } = scene;
      await downgrade(scene, other);
      cluster.kill(other.id);
      await upgrade(scene, leader, follower);
      expect((await put(leader.url)).status).toBe(200);
      expect(levelOf(leader)).toBe(floorLevel);
    }));

  test("does not rise before a quorum has reported its release; the node names the silent members, and serves reads", () =>
    inVirtualTime({ ...low, nodes: 5 }, async (scene) => {
      const { cluster, world, client, leader, follower } = scene;
      await client.put("a", "0");
      const silent = cluster.nodes.filter((node) => node !== leader && node !== follower);
      const handlers = silent.map(({ id }) => cluster.handlersOf(id));
      for (const { id } of silent) await cluster.setHandlers(id, null);
      await upgrade(scene, follower);
      await world.sleep(5000);
      const [a, b, c] = silent.map(({ id }) => id);
      const reason = `the cluster has not reached feature level 9 yet: nodes ${a}, ${b} and ${c} do not respond`;
      const readiness = await fetch(`${follower.url}/readyz`);
      expect([readiness.status, await readiness.text()]).toEqual([503, expect.stringContaining(reason)]);
      const { error } = await (await put(follower.url, {})).json();
      expect(error).toMatchObject({ applied: "no", message: expect.stringContaining(reason) });
      expect(await (await fetch(`${follower.url}/v1/kv/a`)).text()).toBe("0");
      expect(levelOf(leader)).toBe(4);

      await cluster.setHandlers(a, handlers[0]);
      expect((await put(follower.url)).status).toBe(200);
    }));

  test.each(["leader", "follower"])("ends an upgraded %s beside an older member, and keeps its level", (role) =>
    inVirtualTime(low, async (scene) => {
      const { cluster, world, other } = scene;
      await downgrade(scene, other);
      const exits = [];
      world.onExit = (error) => exits.push(error);
      await upgrade(scene, ...(role === "leader" ? [scene.leader, scene.follower] : [scene.follower]));
      const [error] = await until(() => exits.length === (role === "leader" ? 2 : 1) && exits);
      expect(error.code).toBe("UPGRADE_NEEDED");
      expect(error.message).toMatch(new RegExp(`: node ${other.id} \\(.+\\) runs a release before 0\\.7\\.0$`));
      expect(error.hint).toContain("upgrade every node to 0.7.0 first");
      await world.sleep(3000);
      expect(cluster.nodes.map(levelOf)).toEqual([4, 4, 4]);
    }),
  );

  test("removes a node that has joined older members before it ends, even if it is a voter by then", () =>
    inVirtualTime({ ...low, nodes: 1, joiners: 1 }, async (scene) => {
      const { cluster, world, leader } = scene;
      await downgrade(scene, leader);
      const change = (body) => send(leader.url, "POST /v1/members", { body, headers: patient });
      const exits = [];
      world.onExit = (error) => {
        exits.push(error);
        cluster.kill(2);
      };
      await change({ add: serverOf(2) });
      await cluster.join(2);
      await until(() => cluster.at(2).node.view(0).appliedIndex === leader.node.view(0).appliedIndex);
      expect((await change({ promote: 2 })).status).toBe(200);
      const [{ hint }] = await until(() => exits.length > 0 && exits);
      expect(hint).toContain("Node 2 was removed");
      expect((await put(leader.url)).status).toBe(200);
    }));

  test("does not end a node that is merely behind, beside an older member that has returned", () =>
    inVirtualTime({ ...low, nodes: 5 }, async (scene) => {
      const { cluster, world, follower: behind, other: older } = scene;
      await downgrade(scene, older);
      for (const { id } of [behind, older]) cluster.kill(id);
      const rest = cluster.nodes.filter((node) => node !== behind && node !== older);
      await upgrade(scene, ...rest);
      await cluster.agreedLeader(rest.map(({ id }) => id));
      await cluster.isolate(behind.id);
      cluster.start(older.id);
      await upgrade(scene, behind);
      await world.sleep(15_000);
      expect(levelOf(behind)).toBe(4);
      cluster.heal();
      await until(() => behind.node.view(0).ready); // an exit would fail the test
    }));
});

test("a new cluster is not ready before it has the level of this build", () =>
  beforeFirstElection(async (cluster) => {
    const levelsWhenReady = new Set();
    for (const { node } of cluster.nodes)
      node.onChange(() => node.view(0).ready && levelsWhenReady.add(node.view(0).level));
    await cluster.agreedLeader();
    expect([...levelsWhenReady]).toEqual([supportedLevel]);
  }));

describe("POST /v1/level", () => {
  test("raises the level to the floor at least, through a follower, and rejects an unknown level", () =>
    inVirtualTime(low, async ({ cluster, follower }) => {
      expect(await post(follower.url, 1)).toMatchObject({ status: 200, answer: { agreed: floorLevel } });
      await until(() => cluster.nodes.every((node) => levelOf(node) === floorLevel));
      expect((await post(follower.url, supportedLevel + 1)).answer.error.code).toBe("INVALID_REQUEST");
    }));

  test("names a member that runs an older build, even if it takes more than a second to respond", () =>
    inVirtualTime(low, async (scene) => {
      const { cluster, world, leader, other } = scene;
      await downgrade(scene, other);
      const own = cluster.handlersOf(other.id);
      const fetch = (...args) => world.sleep(1100).then(() => own.fetch(...args));
      await cluster.setHandlers(other.id, { ...own, fetch });
      expect((await post(leader.url, floorLevel)).answer.error).toMatchObject({
        code: "UPGRADE_NEEDED",
        applied: "no",
        message: expect.stringMatching(new RegExp(`: node ${other.id} \\(.+\\) runs an older build`)),
      });
      expect(levelOf(leader)).toBe(4);
    }));

  test.each(["leader", "follower"])("succeeds on a %s although leadership is lost before the commit", (via) =>
    inVirtualTime(low, async ({ cluster, world, ...nodes }) => {
      await cluster.isolate(nodes.leader.id);
      const raising = post(nodes[via].url, floorLevel);
      await world.sleep(10_000);
      cluster.heal();
      expect(await raising).toMatchObject({ status: 200, answer: { agreed: floorLevel } });
    }),
  );
});
