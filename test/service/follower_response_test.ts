/** Rule C6: a follower responds to a write that it has forwarded as soon as it has committed and applied that write. */
import { expect, test } from "bun:test";
import { floorLevel } from "../../src/wire/mod.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";
import { withEtcdCluster } from "../protocols/etcd/etcd_cluster.ts";
import { put } from "../protocols/etcd/kv_calls.ts";
import { basic, enableUsers, errorIn, send } from "./users.ts";

/** Much less than an election timeout, and much more than two round trips. */
const patienceMs = 200;

/** The leader gets forwarded requests but no acknowledgement, so it commits nothing more. */
function deafenLeader({ cluster, leader }: Scene): void {
  cluster.cut(cluster.ids.filter((id) => id !== leader.id).map((from) => ({ from, to: leader.id })));
}

async function endsEarly({ world }: Scene, call: Promise<unknown>): Promise<boolean> {
  return Promise.race([call.then(() => true), world.sleep(patienceMs).then(() => false)]);
}

/** Whether a call through the follower succeeds without the leader's commit. It must succeed in any case. */
async function isAnsweredByFollower(scene: Scene, ...[call, options]: [string, Parameters<typeof send>[2]?]) {
  deafenLeader(scene);
  const response = send(scene.follower.url, call, options);
  const isEarly = await endsEarly(scene, response);
  scene.cluster.heal();
  expect((await response).status).toBeLessThan(300);
  await scene.cluster.caughtUp();
  return isEarly;
}

test("a follower responds to a write over HTTP before the leader has committed it", () =>
  inVirtualTime(async (scene) => {
    const calls = [
      ["PUT /v1/kv/k", { body: "v" }],
      ["PUT /v1/kv/k?ttl=1h", { body: "v", headers: { "idempotency-key": "1-once" } }],
      ["POST /v1/txn", { body: { then: [{ op: "put", key: "a", value: "b" }] } }],
      ["POST /v1/leases", { body: { ttl: "1h" } }],
      ["DELETE /v1/kv/k"],
    ] as const;
    for (const [call, options] of calls)
      expect([call, await isAnsweredByFollower(scene, call, options)]).toEqual([call, true]);
  }));

test("a follower responds to an etcd client, and delivers the event, before the leader has committed", () =>
  withEtcdCluster(async (client, scene) => {
    const watch = scene.clients[scene.other.id - 1].stream("Watch/Watch");
    watch.send({ create_request: { key: Buffer.from("k") } });
    await watch.next();
    deafenLeader(scene);
    expect(await endsEarly(scene, Promise.all([put(client, "k", "v"), watch.next()]))).toBe(true);
  }));

test("each of the writes that share an entry gets its own result, from either follower", () =>
  inVirtualTime(async (scene) => {
    const { follower, other, leader, client } = scene;
    for (const node of [follower, other]) await send(node.url, "PUT /v1/kv/connect", { body: "v" });
    deafenLeader(scene);
    const nodes = Array.from({ length: 30 }, (_, at) => [follower, leader, other][at % 3]);
    const puts = nodes.map((node, at) => send(node.url, `PUT /v1/kv/k${at}`, { body: "v" }));
    expect(await endsEarly(scene, Promise.any(puts))).toBe(true);
    scene.cluster.heal();
    for (const [at, { answer }] of (await Promise.all(puts)).entries())
      expect((await client.get(`k${at}`))?.modRevision).toBe(answer.revision);
  }));

test("every node sees a write that only a follower has acknowledged, with either consistency", async () => {
  for (const consistency of ["linearizable", "lease"])
    await inVirtualTime(async (scene) => {
      const { cluster, follower } = scene;
      await send(follower.url, "PUT /v1/kv/k", { body: "old" });
      deafenLeader(scene);
      await send(follower.url, "PUT /v1/kv/k", { body: "new" });
      cluster.heal(); // the acknowledgements are lost, and the heartbeats arrive again
      const reads = cluster.nodes.map(({ url }) => send(url, `GET /v1/kv/k?consistency=${consistency}`));
      expect((await Promise.all(reads)).map(({ answer }) => answer.text)).toEqual(["new", "new", "new"]);
    });
});

test("a write that only a follower has acknowledged survives the loss of the leader or of that follower", async () => {
  for (const lost of ["leader", "follower"] as const)
    await inVirtualTime(async (scene) => {
      const { cluster, leader, follower, other } = scene;
      deafenLeader(scene);
      cluster.cut([{ from: leader.id, to: other.id }]);
      expect((await send(follower.url, "PUT /v1/kv/k", { body: "v" })).status).toBe(200);
      cluster.kill(scene[lost].id);
      cluster.heal();
      expect((await send(other.url, "GET /v1/kv/k")).answer.text).toBe("v");
    });
});

test("a follower responds for a user and in a space, but waits for the leader on administrative changes", () =>
  inVirtualTime(async (scene) => {
    const { leader, follower, other, cluster } = scene;
    await enableUsers(leader, follower, other);
    const [root, writer] = [basic("root"), basic("writer")];
    await send(leader.url, "POST /v1/spaces", { body: { name: "team" }, headers: root });
    await send(leader.url, "PUT /v1/spaces/team/kv/k", { body: "v", headers: root });
    await send(leader.url, "POST /v1/spaces/team/leader/transfer", { body: { to: leader.id }, headers: root });
    await until(() => cluster.nodes.every(({ node }) => node.view(1).leader === leader.id));
    // The policy's lease needs a read of `default`, which the deaf leader could not confirm.
    await send(follower.url, "PUT /v1/spaces/team/kv/k", { body: "v", headers: root });
    expect(await isAnsweredByFollower(scene, "PUT /v1/spaces/team/kv/k", { body: "w", headers: root })).toBe(true);
    expect(await isAnsweredByFollower(scene, "PUT /v1/kv/app/k", { body: "v", headers: writer })).toBe(true);

    const change = { body: { history_revisions: 500 }, headers: root };
    expect(await isAnsweredByFollower(scene, "PATCH /v1/settings", change)).toBe(false);
    expect(await isAnsweredByFollower(scene, "DELETE /v1/users/nobody", { headers: root })).toBe(false);
  }));

test("the leader responds in a cluster of five, at the level of the previous release, and while leases serve reads", async () => {
  const write = ["PUT /v1/kv/k", { body: "v" }] as const;
  for (const options of [{ nodes: 5 }, { level: floorLevel }])
    await inVirtualTime(options, async (scene) => expect(await isAnsweredByFollower(scene, ...write)).toBe(false));
  await inVirtualTime(async (scene) => {
    await send(scene.leader.url, "GET /v1/kv/k?consistency=lease");
    expect(await isAnsweredByFollower(scene, ...write)).toBe(false);
  });
});

test("the leader refuses no write for a quota or a foreign key that an acknowledged deletion has cleared", () =>
  inVirtualTime(async (scene) => {
    const { leader, follower, other, cluster, world } = scene;
    await enableUsers(leader, follower, other);
    const [root, writer] = [basic("root"), basic("writer")];
    const big = "v".repeat(600_000);
    await send(leader.url, "POST /v1/spaces", { body: { name: "team", quota_bytes: 1_000_000 }, headers: root });
    await send(leader.url, "PUT /v1/spaces/team/kv/a", { body: big, headers: root });
    await send(leader.url, "POST /v1/spaces/team/leader/transfer", { body: { to: leader.id }, headers: root });
    await until(() => cluster.nodes.every(({ node }) => node.view(1).leader === leader.id));
    const lease = (await send(leader.url, "POST /v1/leases", { body: { ttl: "1h" }, headers: writer })).answer.id;
    await send(leader.url, `PUT /v1/kv/foreign?lease=${lease}`, { body: "v", headers: root });
    const cases = [
      ["DELETE /v1/spaces/team/kv/a", "PUT /v1/spaces/team/kv/b", { body: big, headers: root }, "QUOTA_EXCEEDED"],
      ["DELETE /v1/kv/foreign", `PUT /v1/kv/app/k?lease=${lease}`, { body: "v", headers: writer }, "FORBIDDEN"],
    ] as const;
    for (const [deletion, write, options, code] of cases) {
      expect(errorIn((await send(follower.url, write, options)).answer).code).toBe(code);
      deafenLeader(scene);
      expect((await send(follower.url, deletion, { headers: root })).status).toBe(200);
      const written = send(leader.url, write, options);
      await world.sleep(20);
      cluster.heal();
      expect((await written).status).toBe(200);
    }
  }));

/** The mean round trips of a put and of a get, through the leader and a follower, beside writes through all nodes. */
async function roundTripsAt(level: number | undefined): Promise<Record<string, number>> {
  const [delayMs, calls] = [25, 30];
  const roundTrips: Record<string, number> = {};
  await inVirtualTime({ delayMs, level }, async (scene) => {
    const { cluster, world } = scene;
    let isOver = false;
    const writers = cluster.nodes.map(async ({ url }) => {
      while (!isOver) await send(url, "PUT /v1/kv/load", { body: "v" });
    });
    const measure = async (method: string, role: "leader" | "follower"): Promise<void> => {
      const startedAt = world.timeline.now;
      for (let count = 0; count < calls; count++)
        await send(scene[role].url, `${method} /v1/kv/k`, method === "PUT" ? { body: "v" } : {});
      roundTrips[`${method} ${role}`] = (world.timeline.now - startedAt) / calls / (2 * delayMs);
    };
    await Promise.all(["PUT", "GET"].flatMap((method) => [measure(method, "leader"), measure(method, "follower")]));
    isOver = true;
    await Promise.all(writers);
  });
  return roundTrips;
}

test("a put through a follower saves a round trip, and no other call takes more", async () => {
  const [before, after] = [await roundTripsAt(floorLevel), await roundTripsAt(undefined)];
  const saved = Object.entries(before).map(([call, trips]) => [
    call,
    Math.abs(Math.round(2 * (trips - after[call]))) / 2,
  ]);
  expect(Object.fromEntries(saved)).toEqual({ "PUT leader": 0, "PUT follower": 1, "GET leader": 0, "GET follower": 0 });
});
