/** `GET /v1/document` on whole nodes in virtual time: its content, its wait, and what may happen during a wait. */
import { expect, test } from "bun:test";
import { connect } from "../../../src/connect.ts";
import { simulation } from "../../../src/lib/simulation.ts";
import { type TestNode, withSingleNode } from "../../cluster/single_node.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";
import { basic, enableUsers, send } from "../../service/users.ts";

interface Options {
  readonly tag?: string;
  readonly space?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

async function read({ url }: TestNode, query = "prefix=app/", { tag, space, headers, signal }: Options = {}) {
  const response = await fetch(`${url}/v1${space === undefined ? "" : `/spaces/${space}`}/document?${query}`, {
    headers: { ...headers, ...(tag !== undefined && { "if-none-match": tag }) },
    signal: signal ?? null,
  });
  return {
    status: response.status,
    body: (await response.text()).trim(),
    tag: response.headers.get("etag") ?? "",
    revision: Number(response.headers.get("x-proa-revision")),
  };
}

const waiting = "prefix=app/&wait=5m";
const waiters = ({ service }: TestNode): number => service.context.watches.count;
const failure = (status: number, text: string) => ({ status, body: expect.stringContaining(text) });

test("every node returns the applied document, also of a parent, a part and an earlier revision", () =>
  inVirtualTime(async ({ client, cluster, follower }) => {
    const applied = { db: { port: 5432, tls: false }, hosts: ["a", 1], none: null, pin: "010", tags: {}, "x/y": 1.5 };
    const { revision } = await client.apply("app/", applied);
    await client.put("app/leader", "a", { ttlMs: 600_000 });
    await client.put("app/pin", "020");
    await client.put("text", "4");
    const now = { ...applied, pin: "020" };
    const results = await Promise.all(cluster.nodes.map((node) => read(node)));
    for (const result of results)
      expect(result).toEqual({ status: 200, body: JSON.stringify(now), tag: results[0].tag, revision: revision + 3 });
    expect(JSON.parse((await read(follower, "")).body)).toEqual({ app: now, text: "4" });
    expect((await read(follower, "prefix=app/db/")).body).toBe('{"port":5432,"tls":false}');
    const old = await read(follower, `prefix=app/&revision=${revision}`);
    expect(old).toMatchObject({ body: JSON.stringify(applied), revision });
    for (const tag of [results[0].tag, `W/${results[0].tag}`, results[0].tag.slice(1, -1), `"1", ${results[0].tag}`])
      expect(await read(follower, undefined, { tag })).toMatchObject({ status: 304, tag: results[0].tag });
    for (const tag of [old.tag, ""]) expect((await read(follower, undefined, { tag })).status).toBe(200);
  }));

test("a prefix without a document is an error that names its cause", () =>
  inVirtualTime({ nodes: 1, limits: { rangeResponseBytesMax: 4096 } }, async ({ client, leader }) => {
    const values = { "both/a": "1", "both/a/b": "2", "binary/a": Uint8Array.of(255), "large/a": "x".repeat(4000) };
    for (const [key, value] of Object.entries({ ...values, "escaped/a": "\0".repeat(1000) }))
      await client.put(key, value);
    expect(await read(leader)).toMatchObject(failure(404, "has no keys"));
    expect(await read(leader, "prefix=both/")).toMatchObject(failure(409, "both/a/b"));
    expect(await read(leader, "prefix=binary/&wait=5m")).toMatchObject(failure(409, "not UTF-8"));
    for (const prefix of ["large/", "escaped/"])
      expect(await read(leader, `prefix=${prefix}`)).toMatchObject(failure(413, "limit of 4"));
    for (const query of ["prefix=", "prefix=app", "prefix=%ff/", "wait=30", "wait=11m", "wait=1s&revision=2"])
      expect([query, (await read(leader, query)).status]).toEqual([query, 400]);
    await client.delete("both/a");
    expect((await read(leader, "prefix=both/")).body).toBe('{"a":{"b":"2"}}');
  }));

test("the limit counts each folder below the prefix once", () =>
  inVirtualTime({ nodes: 1, limits: { rangeResponseBytesMax: 4096 } }, async ({ client, leader }) => {
    const deep = "a/".repeat(20);
    for (const name of ["a", "b", "c"]) {
      await client.put(`shared/${deep}${name}`, "1");
      await client.put(`apart/${name}/${deep}x`, "1");
    }
    await client.apply("nulls/", { x: 1, [`a/${deep}`]: null, [`b/${deep}`]: null });
    await client.put(`${deep}${deep}x`, "1");
    for (const prefix of ["shared/", deep + deep]) expect((await read(leader, `prefix=${prefix}`)).status).toBe(200);
    for (const prefix of ["apart/", "nulls/"])
      expect(await read(leader, `prefix=${prefix}`)).toMatchObject(failure(413, "each folder"));
  }));

test("a wait ends with the next different document, or with 304 after its time", () =>
  inVirtualTime(async ({ client, follower, world }) => {
    const first = read(follower, waiting);
    await until(() => waiters(follower) === 1);
    await client.apply("app/", { port: 80 });
    const { tag, body } = await first;
    expect(body).toBe('{"port":80}');
    const second = read(follower, waiting, { tag });
    await client.put("app/port", "80");
    await client.put("app/leader", "a", { ttlMs: 600_000 });
    await world.sleep(3000);
    const { revision } = await client.apply("app/", { port: "80" });
    const next = await second;
    expect(next).toMatchObject({ status: 200, body: '{"port":"80"}', revision });
    const { clock } = follower.service.context;
    const startedAt = clock.now();
    expect(await read(follower, "prefix=app/&wait=7s", next)).toMatchObject({ status: 304, body: "", tag: next.tag });
    expect(Math.round((clock.now() - startedAt) / 1000)).toBe(7);
    const third = read(follower, waiting, next);
    await client.delete("app/port");
    expect((await third).status).toBe(404);
  }));

test("a new null changes the document, even if no key of its prefix has changed", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    await client.apply("app/", { a: 1, db: { host: "a" } });
    const next = read(leader, "prefix=app/db/&wait=1m", await read(leader, "prefix=app/db/"));
    await until(() => waiters(leader) === 1);
    await client.apply("app/", { a: 2, db: { host: "a", user: null } });
    const { body, tag } = await next;
    expect(body).toBe('{"host":"a","user":null}');
    const txn = { then: [{ op: "put", key: "other", value: "1" }], types: [{ key: "app/db/zone", type: "null" }] };
    expect((await send(leader.url, "POST /v1/txn", { body: txn })).answer).toMatchObject({ succeeded: true });
    expect((await read(leader, "prefix=app/db/", { tag })).body).toBe('{"host":"a","user":null,"zone":null}');
  }));

test("a quiet prefix keeps its tag and its wait while other writes are compacted", () =>
  inVirtualTime(async ({ client, follower, other, leader }) => {
    await client.apply("app/", { port: 80 });
    const [{ tag }] = await Promise.all([read(follower), read(other)]);
    const next = read(follower, waiting, { tag });
    for (let round = 0; round < 20; round++) {
      const { revision } = await client.put("busy", String(round));
      expect((await send(leader.url, "POST /v1/compact", { body: { revision } })).status).toBe(200);
    }
    expect((await read(other, "prefix=app/&wait=1s", { tag })).status).toBe(304);
    await client.put("app/port", "81");
    expect((await next).body).toBe('{"port":81}');
    const { revision } = await client.put("busy", "");
    await send(leader.url, "POST /v1/compact", { body: { revision } });
    expect((await read(other, waiting, { tag })).body).toBe('{"port":81}');
  }));

test("the waits that one change ends share one rendering, and a known tag needs none", () =>
  inVirtualTime(async ({ client, follower }) => {
    await client.apply("app/", Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`k${at}`, "x".repeat(500)])));
    const { tag } = await read(follower);
    const all = Array.from({ length: 50 }, () => read(follower, waiting, { tag }));
    await until(() => waiters(follower) === 50);
    let renderings = 0;
    const { onMark } = simulation;
    simulation.onMark = (name) => void (name === "document: rendered" && renderings++);
    await client.put("app/k0", "new");
    const results = await Promise.all(all);
    await client.put("other", "1");
    const unchanged = await read(follower, undefined, results[0]).finally(() => (simulation.onMark = onMark));
    expect(new Set(results.map(({ body }) => JSON.parse(body).k0))).toEqual(new Set(["new"]));
    expect([unchanged.status, renderings]).toEqual([304, 1]);
  }));

test("documents that together exceed the memory budget take turns, and return their memory", () =>
  inVirtualTime({ nodes: 1, limits: { workBytesMax: 2 ** 21 } }, async ({ client, leader }) => {
    const prefixes = ["a/", "b/", "c/", "d/"];
    for (const prefix of prefixes) for (let at = 0; at < 30; at++) await client.put(prefix + at, "x".repeat(20_000));
    const all = prefixes.flatMap((prefix) => Array.from({ length: 10 }, () => read(leader, `prefix=${prefix}`)));
    for (const { status, body } of await Promise.all(all))
      expect([status, Object.keys(JSON.parse(body)).length]).toEqual([200, 30]);
    await until(() => leader.service.context.memory.usedBytes === 0);
  }));

test("a client that leaves ends its wait", () =>
  withSingleNode(async (node) => {
    const leaving = new AbortController();
    const left = read(node, waiting, { signal: leaving.signal }).catch(() => null);
    await until(() => waiters(node) === 1);
    leaving.abort();
    await left;
    await until(() => waiters(node) === 0);
  }));

test("a node that is cut off ends a wait with an error, and never confirms an old document", () =>
  inVirtualTime(async ({ client, cluster, follower, leader }) => {
    await client.apply("app/", { port: 80 });
    const { tag } = await read(follower);
    const [long, short] = [read(follower, waiting, { tag }), read(follower, "prefix=app/&wait=1s", { tag })];
    await until(() => waiters(follower) === 2);
    const { clock } = follower.service.context;
    const cutAt = clock.now();
    await cluster.isolate(follower.id);
    await send(leader.url, "PUT /v1/kv/app/port", { body: "81" });
    expect([(await short).status, (await long).status]).toEqual([503, 503]);
    expect(clock.now() - cutAt).toBeLessThan(20_000);
    expect((await read(follower, "prefix=app/&consistency=stale")).body).toBe('{"port":80}');
    cluster.kill(follower.id);
    cluster.heal();
    cluster.start(follower.id);
    const first = await until(() => read(follower, waiting, { tag }).catch(() => false));
    expect(first.body).toBe('{"port":81}');
  }));

test("spaces with the same prefix share no document, tag or error", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    // Each space has a lower revision than the previous one, so the state of any earlier space would seem new enough.
    const writes = { empty: ["other", 4], first: ["app/name", 3], second: ["app/name", 2] } as const;
    for (const [space, [key, count]] of Object.entries(writes)) {
      await client.admin.createSpace({ name: space });
      for (let at = 0; at < count; at++) await send(leader.url, `PUT /v1/spaces/${space}/kv/${key}`, { body: space });
    }
    const spaces = Object.keys(writes);
    const expected = [failure(404, "has no keys"), { body: '{"name":"first"}' }, { body: '{"name":"second"}' }];
    const concurrent = await Promise.all(spaces.map((space) => read(leader, undefined, { space })));
    expect(concurrent).toMatchObject(expected);
    const { tag } = concurrent[1];
    expect(await Array.fromAsync(spaces, (space) => read(leader, undefined, { space }))).toMatchObject(expected);
    const conditional = await Array.fromAsync(spaces, (space) => read(leader, undefined, { space, tag }));
    expect(conditional.map(({ status }) => status)).toEqual([404, 304, 200]);
  }));

test("a node that does not host the space serves the wait, also after the space was created again", () =>
  inVirtualTime(async ({ client, follower, leader, world }) => {
    const space = "team";
    const create = async (port: number): Promise<void> => {
      await client.admin.createSpace({ name: space, voters: [leader.id] });
      using team = connect({ endpoints: [leader.endpoint], space });
      await team.apply("app/", { port });
    };
    await create(80);
    const next = read(follower, waiting, { ...(await read(follower, undefined, { space })), space });
    await world.sleep(7000);
    await send(leader.url, "PUT /v1/spaces/team/kv/app/port", { body: "81" });
    const { tag, body } = await next;
    expect(body).toBe('{"port":81}');
    const ended = [follower, leader].map((node) => read(node, waiting, { tag, space }));
    await world.sleep(1000);
    expect((await send(leader.url, "DELETE /v1/spaces/team")).status).toBe(200);
    for (const { status } of await Promise.all(ended)) expect([404, 503]).toContain(status);
    await create(82);
    for (const node of [follower, leader]) expect((await read(node, waiting, { tag, space })).body).toBe('{"port":82}');
  }));

test("a document needs the permission for its whole prefix, also if it is known, and during a wait", () =>
  inVirtualTime(async ({ client, leader, follower, other }) => {
    await client.apply("app/", { port: 80 });
    await enableUsers(leader, follower, other);
    const [reader, root] = [{ headers: basic("reader") }, { headers: basic("root") }];
    const { tag } = await read(follower, undefined, reader);
    const staying = read(follower, waiting, { tag, ...root });
    expect((await read(follower, "", reader)).status).toBe(403);
    expect((await read(follower, waiting, { tag })).status).toBe(401);
    expect((await read(follower, undefined, { tag, headers: basic("nobody") })).status).toBe(403);
    const revoked = read(follower, waiting, { tag, ...reader });
    await until(() => waiters(follower) === 2);
    expect((await send(leader.url, "DELETE /v1/roles/reading", root)).status).toBe(200);
    expect((await revoked).status).toBe(403);
    await send(leader.url, "PUT /v1/kv/app/port", { body: "81", ...root });
    expect((await staying).body).toBe('{"port":81}');
  }));

test("below the level of types, a document has only text", () =>
  inVirtualTime({ level: 9 }, async ({ client, cluster, world, follower }) => {
    await client.apply("app/", { port: 80 });
    cluster.kill(follower.id);
    world.stateOf(follower).build = "current";
    cluster.start(follower.id);
    await world.sleep(3000);
    const { tag, body } = await read(follower);
    expect(body).toBe('{"port":"80"}');
    await client.put("other", "1");
    expect((await read(follower, undefined, { tag })).status).toBe(304);
  }));
