/** Requests during which the policy, the leader or the history changes. */
import { expect, test } from "bun:test";
import { ownCaller } from "../../src/service/access/access.ts";
import { anonymousCaller } from "../../src/service/access/caller.ts";
import { endAccessTokens } from "../../src/service/access/users.ts";
import { keyText, readChangesResponse } from "../../src/wire/mod.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { send } from "./users.ts";

const root = { name: "root", password: "root", roles: ["root"] };

test("a read and a watch with a password continue when users are enabled", () =>
  inVirtualTime(async ({ world, client, follower, newSession }) => {
    await client.admin.addUser(root);
    const session = newSession({ user: "root" });
    const change = session.library.watch({ key: "k" }, { from: 2 }).next();
    world.stateOf(follower).laggingGroup = 0;
    await client.admin.setAuth(true);
    const read = session.http(follower, { method: "GET", path: "/v1/kv" });
    await world.sleep(50);
    world.stateOf(follower).laggingGroup = undefined;
    await session.library.put("k", "v");
    expect([(await read).status, (await change).value.revision]).toEqual([200, 2]);
  }));

test("an etcd login that overlaps the end of authentication gets the error that clients ignore", () =>
  inVirtualTime(async ({ world, client, follower, newSession }) => {
    await client.admin.addUser(root);
    const [{ admin }, results] = [newSession({ user: "root" }).library, new Set()];
    for (let delayMs = 0; delayMs < 20; delayMs += 2) {
      await admin.addUser({ name: `user${delayMs}`, password: "secret" });
      await admin.setAuth(true);
      const disabled = world.sleep(delayMs).then(() => admin.setAuth(false));
      const body = JSON.stringify({ name: `user${delayMs}`, password: "secret" });
      results.add((await send(`http://n${follower.id}:3`, "POST /v3/auth/authenticate", { body })).answer.message);
      await disabled;
    }
    expect(results).toEqual(new Set(["etcdserver: authentication is not enabled", undefined]));
  }));

test.each([
  ["role/delete", { role: "r" }, "user/grant", { user: "u", role: "r" }, "etcdserver: role name not found"],
  ["user/grant", { user: "u", role: "r" }, "user/grant", { user: "u", role: "r" }, undefined],
  ["user/delete", { name: "u" }, "user/revoke", { name: "u", role: "held" }, "etcdserver: user name not found"],
  ["role/delete", { role: "held" }, "role/revoke", { role: "held", key: "aw==" }, "etcdserver: role name not found"],
])("an etcd call that is overtaken by %s %j reports the result of %s after it", (first, one, second, other, message) =>
  inVirtualTime(async ({ world, leader }) => {
    const call = (path, body) =>
      send(`http://n${leader.id}:3`, `POST /v3/auth/${path}`, { body: JSON.stringify(body) });
    await call("user/add", { name: "u", options: { no_password: true } });
    for (const name of ["r", "held"]) await call("role/add", { name });
    await call("user/grant", { user: "u", role: "held" });
    await call("role/grant", { name: "held", perm: { key: "aw==" } });
    // The second call reads the policy while the first change is not yet committed.
    for (const host of world.machines) host.disk.hang();
    const calls = [call(first, one), world.sleep(50).then(() => call(second, other))];
    await world.sleep(100);
    for (const host of world.machines) host.disk.release();
    expect((await Promise.all(calls)).map(({ answer }) => answer.message)).toEqual([undefined, message]);
  }),
);

test("a node does not wait for another node of its process before it denies an anonymous client", () =>
  inVirtualTime(async ({ cluster, world, follower, other }) => {
    void follower.service.context.access.renew(anonymousCaller);
    cluster.pause(follower.id);
    const renewed = other.service.context.access.renew(anonymousCaller).then(() => true);
    expect(await Promise.race([renewed, world.sleep(5000)])).toBe(true);
  }));

test("a deposed leader does not forward a write whose token has ended", () =>
  inVirtualTime(async ({ cluster, world, client, leader, follower, other }) => {
    await client.admin.addUser(root);
    await client.admin.setAuth(true);
    const { answer } = await send(leader.url, "POST /v1/auth/token", { body: { user: "root", password: "root" } });
    const put = () =>
      send(leader.url, "PUT /v1/kv/k", { body: "v", headers: { authorization: `Bearer ${answer.token}` } });
    cluster.pause(leader.id);
    await cluster.isolate(leader.id);
    const { context } = (await cluster.agreedLeader([follower.id, other.id])).service;
    await endAccessTokens({ context, caller: ownCaller, deadline: context.clock.now() + 1000 }, []);
    cluster.resume(leader.id);
    // The second entry is replaced by the one that ends the token.
    const puts = [put(), world.sleep(10).then(put)];
    await world.sleep(30);
    cluster.heal();
    expect((await Promise.all(puts)).map(({ status }) => status)).toEqual([401, 401]);
  }));

test("a forwarded operation with a password survives a new token secret", () =>
  inVirtualTime(async ({ world, client, leader, follower, newSession }) => {
    await client.admin.addUser(root);
    await client.admin.setAuth(true);
    const [session, { context }] = [newSession({ user: "root" }), leader.service];
    for (let delayMs = 0; delayMs < 16; delayMs++) {
      const body = JSON.stringify({ revision: (await session.library.put("k", "v")).revision });
      const compaction = session.http(follower, { method: "POST", path: "/v1/compact", body });
      await world.sleep(delayMs);
      await endAccessTokens({ context, caller: ownCaller, deadline: context.clock.now() + 1000 }, []);
      expect((await compaction).status).toBe(200);
    }
  }));

test("a deposed leader does not take an acknowledged revision for a future one, or miss a lease", () =>
  inVirtualTime(async ({ cluster, world, leader, follower, other }) => {
    cluster.pause(leader.id);
    await cluster.isolate(leader.id);
    await send((await cluster.agreedLeader([follower.id, other.id])).url, "PUT /v1/kv/k?ttl=1m", { body: "v" });
    const [lease, leases] = [send(leader.url, "GET /v1/leases/1"), send(leader.url, "GET /v1/leases")];
    const compaction = send(leader.url, "POST /v1/compact", { body: '{"revision":2}' });
    await world.sleep(20);
    cluster.resume(leader.id);
    cluster.heal();
    expect((await compaction).answer.error?.code).not.toBe("FUTURE_REVISION");
    expect([(await lease).status, (await leases).answer.count]).toEqual([200, 1]);
  }));

test("a deposed leader does not tell an ended token what is compacted", () =>
  inVirtualTime(async ({ cluster, world, client, leader, follower, other }) => {
    await client.admin.compact((await client.put("k", "v")).revision);
    await client.admin.addUser(root);
    await client.admin.setAuth(true);
    const { answer } = await send(leader.url, "POST /v1/auth/token", { body: { user: "root", password: "root" } });
    cluster.pause(leader.id);
    await cluster.isolate(leader.id);
    const { context } = (await cluster.agreedLeader([follower.id, other.id])).service;
    await endAccessTokens({ context, caller: ownCaller, deadline: context.clock.now() + 1000 }, []);
    const headers = { authorization: `Bearer ${answer.token}` };
    const compaction = send(leader.url, "POST /v1/compact", { body: '{"revision":2}', headers });
    await world.sleep(20);
    cluster.resume(leader.id);
    await world.sleep(20);
    cluster.heal();
    expect((await compaction).status).toBe(401);
  }));

test("a watch completes a revision whose later pages have no matching change", () =>
  inVirtualTime({ nodes: 1 }, async ({ world, client, leader }) => {
    await Promise.all(Array.from({ length: 10_001 }, (_, at) => client.put(`k${at}`, "")));
    const { revision } = await client.deleteRange({ start: "k", end: "l" });
    let text = "";
    for await (const chunk of (await fetch(`${leader.url}/v1/watch?start=k0&end=k10&from=${revision}`)).body)
      if (/^(id|): /m.test((text += Buffer.from(chunk)))) break;
    expect(text).toEndWith(`"more":true}\n\nid: ${revision}\ndata: {"revision":${revision},"events":[]}\n\n`);
    const first = client.watch({ start: "k0", end: "k10" }, { from: revision }).next();
    expect((await Promise.race([first, world.sleep(1000)]))?.value.revision).toBe(revision);
  }));

test("a watch resumes within a revision on a node that is behind", () =>
  inVirtualTime(async ({ world, client, follower }) => {
    world.stateOf(follower).laggingGroup = 0;
    const { revision } = await client.txn({ then: ["a", "b"].map((put) => ({ put, value: "" })) });
    const query = { start: new Uint8Array(0), end: null, only: null, previous: false, from: { revision, skip: 1 } };
    const { promise, resolve } = Promise.withResolvers();
    follower.service.context.watches.poll({ query, timeoutMs: 5000, caller: ownCaller }, ({ body }) =>
      resolve(readChangesResponse(body).changes.map(({ key }) => keyText(key))),
    );
    await world.sleep(50);
    world.stateOf(follower).laggingGroup = undefined;
    expect(await promise).toEqual(["b"]);
  }));

test("a query may escape any character", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    const { answer } = await send(leader.url, "PUT /v1/kv?%6Bey=%2541&ttl=1%2E5s", { body: "v" });
    expect(await client.lease.timeToLive(answer.lease)).toMatchObject({ lease: { ttlMs: 1500 } });
    expect((await client.get("%41")).text).toBe("v");
  }));

for (const kind of ["a backup from a deposed leader", "an etcd snapshot from a deposed leader"])
  test(`${kind} has the writes of its successor`, () =>
    inVirtualTime(async ({ cluster, world, leader, follower, other }) => {
      cluster.pause(leader.id);
      await cluster.isolate(leader.id);
      await send((await cluster.agreedLeader([follower.id, other.id])).url, "PUT /v1/kv/k", { body: "acknowledged" });
      const blobsOf = async (response) =>
        (await response.text())
          .match(/(?<="blob":")[^"]+/g)
          .map(atob)
          .join("");
      const backup = kind.includes("backup")
        ? send(leader.url, "GET /v1/snapshot").then(({ answer }) => answer.text)
        : fetch(`http://n${leader.id}:3/v3/maintenance/snapshot`, { method: "POST", body: "{}" }).then(blobsOf);
      await world.sleep(20);
      cluster.resume(leader.id);
      // It hears of its successor while its read waits, but cannot ask for entries.
      cluster.heal();
      cluster.cut(cluster.ids.map((to) => ({ from: leader.id, to })));
      world.stateOf(leader).laggingGroup = 0;
      await world.sleep(500);
      world.stateOf(leader).laggingGroup = undefined;
      cluster.heal();
      expect(await backup).toContain("acknowledged");
    }));

test("all pages of the initial state of an HTTP watch have one revision", () =>
  inVirtualTime(async ({ client, follower }) => {
    await Promise.all(Array.from({ length: 4097 }, (_, at) => client.put(`k${at}`, "")));
    let text = "";
    const writer = (async () => {
      while (!text.includes("\nid: ")) await client.put("k0", "");
    })();
    for await (const chunk of (await fetch(`${follower.url}/v1/watch?prefix=k&initial=true`)).body)
      if ((text += Buffer.from(chunk)).includes("\nid: ")) break;
    await writer;
    const revisions = text.match(/\d+(?=,"initial")/g);
    expect(revisions).toEqual([revisions[0], revisions[0]]);
  }));

test("etcd reads in several steps survive compactions and the end of a lease", () =>
  inVirtualTime(async ({ world, client, follower, newSession }) => {
    const session = newSession();
    const call = (name: string, message: object) => session.etcd(follower, name, message);
    const range = { key: Buffer.from("k"), range_end: Buffer.from("l"), limit: 1, sort_order: 2 };
    for (let delayMs = 0; delayMs < 20; delayMs++) {
      await call("Lease/LeaseGrant", { ID: -7, TTL: 60 });
      await client.put("k", "v");
      const [[found, txn, { leases }]] = await Promise.all([
        world.sleep(delayMs).then(() => {
          const success = Array(4).fill({ request_range: range });
          return Promise.all([call("KV/Range", range), call("KV/Txn", { success }), call("Lease/LeaseLeases", {})]);
        }),
        world.sleep(10).then(() => call("Lease/LeaseRevoke", { ID: -7 })),
        world.sleep(10).then(async () => client.admin.compact((await client.put("k", "v")).revision)),
      ]);
      expect([found.count, txn.responses.length, leases.filter(({ ID }) => ID !== -7)]).toEqual([1, 4, []]);
    }
  }));
