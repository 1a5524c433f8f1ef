/** `client.apply`: one revision or none, beside other writers, lost responses and the limits of a request. */
import { expect, test } from "bun:test";
import { applyKeys } from "../../src/client/apply/apply.ts";
import { type Client, connect, UnknownOutcomeError } from "../../src/connect.ts";
import { systemClock } from "../../src/runtime/system_clock.ts";
import { keyBytes } from "../../src/wire/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { send } from "../service/users.ts";

const flagSchema = {
  "~standard": {
    validate: (value) =>
      typeof value.on === "boolean" ? { value } : { issues: [{ message: "not a boolean", path: ["on"] }] },
  },
};

async function stored(client: Client, prefix = "app/"): Promise<Record<string, string>> {
  const entries = await Array.fromAsync(client.scan({ prefix }));
  return Object.fromEntries(entries.map(({ keyText, text }) => [keyText.slice(prefix.length), text]));
}

function numbered(count: number, value: string): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${100_000 + at}`, value]));
}

/** Applies `values` to app/, and runs `interfere` between the first plan and its transaction. */
function applyAround(client: Client, values: Record<string, string>, interfere: () => Promise<unknown>, times = 1) {
  const puts = Object.entries(values).map(([name, value]) => ({
    key: keyBytes(`app/${name}`),
    value: keyBytes(value),
    ifRevision: null,
  }));
  const sent = { count: 0 };
  const store = {
    range: client.range.bind(client),
    history: client.history.bind(client),
    async run(operation, options) {
      if (operation.kind === "write" && sent.count++ < times) await interfere();
      return client.run(operation, options);
    },
  };
  const clock = { ...systemClock, at: (_time: number, callback: () => void) => systemClock.at(0, callback) };
  const request = {
    prefix: keyBytes("app/"),
    puts,
    ifRevision: null,
    dryRun: false,
    requestId: null,
    failOnHotfix: false,
  };
  return applyKeys({ store, clock }, request, {}).then((outcome) => ({ ...outcome, attempts: sent.count }));
}

test("an apply stores an object as YAML would be stored, in one revision, and a repeat makes none", () =>
  withSingleNode(async ({ client }) => {
    for (const key of ["app/old", "app/db/port", "app/db/host", "app0"]) await client.put(key, "5432");
    const values = { db: { host: "db2", port: 5432, user: null }, on: true, list: ["a", 1], none: {}, at: new Date(0) };
    const changes = { added: ["at", "list", "none", "on"], changed: ["db/host"], deleted: ["old"], skipped: [] };
    const plan = await client.apply("app/", values, { dryRun: true, failOnHotfix: false });
    expect(plan).toMatchObject({ ok: true, revision: 5, ...changes });
    expect(await plan.undo()).toEqual({ skipped: [] });
    const applied = await client.apply("app/", values, { ifRevision: plan.revision });
    expect(applied).toMatchObject({ ok: true, revision: 6, ...changes });
    expect(await stored(client)).toEqual({
      ...{ at: "1970-01-01T00:00:00.000Z", "db/host": "db2", "db/port": "5432" },
      ...{ list: '["a",1]', none: "{}", on: "true" },
    });
    expect(await client.apply("app/", values)).toMatchObject({ revision: 6, added: [], changed: [], deleted: [] });
    await client.put("app/on", "false");
    expect(await applied.undo({ atomic: false })).toEqual({ skipped: ["on"] });
    expect(await stored(client)).toEqual({ "db/host": "5432", "db/port": "5432", old: "5432", on: "false" });
    expect([await client.revision(), (await client.get("app0"))?.modRevision]).toEqual([8, 5]);
  }));

test("an object that could delete keys by mistake is rejected, and so is a value against the schema", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", { a: "1" });
    const cycle: Record<string, unknown> = {};
    cycle["next"] = cycle;
    const flags = client.prefix("app/").json(flagSchema);
    const calls = {
      "has no values": () => client.apply("app/", { a: null }),
      "app/hosts: 0: it is undefined": () => client.apply("app/", { hosts: [undefined, "b"] }),
      "app/users: pw: it is undefined": () => client.apply("app/", { users: [{ pw: undefined }] }),
      "app/db/password: it is undefined": () => client.apply("app/", { db: { password: undefined } }),
      "two entries": () => client.apply("app/", { "a/b": "1", a: { b: "2" } }),
      "cannot hold NaN": () => client.apply("app/", { a: NaN }),
      "invalid Date": () => client.apply("app/", { a: new Date(NaN) }),
      "0: JSON cannot hold an invalid Date": () => client.apply("app/", { a: [new Date(NaN)] }),
      "at: JSON cannot hold an invalid Date": () => client.json().put("app/a", { at: new Date(NaN) }),
      "toJSON() gives null": () => client.apply("app/", { a: { toJSON: () => null } }),
      "key has an unpaired surrogate": () => client.apply("app/", { a: "1", "\ud800": null }),
      "value has an unpaired surrogate": () => client.apply("app/", { a: "\ud800" }),
      "an object or a Map": () => client.apply("app/", ["a"]),
      "does not end with a separator": () => client.apply("app", { a: "2" }),
      "the prefix is empty": () => client.json().apply({ a: "2" }),
      "contains itself": () => client.apply("app/", cycle),
      ifRev: () => client.apply("app/", { a: "2" }, { ifRev: 1 }),
      requestId: () => client.apply("app/", { a: "2" }, { requestId: "x" }),
      "app/c: on: ": () => flags.apply({ b: { on: true }, c: { on: "yes" } }),
    };
    for (const [reason, call] of Object.entries(calls)) expect((await rejection(call())).message).toContain(reason);
    expect(await flags.apply(new Map([["b", { on: true }]]))).toMatchObject({ revision: 3, deleted: ["a"] });
    expect(await stored(client)).toEqual({ b: '{"on":true}' });
    expect(await client.apply("app/", {}, { allowEmpty: true })).toMatchObject({ revision: 4, deleted: ["b"] });
  }));

test("an object whose shared members expand beyond a limit is rejected before it is expanded", () =>
  withSingleNode(async ({ client }) => {
    const doubled = (start: object, double: (half: object) => object): object =>
      Array.from({ length: 40 }).reduce<object>(double, start);
    const objects = {
      "500000 keys": doubled({ x: null }, (half) => ({ a: half, b: half })),
      "bytes of keys and values": doubled({ x: ["x".repeat(1000)] }, (half) => ({ a: half, b: half })),
      "bytes in the value of app/list": { list: doubled([], (half) => [half, { half }]) },
    };
    for (const [limit, values] of Object.entries(objects)) {
      const error = await rejection(client.apply("app/", values));
      expect([error.code, error.message]).toEqual(["TOO_LARGE", expect.stringContaining(limit)]);
    }
  }));

test("locks and keys with a lease stay as they are, and do not outdate a plan", () =>
  withSingleNode(async ({ client }) => {
    const leased = { ttlMs: 600_000 };
    for (const key of ["held", "same", "worker"]) await client.put(key, "1", leased);
    await client.oncePer("job", 86_400_000, () => undefined);
    const values = { a: "1" };
    const plan = await client.apply("", values, { dryRun: true, allowAnyPrefix: true });
    await using _lock = await client.lock("deploy");
    await client.delete("worker");
    await client.put("worker2", "1", leased);
    const before = await stored(client, "");
    const applied = await client.apply("", values, { ifRevision: plan.revision, allowAnyPrefix: true });
    expect(applied).toMatchObject({ added: ["a"], changed: [], deleted: [], skipped: [] });
    expect(await stored(client, "")).toEqual({ ...before, a: "1" });
  }));

test("an apply rejects a name that is stored with a lease or belongs to a lock, whatever its options", () =>
  withSingleNode(async ({ client }) => {
    const { revision } = await client.put("app/held", "1", { ttlMs: 600_000 });
    for (const options of [
      {},
      { dryRun: true },
      { ifRevision: revision },
      { failOnHotfix: true },
      { failOnHotfix: false },
    ])
      for (const [prefix, held] of [
        ["app/", "1"],
        ["app/", "2"],
        ["/proa/lock/", "1"],
      ]) {
        const error = await rejection(client.apply(prefix, { a: "1", held }, options));
        expect(error).toMatchObject({ name: "NotAppliedError", code: "PRECONDITION_FAILED", reason: "unwritable_key" });
      }
    expect(await client.revision()).toBe(revision);
  }));

test("an apply rejects an object that deletes more than half of the keys and more than five", () =>
  withSingleNode(async ({ client }) => {
    for (const [before, after, isRejected] of [
      [12, 6, false],
      [11, 5, true],
      [6, 1, false],
      [7, 1, true],
    ]) {
      const view = client.prefix(`${before}/`);
      const { revision } = await view.apply(numbered(before, "1"));
      for (const options of isRejected ? [{}, { dryRun: true }, { ifRevision: revision }, { allowEmpty: true }] : [])
        expect(await rejection(view.apply(numbered(after, "1"), options))).toMatchObject({ reason: "shrink" });
      const { deleted } = await view.apply(numbered(after, "1"), { allowShrink: isRejected });
      expect(deleted.length).toBe(before - after);
    }
    expect((await client.apply("12/", {}, { allowEmpty: true })).deleted.length).toBe(6);
  }));

test("an apply with the revision of its plan reports each kind of change since, and needs the history", () =>
  withSingleNode(async ({ client }) => {
    const then = ["gone", "put", "taken"].map((name) => ({ put: `app/${name}`, value: "1" }));
    const { revision } = await client.txn({ then });
    await client.delete("app/gone");
    await client.put("app/put", "1");
    await client.put("app/new", "1");
    await client.put("app/taken", "1", { ttlMs: 600_000 });
    await client.put("other", "1");
    const { conflicts, ...result } = await client.apply("app/", { put: "2" }, { ifRevision: revision });
    expect(result).toEqual({ ok: false, revision: 7 });
    const listed = conflicts.map(({ key, kind, revision: at }) => `${kind} ${key} ${at}`);
    expect(listed).toEqual(["put taken 6", "put new 5", "put put 4", "delete gone 3"]);
    const codeAt = async (ifRevision: number) =>
      (await rejection(client.apply("app/", { a: "" }, { ifRevision }))).code;
    expect(await codeAt(8)).toBe("FUTURE_REVISION");
    await client.admin.compact(7);
    expect(await codeAt(revision)).toBe("COMPACTED");
    expect(await client.apply("app/", { put: "2" }, { ifRevision: 7 })).toMatchObject({ ok: true, revision: 8 });
  }));

test("an edit since the plan is found behind several pages of writes to a key with a lease", () =>
  withSingleNode(async ({ client }) => {
    const { revision } = await client.apply("app/", { mode: "old" });
    await client.put("app/mode", "hotfix");
    for (let at = 0; at < 40; at++) await client.put("app/worker", `${at}`.padEnd(100_000), { ttlMs: 600_000 });
    expect((await client.history({ prefix: "app/" }, { values: true })).next).not.toBeNull();
    const result = await client.apply("app/", { mode: "new" }, { ifRevision: revision });
    expect(result).toMatchObject({ ok: false, conflicts: [{ key: "mode" }] });
  }));

test("the undo of an apply that has written nothing leaves the write of its revision alone", () =>
  withSingleNode(async ({ client }) => {
    const { revision } = await client.apply("app/", { mode: "on" });
    for (const dryRun of [false, true]) {
      const applied = await client.apply("app/", { mode: dryRun ? "off" : "on" }, { dryRun });
      expect([applied.revision, await applied.undo()]).toEqual([revision, { skipped: [] }]);
    }
    expect(await client.revision()).toBe(revision);
  }));

const leased = { ttlMs: 600_000 };
const interferences: Record<string, readonly [attempts: number, (client: Client) => Promise<unknown>]> = {
  "deletes an unchanged key": [2, (client) => client.delete("app/a")],
  "changes an unchanged key": [2, (client) => client.put("app/a", "other")],
  "adds a key": [2, (client) => client.put("app/b", "other")],
  "adds a key among the leased keys": [2, (client) => client.put("app/w/2", "other")],
  "removes the lease of a key": [2, (client) => client.put("app/w/1", "other")],
  "replaces the leased keys": [1, (client) => client.put("app/v", "", leased).then(() => client.delete("app/w/1"))],
};

for (const [name, [attempts, interfere]] of Object.entries(interferences)) {
  test(`an apply ends with exactly its keys if another client ${name} after the plan was read`, () =>
    withSingleNode(async ({ client }) => {
      await client.apply("app/", { a: "1", c: "1", z: "1" });
      for (const key of ["app/w/1", "app/w/5"]) await client.put(key, "2", leased);
      const values = { a: "1", c: "2", z: "1" };
      expect(await applyAround(client, values, () => interfere(client))).toMatchObject({ kind: "done", attempts });
      const { items } = await client.range({ prefix: "app/" });
      const managed = items.filter(({ lease }) => lease === 0);
      expect(Object.fromEntries(managed.map(({ keyText, text }) => [keyText.slice(4), text]))).toEqual(values);
    }));
}

test("an apply never overwrites a key that gets a lease after the plan, and gives up beside a busy key", () =>
  withSingleNode(async ({ client }) => {
    await client.put("app/a", "", leased);
    const outcome = await applyAround(client, { b: "1", c: "1" }, () => client.put("app/b", "mine", leased));
    expect([outcome.kind, await stored(client)]).toEqual(["refused", { a: "", b: "mine" }]);
    await client.apply("app/", { c: "1" });
    const error = await rejection(applyAround(client, { c: "2" }, () => client.incr("app/count"), Infinity));
    expect(error).toMatchObject({ code: "PRECONDITION_FAILED", message: expect.stringContaining("last app/count") });
    expect(await stored(client)).toMatchObject({ c: "1" });
  }));

test("an apply and its undo take 10,000 keys or a large value in one revision each, and no more", () =>
  withSingleNode(async ({ client }) => {
    await client.apply("app/", numbered(10_000, "old"));
    const applied = await client.apply("app/", numbered(10_000, "new"));
    await applied.undo();
    expect([applied.revision, await client.revision()]).toEqual([3, 4]);
    expect(await stored(client)).toEqual(numbered(10_000, "old"));
    for (const values of [numbered(10_001, "x"), numbered(8, "x".repeat(1_000_000))]) {
      const error = await rejection(client.apply(Object.keys(values).length > 8 ? "app/" : "big/", values));
      expect(error).toMatchObject({ code: "TOO_LARGE", hint: expect.stringContaining("proa kv import") });
    }
    expect(await client.apply("big/", { a: new Uint8Array(3_000_000), b: "1" })).toMatchObject({ revision: 5 });
  }));

test("a prefix with more keys than a transaction can compare is applied, and a missed delete is reported", () =>
  withSingleNode(async ({ client }) => {
    const long = (at: number): string => `${1000 + at}`.padEnd(8000, "k");
    const values = Object.fromEntries(Array.from({ length: 1000 }, (_, at) => [long(at), "1"]));
    await Promise.all(Object.keys(values).map((name) => client.put(`app/${name}`, "1")));
    const outside = () => client.put("other", "1");
    expect(await applyAround(client, { ...values, a: "1" }, outside)).toMatchObject({ kind: "done", attempts: 1 });
    const error = await rejection(applyAround(client, { ...values, a: "2" }, () => client.delete(`app/${long(999)}`)));
    expect(error).toMatchObject({ applied: "yes", message: expect.stringContaining("has just deleted app%2F1999") });
  }));

/** Applies while the leader cannot commit, until the call gives up. The entry stays in the leader's log. */
async function loseResponse({ cluster, world, leader }: Scene, values: object, ifRevision?: number): Promise<string> {
  using client = connect({ endpoints: [leader.endpoint], timeoutMs: 200 });
  await client.revision();
  const lastIndex = (): number => leader.node.inspect(0).log.lastIndex;
  const [before, failure] = [lastIndex(), rejection(client.apply("app/", values, ifRevision ? { ifRevision } : {}))];
  while (lastIndex() === before) await world.sleep(0.5);
  await cluster.cut(cluster.ids.map((id) => ({ from: id, to: leader.id })));
  const error = await failure;
  expect(error).toBeInstanceOf(UnknownOutcomeError);
  await cluster.heal();
  return error.requestId;
}

test("the request id of an unknown outcome reports the first result, and does not apply again", () =>
  inVirtualTime({ electionTimeoutMs: 2000 }, async (scene) => {
    const { client } = scene;
    const { revision } = await client.apply("app/", { a: "0", old: "0" });
    const values = { a: "1", b: "1" };
    const requestId = await loseResponse(scene, values, revision);
    await until(async () => (await client.revision()) === revision + 1);
    const first = { ok: true, revision: revision + 1, added: ["b"], changed: ["a"], deleted: ["old"] };
    expect(await client.apply("app/", values, { requestId, ifRevision: revision })).toMatchObject(first);
    // Each of these requests differs from the first in one part.
    for (const [prefix, others, ifRevision] of [
      ["app/", { a: "1", b: "2" }, revision],
      ["app/", { a: "1", c: "1" }, revision],
      ["other/", values, revision],
      ["app/", values, undefined],
    ])
      expect(
        (await rejection(client.apply(prefix, others, { requestId, ...(ifRevision && { ifRevision }) }))).code,
      ).toBe("REQUEST_REUSED");

    const again = await loseResponse(scene, { a: "2" });
    await until(async () => (await client.revision()) === revision + 2);
    await client.apply("app/", { later: "3" });
    expect(await client.apply("app/", { a: "2" }, { requestId: again })).toMatchObject({ revision: revision + 2 });
    await client.admin.changeSettings({ history_deployments: 1 });
    await client.admin.compact(revision + 3);
    const unlisted = await client.apply("app/", { a: "2" }, { requestId: again });
    expect(unlisted).toMatchObject({ ok: true, revision: revision + 2, changed: [] });
    expect(await stored(client)).toEqual({ later: "3" });
  }));

test("a request id covers every attempt of its apply", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world, leader }) => {
    const requestId = `${leader.node.view(0).appliedIndex}-deploy`;
    const applying = client.apply("app/", { a: "1" }, { requestId, failOnHotfix: false });
    for (let count = 0; count < 5; count++) await Promise.all([client.put("app/busy", `${count}`), world.sleep(3)]);
    const { revision } = await applying;
    expect(revision).toBe(7);
    await client.put("app/a", "hotfix");
    expect(await client.apply("app/", { a: "1" }, { requestId })).toMatchObject({ revision, deleted: ["busy"] });
    expect(await stored(client)).toEqual({ a: "hotfix" });
  }));

test("a large transaction passes through a follower, over HTTP only if it is marked", () =>
  inVirtualTime(async ({ client, follower }) => {
    const then = Object.keys(numbered(200, "")).map((key) => ({ op: "put", key, value: "1" }));
    expect((await send(follower.url, "POST /v1/txn", { body: { then } })).status).toBe(413);
    expect((await send(follower.url, "POST /v1/txn?large=true", { body: { then } })).answer).toMatchObject({
      revision: 2,
    });
    const steps = Array.from({ length: 32_001 }, () => ({ delete: "k100000" }));
    expect((await rejection(client.txn({ then: steps.slice(0, 129) }))).code).toBe("TOO_LARGE");
    expect((await rejection(client.txn({ then: steps }, { large: true }))).code).toBe("TOO_LARGE");
    const [put, txn] = await Promise.all([
      client.put("a", "1"),
      client.txn({ then: steps.slice(0, 129) }, { large: true }),
    ]);
    expect([put.revision, txn.revision].sort()).toEqual([3, 4]);
  }));

test("a typed follow with onInvalid keeps the last valid state until an apply corrects the value", () =>
  withSingleNode(async ({ client }) => {
    const flags = client.prefix("app/").json(flagSchema);
    await flags.apply({ a: { on: true }, b: { on: true } });
    const errors: string[] = [];
    const states = flags.follow({ onInvalid: ({ message }) => errors.push(message) });
    expect((await states.next()).value.size).toBe(2);
    const next = states.next();
    await client.apply("app/", { a: '{"on":false}', b: '{"on":"yes"}' });
    await until(() => errors.length > 0);
    await client.put("app/c", "{");
    await until(() => errors.length > 1);
    await flags.apply({ a: { on: false } }, { failOnHotfix: false });
    expect([...(await next).value]).toEqual([["a", { on: false }]]);
    expect(errors.map((message) => message.slice(0, 22))).toEqual(["Invalid value of app/b", "Invalid value of app/c"]);
    await states.return();
  }));
