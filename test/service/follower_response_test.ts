/** Rule C6: a follower responds to a write that it has forwarded as soon as it has committed and applied that write. */
import { expect, test } from "bun:test";
import { floorLevel } from "../../src/wire/mod.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";
import { withEtcdCluster } from "../protocols/etcd/etcd_cluster.ts";
import { put } from "../protocols/etcd/kv_calls.ts";
import { basic, enableUsers, send } from "./users.ts";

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

test("C6 a follower responds to a write over HTTP before the leader has committed it", () =>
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
    const { follower } = scene;
    await withTeam(scene);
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

const [root, writer] = [basic("root"), basic("writer")];

/** Users, and the space `team`, which has the same leader and the same permissions as `default`. */
async function withTeam({ cluster, leader, follower, other }: Scene, settings = {}): Promise<void> {
  await enableUsers(leader, follower, other);
  const rights = [{ access: "readwrite", prefix: "app/", space: "team" }];
  for (const [call, body] of [
    ["POST /v1/spaces", { name: "team", ...settings }],
    ["POST /v1/roles", { name: "team", rights }],
    ["PATCH /v1/users/writer", { grant: ["team"] }],
    ["PUT /v1/spaces/team/kv/k", "v"],
    ["POST /v1/spaces/team/leader/transfer", { to: leader.id }],
  ] as const)
    expect((await send(leader.url, call, { body, headers: root })).status, call).toBeLessThan(300);
  await until(() => cluster.nodes.every(({ node }) => node.view(1).leader === leader.id));
}

type Call = readonly [call: string, options: Parameters<typeof send>[2]];

/** The status of `next`, which reaches the leader when only the follower has applied `first`. */
async function statusAfter(scene: Scene, first: Call, next: Call): Promise<number> {
  const { cluster, world, leader, follower } = scene;
  await send(leader.url, "GET /v1/spaces/team/kv/k", { headers: root }); // renews the lease on the policy
  deafenLeader(scene);
  expect((await send(follower.url, ...first)).status).toBe(200);
  const response = send(leader.url, ...next);
  await world.sleep(20);
  cluster.heal();
  const { status } = await response;
  await world.sleep(1000);
  return status;
}

test("a quota counts the writes that only a follower has acknowledged", () =>
  inVirtualTime(async (scene) => {
    await withTeam(scene, { quota_bytes: 10_000 });
    const putOf = (key: string): Call => [`PUT /v1/spaces/team/kv/${key}`, { body: "v".repeat(6000), headers: root }];
    expect(await statusAfter(scene, putOf("a"), putOf("b"))).toBe(507);
    expect(await statusAfter(scene, ["DELETE /v1/spaces/team/kv/a", { headers: root }], putOf("b"))).toBe(200);
  }));

test("the cost of a transaction omits the keys whose deletion only a follower has acknowledged", () =>
  inVirtualTime(async (scene) => {
    await withTeam(scene);
    const txn = (body: object): Call => ["POST /v1/txn?large=true", { body, headers: root }];
    for (let batch = 0; batch < 8; batch++) {
      const then = Array.from({ length: 1000 }, (_, at) => ({ op: "put", key: `p/${batch}/${at}`, value: "" }));
      await send(scene.leader.url, ...txn({ then }));
    }
    const scan = txn({
      compare: Array(100).fill({ prefix: "p/", target: "version", is: "<", number: 5 }),
      then: [{ op: "put", key: "z", value: "" }],
    });
    expect((await send(scene.follower.url, ...scan)).status).toBe(413);
    expect(await statusAfter(scene, txn({ then: [{ op: "del", prefix: "p/" }] }), scan)).toBe(200);
  }));

test.each(["/v1", "/v1/spaces/team"])("the permissions on a lease follow acknowledged writes under %s", (base) =>
  inVirtualTime(async (scene) => {
    await withTeam(scene);
    const { url } = scene.leader;
    const cases = [
      [["foreign", "app/own"], "DELETE kv/foreign", "DELETE leases/ID", 200],
      [["foreign"], "PUT kv/app/own?lease=ID", "POST leases/ID/keep-alive", 200],
      [["foreign"], "DELETE kv/foreign", "PUT kv/app/own?lease=ID", 200],
      [[], "PUT kv/foreign?lease=ID", "DELETE leases/ID", 403],
      [["foreign", "app/own"], "DELETE kv/app/own", "POST leases/ID/keep-alive", 403],
      [["foreign", "app/own"], "DELETE kv/app/own", "PUT kv/app/own?lease=ID", 403],
    ] as const;
    for (const [keys, first, next, status] of cases) {
      const { id } = (await send(url, `POST ${base}/leases`, { body: { ttl: "1h" }, headers: root })).answer;
      const callOf = (call: string, headers: typeof root): Call => [
        call.replace(" ", ` ${base}/`).replace("ID", String(id)),
        { headers, ...(call.startsWith("PUT") && { body: "v" }) },
      ];
      for (const key of keys) await send(url, ...callOf(`PUT kv/${key}?lease=ID`, root));
      expect([first, next, await statusAfter(scene, callOf(first, root), callOf(next, writer))]).toEqual([
        first,
        next,
        status,
      ]);
    }
  }),
);

test("reads and other spaces keep working while one node is down and the disk of the other follower hangs", () =>
  inVirtualTime(async (scene) => {
    const { cluster, world, leader, follower, other } = scene;
    await send(leader.url, "POST /v1/spaces", { body: { name: "own", voters: [leader.id] } });
    await send(leader.url, "PUT /v1/spaces/own/kv/k", { body: "v" });
    await send(leader.url, "PUT /v1/kv/k", { body: "old" });
    cluster.kill(other.id);
    await world.sleep(2000);
    follower.disk.hang();
    const stalled = send(follower.url, "PUT /v1/kv/k", { body: "new" });
    await world.sleep(500);
    for (const { url } of [leader, follower]) expect((await send(url, "GET /v1/kv/k")).answer.text).toBe("old");
    expect((await send(leader.url, "PUT /v1/spaces/own/kv/k", { body: "w" })).status).toBe(200);
    follower.disk.release();
    expect((await stalled).status).toBe(200);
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
