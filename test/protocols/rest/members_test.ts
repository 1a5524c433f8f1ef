/** `/v1/members` on real nodes: listing, changes, rejections, and the responses of a removed node. */
import { expect, test } from "bun:test";
import { connect, type WatchedRevision } from "../../../src/mod.ts";
import { expectFields } from "../../service/expect_fields.ts";
import { serverOf } from "../../../src/sim/world/incarnation.ts";
import { type TestNode, withSingleNode } from "../../cluster/single_node.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { errorOf } from "../../helpers/errors.ts";
import { until } from "../../helpers/until.ts";
import { send } from "../../service/users.ts";

function post({ url }: TestNode, body: unknown): Promise<Response> {
  return fetch(`${url}/v1/members`, { method: "POST", body: typeof body === "string" ? body : JSON.stringify(body) });
}

async function shown({ url }: TestNode): Promise<Readonly<Record<string, unknown>>> {
  return (await (await fetch(`${url}/v1/members`)).json()) as Readonly<Record<string, unknown>>;
}

/** Status, code and hint of a change that is refused. */
async function refusal(node: TestNode, body: unknown): Promise<readonly unknown[]> {
  const response = await post(node, body);
  const { code, message, hint, applied } = await errorOf(response);
  expect(applied).toBe("no");
  expect(typeof hint).toBe("string");
  return [response.status, code, message];
}

async function done(node: TestNode, body: unknown): Promise<unknown> {
  const { status, answer } = await send(node.url, "POST /v1/members", { body });
  expect({ status, answer }).toMatchObject({ status: 200 });
  return answer;
}

test("a node can be added, promoted and removed through a follower", () =>
  inVirtualTime({ nodes: 2, joiners: 1 }, async ({ cluster, leader, follower }) => {
    await cluster.join(3);
    expect(await done(follower, { add: serverOf(3) })).toEqual({
      changed: true,
      before: { voters: [1, 2], learners: [] },
      after: { voters: [1, 2], learners: [3] },
    });
    expect(await done(follower, { promote: 3 })).toEqual({
      changed: true,
      before: { voters: [1, 2], learners: [3] },
      after: { voters: [1, 2, 3], learners: [] },
    });
    await cluster.agreedLeader([1, 2, 3]);
    for (const node of cluster.nodes) {
      expect(await shown(node)).toEqual({
        leader: leader.id,
        voters: [1, 2, 3],
        outgoing: [],
        learners: [],
        learners_next: [],
        retired: [],
        servers: [1, 2, 3].map((id) => serverOf(id)),
      });
    }
    expect(await done(follower, { remove: leader.id })).toEqual({
      changed: true,
      before: { voters: [1, 2, 3], learners: [] },
      after: { voters: [1, 2, 3].filter((id) => id !== leader.id), learners: [] },
    });
    const next = await cluster.agreedLeader([follower.id, 3]);
    expectFields(await shown(next), { retired: [leader.id], leader: next.id });
  }));

test("a repeated promotion succeeds without a change, and a set names the voters that it removes", () =>
  inVirtualTime({ joiners: 1 }, async ({ cluster, client, leader, follower, other }) => {
    await client.admin.createSpace({ name: "following" });
    await cluster.join(4);
    await done(follower, { add: serverOf(4) });
    const { after } = await done(follower, { promote: 4 });
    expect(await done(follower, { promote: 4 })).toEqual({ changed: false, before: after, after });
    for (const plan of [true, false])
      expectFields(await done(follower, { set: [leader.id, follower.id, 4], plan }), { removed: [other.id] });
    expectFields(await errorOf(await post(leader, { remove: other.id })), { reason: "members_unchanged" });
  }));

test("a change neither promotes a node whose disk is stalled, nor relies on it for a majority", () =>
  inVirtualTime({ joiners: 1 }, async ({ cluster, leader, follower, other }) => {
    const learner = await cluster.join(4);
    await done(leader, { add: serverOf(4) });
    await until(() => learner.node.view(0).ready);
    for (const { disk } of [follower, learner]) disk.hang();
    await fetch(`${leader.url}/v1/kv/k`, { method: "PUT", body: "v" });
    await until(() => leader.node.health.status().stalled_disks?.length === 2);
    expect((await refusal(leader, { remove: other.id })).join()).toMatch(/is stalled.*no majority/);
    follower.disk.release();
    await until(() => leader.node.health.stalledMs(follower.id) === 0);
    expect((await refusal(leader, { promote: 4 })).join()).toMatch(/node 4 is stalled.*cannot become a voter/);
    expectFields(await done(leader, { remove: 4 }), { changed: true });
  }));

test("a plan reports the resulting membership without changing it", () =>
  inVirtualTime(async ({ leader, follower }) => {
    const before = await shown(leader);
    expect(await done(follower, { remove: leader.id, plan: true })).toEqual({
      changed: false,
      before: { voters: [1, 2, 3], learners: [] },
      after: { voters: [1, 2, 3].filter((id) => id !== leader.id), learners: [] },
    });
    const server = { id: 9, replicate: "h:4009", service: "h:5009" };
    expectFields(await done(leader, { add: server, plan: true }), { after: { voters: [1, 2, 3], learners: [9] } });
    expect(await shown(leader)).toEqual(before);
  }));

test("an invalid membership change is rejected with a reason and a hint, also in a dry run", () =>
  inVirtualTime(async ({ leader, follower: gone, other: stays }) => {
    await done(leader, { remove: gone.id });
    const cannot = "Cannot change the members: ";
    const [refused, missing] = [
      [409, "MEMBERSHIP_REFUSED"],
      [404, "NOT_FOUND"],
    ];
    for (const [change, verdict, reason] of [
      [{ add: serverOf(gone.id) }, refused, `node ${gone.id} has left permanently`],
      [{ add: { ...serverOf(stays.id), id: 7 } }, refused, `node ${stays.id} has that address already`],
      [
        { add: { id: stays.id, replicate: "h:1", service: "h:2" } },
        refused,
        `node ${stays.id} belongs to the cluster already`,
      ],
      [{ promote: 8 }, missing, "there is no node 8"],
      [{ remove: 8 }, missing, "there is no node 8"],
      [{ set: [leader.id, 8] }, missing, "there is no node 8"],
      [{ set: [7, 8] }, missing, "there are no nodes 7, 8"],
      [{ promote: stays.id }, refused, "the membership is already as requested"],
    ])
      for (const plan of [true, false])
        expect(await refusal(leader, { ...change, plan })).toEqual([...verdict, cannot + reason]);
  }));

test("a change that would leave no reachable majority is rejected", () =>
  inVirtualTime(async ({ cluster, leader, follower: silent, other: stays }) => {
    await cluster.isolate(silent.id);
    await until(() => leader.node.status(0).peers.some(({ id, active }) => id === silent.id && !active));
    expect((await post(leader, { remove: stays.id })).headers.get("retry-after")).toBe("1"); // it may come back
    expect((await post(leader, { remove: 9 })).headers.get("retry-after")).toBe(null);
    for (const plan of [true, false]) {
      expect(await refusal(leader, { remove: stays.id, plan })).toEqual([
        409,
        "MEMBERSHIP_REFUSED",
        `Cannot change the members: node ${silent.id} does not respond, and without it there would be no majority`,
      ]);
    }
    expectFields(await shown(leader), { voters: [1, 2, 3] });
    expectFields(await done(leader, { remove: silent.id }), { changed: true }); // the one that is dead can go
    await done(leader, { remove: stays.id });
    expect(await refusal(await cluster.agreedLeader([leader.id]), { remove: leader.id })).toEqual([
      409,
      "MEMBERSHIP_REFUSED",
      "Cannot change the members: no voter would be left",
    ]);
  }));

test("a change waits briefly for an unresponsive node that the quorum needs", () =>
  inVirtualTime(async ({ cluster, leader, follower: silent, other: stays }) => {
    const body = { remove: stays.id, plan: true };
    await cluster.isolate(silent.id);
    await until(() => leader.node.status(0).peers.some(({ id, active }) => id === silent.id && !active));
    const answered = post(leader, body);
    await post(leader, { remove: 9 }); // which is asked later, and refused at once
    cluster.heal();
    expect((await answered).status).toBe(200);
  }));

test("a learner that is down cannot be promoted", () =>
  withSingleNode(async (leader) => {
    await done(leader, { add: { id: 2, replicate: "h:1", service: "h:2" } });
    expect(await refusal(leader, { promote: 2 })).toEqual([
      503,
      "NOT_CAUGHT_UP",
      "Cannot change the members: node 2 must be a learner that is up and has caught up before it votes",
    ]);
  }));

test("a body that is not a valid membership change is rejected", () =>
  withSingleNode(async (leader) => {
    const server = { id: 2, replicate: "h:1", service: "h:2" };
    for (const body of [
      "",
      "{",
      "null",
      "[]",
      {},
      { promote: "2" },
      { promote: 0 },
      { remove: 1.5 },
      { set: [] },
      { set: 1 },
      { add: 2 },
      { add: { ...server, replicate: "h" } },
      { add: { ...server, service: "h:1:2" } },
      { add: { ...server, more: 1 } },
      { promote: 2, remove: 3 },
      { remove: 2, plan: "yes" },
    ]) {
      const [status, code] = await refusal(leader, body);
      expect([body, status, code]).toEqual([body, 400, "INVALID_REQUEST"]);
    }
    // A node could not parse these addresses, so they must not reach the log.
    for (const [replicate, service] of ["a:1 a:1", "a:01 a:1", "a/b:1 a:2", "a:1 a=b:2"].map((pair) => pair.split(" ")))
      expect((await post(leader, { add: { id: 2, replicate, service } })).status).toBe(400);
    expect((await post(leader, "x".repeat(70_000))).status).toBe(413);
    expect((await fetch(`${leader.url}/v1/members?plan=true`)).status).toBe(400);
    expect((await fetch(`${leader.url}/v1/members`, { method: "DELETE" })).headers.get("allow")).toBe(
      "GET, POST, HEAD",
    );
    expectFields(await shown(leader), { voters: [1], learners: [] });
  }));

test("M11 a removed node fails requests immediately with REMOVED and lists the other members", () =>
  inVirtualTime(async ({ cluster, leader, follower: gone }) => {
    const others = cluster.nodes.filter((node) => node !== gone).map(({ id }) => serverOf(id).service);
    const watch = await fetch(`${gone.url}/v1/watch?from=2`);
    await done(leader, { remove: gone.id });
    await until(() => gone.node.view(0).removed);
    const said = await watch.text(); // it ends: otherwise whoever watches would see nothing new for ever
    expect(said).toContain("event: error");
    expect(said).toContain('"code":"REMOVED"');
    const key = `${gone.url}/v1/kv/k`;
    const patient = { "X-Proa-Timeout-Ms": "60000" }; // longer than a test may take
    for (const response of [
      await fetch(key, { method: "PUT", body: "v", headers: patient }),
      await fetch(key, { headers: patient }),
      await fetch(`${gone.url}/v1/members`),
      await post(gone, { remove: 1 }),
      await fetch(`${gone.url}/v1/leader/transfer`, { method: "POST", headers: patient }),
      await fetch(`${gone.url}/v1/watch?from=2`),
    ]) {
      expect(response.status).toBe(503);
      expectFields(await errorOf(response), { code: "REMOVED", exit: 3, applied: "no", hint: `ask ${others.join()}` });
    }
    const ready = await fetch(`${gone.url}/readyz`);
    expect(await ready.json()).toEqual({
      ok: false,
      reasons: ["this node has left the cluster permanently"],
      elsewhere: others,
    });
    expect((await fetch(`${key}?consistency=stale`)).status).toBe(404); // what it had applied it may still show
  }));

test("M11 a client whose only endpoint was removed discovers the other members through it", () =>
  inVirtualTime(async ({ leader, follower: gone }) => {
    using client = connect({ endpoints: [gone.endpoint], timeoutMs: 20_000 });
    await client.put("before", "1");
    const seen: WatchedRevision[] = [];
    const watching = (async () => {
      for await (const revision of client.watch({}, { from: 2 })) if (seen.push(revision) === 2) return;
    })();
    await until(() => seen.length === 1);
    await done(leader, { remove: gone.id });
    await until(() => gone.node.view(0).removed);
    await client.put("after", "2");
    await watching;
    expect(seen.map(({ revision }) => revision)).toEqual([2, 3]);
    expect((await client.get("after"))?.text).toBe("2");
  }));

test("a two-node cluster grows to four nodes and then retires the original two", () =>
  inVirtualTime({ nodes: 2, joiners: 2 }, async ({ cluster, leader, follower }) => {
    for (const id of [3, 4]) {
      await cluster.join(id);
      await done(follower, { add: serverOf(id) });
      await done(leader, { promote: id });
    }
    const last = cluster.at(4);
    expectFields(await done(last, { set: [3, 4] }), { after: { voters: [3, 4], learners: [] } });
    await cluster.agreedLeader([3, 4]);
    expectFields(await shown(last), { voters: [3, 4], retired: [1, 2] });
  }));
