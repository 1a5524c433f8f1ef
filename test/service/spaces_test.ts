/** Client access to spaces through any node, whether or not the node hosts the space. */
import { expect, test } from "bun:test";
import { Client } from "../../src/client/client.ts";
import { written } from "../../src/lib/bytes/byte_writer.ts";
import { GroupViews } from "../../src/service/routing/group_views.ts";
import { floorLevel, writeRules } from "../../src/wire/mod.ts";
import { basic, enableUsers, errorIn, send } from "./users.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import { type TestNode, withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { ask, connectRpc, rpcRequest } from "./rpc_calls.ts";
import { connect } from "../../src/connect.ts";

const clientOf = (node: TestNode, space?: string, user?: string): Client =>
  new Client(
    {
      endpoints: [node.endpoint],
      ...(space !== undefined && { space }),
      ...(user !== undefined && { credentials: { user, password: user === "root" ? "r00t" : "www" } }),
    },
    systemPlatform,
  );

/** Returns the group of the new space. */
async function create(
  { url }: TestNode,
  body: { readonly name: string; readonly voters?: readonly number[]; readonly quota_bytes?: number },
  headers = {},
): Promise<number> {
  const { status, answer } = await send(url, "POST /v1/spaces", { body, headers });
  expect([status, answer["name"]]).toEqual([200, body.name]);
  expect((await send(url, `GET /v1/spaces/${body.name}/kv`, { headers })).status).toBe(200); // waits for its leader
  return Number(answer["id"]);
}

test("each space has its own keys and revisions, on every node and over both HTTP and RPC", () =>
  inVirtualTime(async ({ cluster }) => {
    await create(cluster.at(1), { name: "a" });
    const everywhere = await create(cluster.at(1), { name: "b" });
    const alone = await create(cluster.at(1), { name: "alone", voters: [2] });
    expect(cluster.nodes.map(({ node }) => [node.hosts(everywhere), node.hosts(alone)])).toEqual([
      [true, false],
      [true, true],
      [true, false],
    ]);
    for (const space of ["default", "a", "b", "alone"]) {
      for (const node of cluster.nodes) {
        const path = `/v1/spaces/${space}/kv/http${node.id}`;
        expect((await send(node.url, `PUT ${path}`, { body: space })).status).toBe(200);
        expect((await send(node.url, `GET ${path}`)).answer).toEqual({ text: space });
        using client = clientOf(node, space);
        await client.put(`rpc${node.id}`, space);
        expect((await client.get(`rpc${node.id}`))?.text).toBe(space);
      }
      using client = clientOf(cluster.at(1), space);
      const { items, revision } = await client.range({ prefix: "" });
      expect([space, items.length, revision, new Set(items.map(({ text }) => text))]).toEqual([
        space,
        6,
        7,
        new Set([space]),
      ]);
    }
  }));

test("removing a node that is an explicit voter of a space is rejected, also in a plan", () =>
  inVirtualTime(async ({ cluster }) => {
    await create(cluster.at(1), { name: "alone", voters: [2] });
    for (const plan of [true, false]) {
      const { status, answer } = await send(cluster.at(1).url, "POST /v1/members", { body: { remove: 2, plan } });
      expect([status, errorIn(answer).code]).toEqual([409, "MEMBERSHIP_REFUSED"]);
    }
  }));

test("a space's watches and events are relayed through a node that does not host it", () =>
  inVirtualTime(async ({ cluster }) => {
    await create(cluster.at(1), { name: "alone", voters: [2] });
    using client = clientOf(cluster.at(1), "alone");
    using other = clientOf(cluster.at(1));
    const changes = client.watch({ prefix: "" }, { from: 2 });
    await other.put("k", "elsewhere");
    await client.put("k", "1");
    const first = await changes.next();
    expect(first.value?.events.map(({ now }) => now?.text)).toEqual(["1"]);
    const response = await fetch(`${cluster.at(1).url}/v1/spaces/alone/watch?from=2`);
    const reader = (response.body ?? new ReadableStream<Uint8Array>()).getReader();
    expect(new TextDecoder().decode((await reader.read()).value)).toContain('"value":"1"');
    await reader.cancel();
    const events = await (await fetch(`${cluster.at(1).url}/v1/spaces/alone/events?follow=false&kinds=elected`)).text();
    expect(events).toContain('"node":2,"boot":1,"term":1,"space":"alone","kind":"elected"');
    await changes.return();
  }));

test.each(["watch", "snapshot"])("a relayed %s waits until its deadline for a host of a new space", (route) =>
  inVirtualTime(async ({ cluster }) => {
    cluster.kill(3); // so the space cannot elect a leader
    await cluster.agreedLeader([1, 2]);
    await send(cluster.at(1).url, "POST /v1/spaces", { body: { name: "new", voters: [2, 3] } });
    const url = `${cluster.at(1).url}/v1/spaces/new/${route}`;
    const patient = fetch(url, { headers: { "x-proa-timeout-ms": "20000" } });
    const impatient = await fetch(url, { headers: { "x-proa-timeout-ms": "1000" } });
    expect(impatient.status).toBe(503);
    expect(await impatient.text()).toContain("no leader is known");
    cluster.start(3);
    const response = await patient;
    expect(response.status).toBe(200);
    await response.body?.cancel();
  }),
);

test("any node reports the role and status of every node in a space", () =>
  inVirtualTime(async ({ cluster }) => {
    const id = await create(cluster.at(1), { name: "some", voters: [2, 3] });
    await send(cluster.at(1).url, "PUT /v1/spaces/some/kv/k", { body: "1" });
    await until(() => [2, 3].every((at) => cluster.at(at).node.view(id).revision === 2));
    for (const { id: asked, url } of cluster.nodes) {
      type Replies = readonly { readonly status: Readonly<Record<string, unknown>> | null }[];
      const { answer } = await send(url, "GET /v1/spaces/some/nodes");
      expect(answer["asked"]).toBe(asked);
      const nodes = answer["nodes"] as Replies;
      const { leader } = cluster.at(2).node.view(id);
      expect(
        nodes.map(({ status }) => ["node_id", "group", "role", "key_count"].map((name) => status?.[name])),
      ).toEqual(
        [1, 2, 3].map((one) => [
          one,
          id,
          one === 1 ? "none" : one === leader ? "leader" : "follower",
          one === 1 ? 0 : 1,
        ]),
      );
    }
    expect(errorIn((await send(cluster.at(1).url, "GET /v1/spaces/none/nodes")).answer).code).toBe("NO_SPACE");
    const { answer } = await send(cluster.at(1).url, "GET /v1/nodes");
    expect(JSON.stringify(answer)).toContain('"group":0,');
  }));

test("GET /v1/nodes does not repeat the status that a frozen node gave long ago", () =>
  inVirtualTime({ heartbeatMs: 300 }, async ({ cluster, world, leader, follower }) => {
    const statusOfFollower = async (): Promise<unknown> => {
      const { nodes } = (await send(leader.url, "GET /v1/nodes")).answer as {
        nodes: { id: number; status: unknown }[];
      };
      return nodes.find(({ id }) => id === follower.id)?.status;
    };
    expect(await statusOfFollower()).not.toBe(null);
    await world.sleep(60_000);
    cluster.pause(follower.id);
    expect(await statusOfFollower()).toBe(null);
    cluster.resume(follower.id);
  }));

test("GET /v1/nodes reports a timeout for a frozen node, and no cause once the node responds", () =>
  inVirtualTime({ heartbeatMs: 300 }, async ({ cluster, world, leader, follower }) => {
    const poll = async () =>
      (await send(leader.url, "GET /v1/nodes")).answer.nodes.find(({ id }) => id === follower.id);
    cluster.pause(follower.id);
    expect((await poll()).cause).toBe("timeout"); // the request is still in flight
    await world.sleep(11_000);
    expect((await poll()).cause).toBe("timeout");
    cluster.resume(follower.id);
    await world.sleep(1000);
    expect(await poll()).not.toHaveProperty("cause");
  }));

test("a node that joins the cluster receives replicas of the spaces", () =>
  inVirtualTime({ joiners: 1 }, async ({ cluster }) => {
    const id = await create(cluster.at(1), { name: "a" });
    await send(cluster.at(1).url, "PUT /v1/spaces/a/kv/k", { body: "1" });
    const { node } = await cluster.join(4);
    const change = async (body: unknown): Promise<void> => {
      expect((await send(cluster.at(1).url, "POST /v1/members", { body })).status).toBe(200);
    };
    await change({ add: serverOf(4) });
    await change({ promote: 4 });
    expect(cluster.world.leaderOf(id).node.status(id).members.voters).toEqual([1, 2, 3, 4]);
    await until(() => node.hosts(id) && node.status(id).members.voters.join() === "1,2,3,4");
    expect([node.view(id).revision, node.spaces.named("a")?.voters]).toEqual([2, null]);
    await send(cluster.at(1).url, "PATCH /v1/spaces/a", { body: { voters: [1, 4] } });
    await until(() => cluster.nodes.every((one) => one.node.spaces.named("a")?.voters?.length === 2));
    const { answer } = await send(cluster.at(1).url, "POST /v1/members", { body: { remove: 4 } });
    expect(errorIn(answer).message).toBe("Cannot change the members: node 4 is a voter of the space a");
    await send(cluster.at(1).url, "PATCH /v1/spaces/a", { body: { voters: null } });
    await until(() => cluster.nodes.every((one) => one.node.spaces.named("a")?.voters === null));
    const most = await send(cluster.at(1).url, "POST /v1/members", { body: { set: [1, 4] } });
    expect(errorIn(most.answer).message).toBe("Cannot change the members: the space a would lose its majority");
    const leaving = cluster.nodes
      .map((one) => one.node)
      .find(({ id: one }) => one !== 4 && one !== node.view(0).leader);
    await change({ remove: leaving?.id });
    const leader = cluster.nodes.find((one) => one.id === node.view(0).leader)?.node;
    expect(leader?.status(id).members.voters).toHaveLength(3); // so that the fourth may be stopped at once
  }));

test("a space at its quota rejects puts but still serves reads and deletes", async () => {
  await withSingleNode(async (single) => {
    await create(single, { name: "small", quota_bytes: 1000 });
    using client = clientOf(single, "small");
    await client.put("a", "x".repeat(800));
    const refused = client.put("b", "x".repeat(300));
    await expect(refused).rejects.toThrow(
      "Cannot write: it adds 301 bytes, and the space small has 801 of its quota of 1000",
    );
    expect(await rejection(refused)).toMatchObject({ code: "QUOTA_EXCEEDED", exit: 3, applied: "no" });
    const hintFor = async (bytes: number) => (await rejection(client.put("a", "x".repeat(bytes)))).hint;
    expect((await rejection(refused)).hint).toContain("kv del");
    expect(await hintFor(1100)).toStartWith("raise the quota"); // it would not fit into an empty space
    await client.put("a", "y".repeat(900)); // no more than what it replaces, and what is left
    await client.put("a", "x".repeat(800));
    await client.txn({ then: [{ delete: "a" }, { put: "b", value: "y".repeat(900) }] });
    await client.txn({ then: [{ delete: "b" }, { put: "a", value: "x".repeat(800) }] });
    const add = (): Promise<unknown> => client.put("b", "x".repeat(300));
    const together = await Promise.allSettled([add(), client.delete("none"), client.get("a")]);
    expect(together.map(({ status }) => status)).toEqual(["rejected", "fulfilled", "fulfilled"]);
    await client.delete("a");
    await add();
    const full = await send(single.url, "PUT /v1/spaces/small/kv/c", { body: "x".repeat(900) });
    expect([full.status, errorIn(full.answer).code]).toEqual([507, "QUOTA_EXCEEDED"]);
    await send(single.url, "PATCH /v1/spaces/small", { body: { quota_bytes: 0 } });
    await client.put("c", "x".repeat(900));
    expect((await send(single.url, "GET /v1/spaces/small")).answer).toMatchObject({ keys: 2, bytes: 1202 });
  });
}, 30_000);

test("permissions are granted per space", async () => {
  await withSingleNode(async (single) => {
    await enableUsers(single);
    const { url } = single;
    const id = await create(single, { name: "a" }, basic("root"));
    const asked = async (call: string, user: string): Promise<unknown> => {
      const { status } = await send(url, call, { headers: basic(user), ...(call.startsWith("PUT") && { body: "1" }) });
      return status;
    };
    expect(await asked("PUT /v1/kv/app/x", "writer")).toBe(200);
    expect(await asked("PUT /v1/spaces/a/kv/app/x", "writer")).toBe(403);
    const body = { grant: [{ access: "readwrite", space: "a", prefix: "mine/" }] };
    expect((await send(url, "PATCH /v1/roles/writing", { headers: basic("root"), body })).status).toBe(200);
    expect(await asked("PUT /v1/spaces/a/kv/mine/x", "writer")).toBe(200);
    expect([await asked("PUT /v1/spaces/a/kv/app/x", "writer"), await asked("PUT /v1/kv/mine/x", "writer")]).toEqual([
      403, 403,
    ]);
    const unknown = await send(url, "PATCH /v1/roles/writing", {
      headers: basic("root"),
      body: { grant: [{ access: "read", space: "b", start: "" }] },
    });
    expect(errorIn(unknown.answer).code).toBe("NO_SPACE");
    expect(errorIn((await send(url, "GET /v1/spaces/b/kv/x")).answer).code).toBe("UNAUTHORIZED"); // and no names

    // A lease with keys of others is not theirs to end, in any space.
    using root = clientOf(single, "a", "root");
    using writer = clientOf(single, "a", "writer");
    const lease = await root.lease.grant({ ttlMs: 60_000 });
    await writer.put("mine/y", "1", { lease: lease.id });
    await root.put("other", "1", { lease: lease.id });
    expect(await rejection(writer.lease.revoke(lease.id))).toMatchObject({ code: "FORBIDDEN" });
    await root.delete("other");
    expect(await writer.lease.revoke(lease.id)).toMatchObject({ deleted: 1 });

    // Users are those of the cluster: the store of a space takes none, from nobody.
    const rules = written(writeRules, [{ kind: "addRole", name: "x" }]);
    using connection = connectRpc(single, basic("root"));
    const outcome = await ask(connection, rpcRequest("write", rules, { group: id }));
    expect(outcome).toMatchObject({ kind: "refused", response: { status: "invalid" } });
  });
}, 30_000);

test("a removed space fails with NO_SPACE, also on open connections and streams", () =>
  inVirtualTime(async ({ cluster, follower }) => {
    await create(cluster.at(1), { name: "a" });
    using client = clientOf(follower, "a");
    await client.put("k", "1");
    const streams = await Promise.all(
      ["watch", "events"].map((name) => fetch(`${cluster.at(1).url}/v1/spaces/a/${name}`)),
    );
    expect((await send(cluster.at(1).url, "DELETE /v1/spaces/a")).answer).toEqual({ removed: "a" });
    for (const stream of streams) expect(await stream.text()).toMatch(/event: error\ndata: .*"code":"NO_SPACE".*\n\n$/);
    expect(await rejection(client.get("k", { timeoutMs: 3000 }))).toMatchObject({ code: "NO_SPACE" });
    using late = clientOf(cluster.at(1), "a");
    expect((await rejection(late.get("k", { timeoutMs: 3000 }))).message).toContain(
      'Cannot find the space "a": there is default',
    );
    await create(cluster.at(1), { name: "a" });
    expect(await client.get("k")).toBeNull();
  }));

test("a new space has numbers as its counters before its replicas have caught up", () =>
  inVirtualTime(async ({ cluster }) => {
    await cluster.isolate(3); // so the space cannot elect a leader
    await cluster.agreedLeader([1, 2]);
    const created = await send(cluster.at(1).url, "POST /v1/spaces", { body: { name: "a", voters: [1, 3] } });
    for (const { answer } of [created, await send(cluster.at(1).url, "GET /v1/spaces/a")])
      expect({ ...answer, term: typeof answer.term }).toMatchObject({ term: "number", revision: 1, keys: 0, bytes: 0 });
  }));

test("a client that reaches only a node outside a space finds the leader after an outage", () =>
  inVirtualTime(async ({ world, leader, follower, other, client, newSession }) => {
    await client.admin.createSpace({ name: "pair", voters: [follower.id, other.id] });
    const session = newSession({ space: "pair" });
    const from = session.machine.process.id;
    world.sockets.blocked.add([follower, other].map(({ id }) => ({ from, to: id })));
    const heal = world.network.cuts.add([
      { from: follower.id, to: other.id },
      { from: other.id, to: follower.id },
    ]);
    const { id: group } = leader.node.spaces.list.find(({ name }) => name === "pair");
    await until("the node reports no leader", async () => {
      await session.http(leader, { method: "GET", path: "/v1/kv/k" }, 500).catch(() => null);
      return leader.service.context.router.viewOf(group).leader === null;
    });
    heal();
    expect(await session.library.put("k", "v")).toMatchObject({ revision: 2 });
  }));

test("a response from a node that is behind does not lower the revision of a remote space", () =>
  inVirtualTime(async ({ leader, follower, client }) => {
    await client.admin.createSpace({ name: "remote", voters: [follower.id] });
    const { id: group } = leader.node.spaces.list.find(({ name }) => name === "remote");
    const views = new GroupViews(leader.service.context);
    const revisions = [5, 0, 4, 6].map((revision) => {
      views.onResponse(group, { term: 1, leader: follower.id, revision, appliedIndex: revision });
      return views.of(group).revision;
    });
    expect(revisions).toEqual([5, 5, 5, 6]);
  }));

test("a space lists its old voters for as long as its quorum depends on them", () =>
  inVirtualTime({ nodes: 4 }, async ({ cluster, world, client, leader }) => {
    const [first, second, third] = cluster.ids.filter((id) => id !== leader.id);
    await client.admin.createSpace({ name: "moving", voters: [first, second] });
    await until(() => [first, second].some((id) => cluster.at(id).node.isEstablishedLeader(1)));
    const [stays, leaves] = cluster.at(first).node.isEstablishedLeader(1) ? [first, second] : [second, first];
    const { node } = cluster.at(stays);
    const stop = node.onChange(() => {
      if (node.status(1).members.outgoing.length === 0) return;
      stop();
      world.timeline.after(0, () => cluster.kill(leaves));
    });
    const wanted = [stays, third].toSorted((a, b) => a - b);
    await rejection(client.admin.changeSpace("moving", { voters: wanted }));
    expect(node.status(1).members.outgoing).toEqual([first, second]);
    for (const id of [stays, leader.id]) {
      const { answer } = await send(cluster.at(id).url, "GET /v1/spaces/moving");
      expect(answer).toMatchObject({ voters: [first, second], wanted_voters: wanted });
    }
  }));

test("a completed move reports the new voters, even through a node whose replica is behind", () =>
  inVirtualTime({ nodes: 4 }, async ({ cluster, world, client, leader }) => {
    const [first, ...others] = cluster.ids.filter((id) => id !== leader.id);
    await client.admin.createSpace({ name: "moving", voters: [leader.id, ...others] });
    await until(() => leader.node.hosts(1) && leader.node.view(1).leader !== null);
    await new Promise((done) => leader.node.transferLeader(1, others[0], done));
    await until(() => cluster.at(others[0]).node.isEstablishedLeader(1) && leader.node.catchUpOf(1) === "current");
    world.stateOf(leader).laggingGroup = 1;
    const body = JSON.stringify({ voters: [first, ...others] });
    const { answer } = await send(leader.url, "PATCH /v1/spaces/moving", { body });
    expect(answer.voters).toEqual([first, ...others]);
  }));

test("a node whose commit note predates a space never answers that the space does not exist", () =>
  // At a higher level, the entry that records the founding stores a newer commit index.
  inVirtualTime({ level: floorLevel }, async (scene) => {
    const { cluster, client, world, follower } = scene;
    await client.admin.createSpace({ name: "app" });
    await scene.newSession({ space: "app" }).library.put("k", "v");
    await world.sleep(100);
    cluster.kill(follower.id);
    follower.disk.memory = follower.disk.memory.crash({ survivingNote: () => ({ index: 1, term: 1 }) });
    cluster.start(follower.id);
    await world.sleep(0);
    expect([follower.node.hosts(1), follower.node.spaces.list, follower.node.catchUpOf(0)]).toEqual([
      true,
      [],
      "behind",
    ]);
    expect(await (await cluster.fetch(follower.id, "/v1/spaces/app/kv/k")).text()).toBe("v");
    expect((await cluster.fetch(follower.id, "/v1/spaces/other/kv/k")).status).toBe(404);
  }));

test("a node that has missed the creation of a space, and reaches no leader, does not deny that it exists", () =>
  inVirtualTime(async ({ cluster, client, follower, world, newSession }) => {
    await cluster.isolate(follower.id);
    await client.admin.createSpace({ name: "late" });
    const answersFor = async (space: string) => {
      const session = newSession({ space });
      const etcd = await new Promise((resolve) => {
        const call = session.open(follower, "KV/Range", Infinity, { onMessage() {}, onEnd: resolve });
        call.send({ key: Uint8Array.of(1) });
      });
      using library = connect({ endpoints: [follower.endpoint], space, timeoutMs: 3000 });
      const { exit } = await rejection(library.get("k"));
      return [(await cluster.fetch(follower.id, `/v1/spaces/${space}/kv/k`)).status, exit, etcd];
    };
    expect(await answersFor("late")).toMatchObject([503, 3, { code: 14 }]);
    cluster.heal();
    await world.sleep(5000);
    expect(await answersFor("never")).toMatchObject([404, 2, { code: 5 }]);
  }));
