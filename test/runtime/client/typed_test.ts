/** Argument checks, typed views, updates, counters and elections against a real node. */
import { expect, test } from "bun:test";
import { z } from "zod";
import { connectFromEnv, type Client } from "../../../src/mod.ts";
import { enableUsers, passwords } from "../../service/users.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { rejection } from "../../helpers/errors.ts";

/** Two clients, connected by the CLI's variables, of a cluster with users. */
function withClients(user: "root" | "writer", use: (client: Client, other: Client) => Promise<void>): Promise<void> {
  return withSingleNode({ hasFastPasswords: true }, async (single) => {
    await enableUsers(single);
    const env = {
      PROA_ENDPOINTS: ` 127.0.0.1:${single.service.port},`,
      PROA_USER: user,
      PROA_PASSWORD: passwords[user],
      PROA_TIMEOUT: "30s",
    };
    using client = connectFromEnv({ env });
    using other = connectFromEnv({ env });
    await use(client, other);
  });
}

const failure = (call: Promise<unknown>): Promise<string> => call.then(() => "succeeded", String);

test("a malformed selection deletes nothing, and an empty selection deletes everything", () =>
  withClients("root", async (client) => {
    const { revision } = await client.put("keep", "1");
    const notObjects = [undefined, null, "a/", "", 7, [], new Uint8Array(), new Map(), Promise.resolve({}), /a/];
    const unset = [undefined, null, 0, [], {}].flatMap((bound) => [
      { prefix: bound },
      { start: bound },
      { end: bound },
      { start: "a", end: bound },
      { start: bound, end: "z" },
    ]);
    for (const wrong of [
      ...notObjects,
      ...unset,
      { key: "a" },
      { prefx: "a" },
      { end: "" },
      { prefix: "", end: "a" },
    ]) {
      expect(await failure(client.deleteRange(wrong as never))).toContain("NotAppliedError: Invalid");
      expect(await failure(client.txn({ then: [{ deleteRange: wrong as never }] }))).toContain(
        "NotAppliedError: Invalid",
      );
    }
    expect(() => client.watch({ key: undefined })).toThrow("Invalid key");
    expect(await client.revision()).toBe(revision);
    expect((await client.deleteRange({})).deleted).toBe(1);
  }));

test("a wrong type or a misspelt condition is reported, and nothing is written", () =>
  withClients("root", async (client) => {
    const then = [{ put: "a", value: "1" }];
    for (const [call, message] of [
      [() => client.put("a", { b: 1 } as never), "Invalid value: expected a string or Uint8Array"],
      [() => client.put(7 as never, ""), "Invalid key"],
      [() => client.put("a", "", { ifRev: 1 } as never), 'unknown field "ifRev"; did you mean ifRevision?'],
      [() => client.put("a", "", { ifAbsent: "yes" } as never), "ifAbsent must be of type boolean"],
      [() => client.put("a", "", { ttl: 5 } as never), "did you mean ttlMs?"],
      [() => client.deleteRange({}, { prefix: "a" } as never), 'unknown field "prefix"'],
      [() => client.get("a", { consistency: "strong" } as never), "consistency must be one of"],
      [() => client.txn({ compare: [], then } as never), 'unknown field "compare"'],
      [() => client.txn({ if: [{ key: "a", exists: false, value: "1" }], then }), "exactly one of"],
      [() => client.txn({ then: [{ delete: "a", ifRevision: 3 }] } as never), 'unknown field "ifRevision"'],
      [() => client.json().put("a", { b: NaN }), "b: JSON cannot hold NaN"],
      [() => client.json().put("a", { b: new Error() }), "b: JSON cannot hold a value of type Error"],
      [() => client.json().put("a", [new Float32Array(1)]), "type Float32Array"],
      [() => client.put("a", "", { signal: new AbortController() } as never), "signal must be an AbortSignal"],
      [() => client.put("a", "", { leaseId: 7 } as never), "did you mean lease?"],
      [() => client.get("a", { timeuotMs: 7 } as never), "did you mean timeoutMs?"],
      [() => client.range({ prefx: "a" } as never), "did you mean prefix?"],
      [() => client.range({ key: "a" } as never), 'unknown field "key"'],
      [() => client.delete("a", { ifAbsent: true } as never), 'unknown field "ifAbsent"'],
      [() => client.incr("a", 1, { ifRevision: 3 } as never), 'unknown field "ifRevision"'],
      [() => client.put("a", "", { ifValue: "1" } as never), 'unknown field "ifValue"'],
      [() => client.admin.removeSpace("a", { plan: true } as never), 'unknown field "plan"'],

      [() => client.update("a", () => 1 as never), "expected a string"],
    ] as const)
      expect(await failure(call())).toContain(message);
    expect(await client.revision()).toBe(1);
  }));

test("options may have the program's own fields and those of other calls, and a read may have no prefix", () =>
  withClients("root", async (client) => {
    const options = {
      signal: new AbortController().signal,
      traceId: "t",
      keysOnly: true,
      holders: 1,
      timeout: "own",
      timeoutMs: 30_000,
    };
    await client.put("a", "1", { ...options, limit: 1 } as object);
    expect(() => client.watch({}, { fromRevision: 2 } as object)).toThrow("did you mean from?");
    const conditional = { ...options, ifAbsent: true, ttlMs: 30_000 };
    expect((await client.get("a", conditional))?.text).toBe("1");
    expect((await client.get("a", new Request("http://localhost/")))?.text).toBe("1");
    expect((await client.prefix("").entries(options).next()).value?.value).toBe("1");
    const selection = { prefix: undefined, label: "all" };
    expect((await client.range(selection)).items).toHaveLength(1);
    expect((await client.watch(selection, { initial: true }).next()).value?.events).toHaveLength(1);
    const txn = { name: "own", then: [{ put: "b", value: "1", note: "own" }] };
    expect((await client.txn(txn, options)).succeeded).toBe(true);
    expect((await client.deleteRange({}, options)).deleted).toBe(2);
    await client.admin.status(options);
    await client.election("e").campaign("first", options);
    const second = client.election("e").campaign("second", { ...options, timeoutMs: 300 });
    expect(await failure(second)).toContain("NotAppliedError");
  }));

test("a view validates reads and writes, and follows changes", () =>
  withClients("writer", async (client) => {
    const view = client.prefix("app/").json(z.object({ port: z.number(), host: z.string().default("h") }));
    await view.put("a", { port: 1 });
    expect((await view.get("a"))?.host).toBe("h");
    expect(await view.get("missing")).toBe(undefined);
    expect(await failure(view.put("a", { port: "1" } as never))).toContain("Invalid value of app/a: port: ");
    const invalid: string[] = [];
    const states = view.follow({ onInvalid: ({ message }) => invalid.push(message) });
    const keys = async () => [...((await states.next()).value ?? [])].map(([key]) => key);
    expect(await keys()).toEqual(["a"]);
    await client.put("app/b", "{");
    expect(await failure(view.get("b"))).toContain("Invalid value of app/b");
    await view.put("b", { port: 2 });
    expect([await keys(), invalid.length]).toEqual([["a", "b"], 1]);
    await view.delete("a");
    expect(await keys()).toEqual(["b"]);
  }));

test("an update keeps the fields and digits that its function has not seen, or rejects", () =>
  withClients("root", async (client) => {
    const id = "9007199254740993";
    const Port = z.object({ port: z.number(), tls: z.boolean().optional() });
    const Nested = z.object({ db: Port, replicas: z.number().default(1) });
    const Ports = z.array(Port);
    const Renamed = z
      .object({ old: z.number().optional(), port: z.number().optional() })
      .transform(({ old, port }) => ({ port: old ?? port }));
    const setPort = (value) => ({ ...value, port: 2 });
    const list = '[{"port":1,"owner":"ada"},{"port":3}]';
    const Pair = z.object({ a: Port, b: Port });
    const pair = '{"a":{"port":1,"key":"A"},"b":{"port":2,"key":"B"}}';
    const rejected = null;
    for (const [schema, stored, change, expected] of [
      [Port, `{"port":1,"owner":"ada","id":${id}}`, setPort, `{"port":2,"owner":"ada","id":${id}}`],
      [Port, '{"port":1,"tls":true,"__proto__":{"a":1}}', setPort, '{"port":2,"tls":true,"__proto__":{"a":1}}'],
      [Port, '{"port":1,"a":0}', () => ({ port: 2 }), rejected],
      [Port, '{"port":1,"a":0}', structuredClone, rejected],
      [Port, '{"port":1,"tls":true}', () => ({ port: 2 }), '{"port":2}'],
      [Port.readonly(), '{"port":1,"a":1.0}', setPort, '{"port":2,"a":1.0}'],
      [Pair, pair, ({ a, b }) => ({ a: b, b: a }), '{"a":{"port":2,"key":"B"},"b":{"port":1,"key":"A"}}'],
      [Pair, pair, ({ a }) => ({ a: { port: 3 }, b: a }), rejected],
      [Pair, pair, ({ a, b }) => ({ a: { port: b.port }, b: { port: a.port } }), rejected],
      [Pair, pair, (both) => ({ ...both, a: setPort(both.a) }), pair.replace("1", "2")],
      [undefined, `{"a":[${id}],"b":[]}`, ({ a, b }) => ({ a: b, b: a }), `{"a":[],"b":[${id}]}`],
      [z.object({ id: z.coerce.string() }), `{"id":${id}}`, (value) => ({ ...value }), `{"id":${id}}`],
      [Ports.transform((ports) => ports.toReversed()), list, (ports) => ports, list],
      [Ports.transform((ports) => ports.toReversed()), list, (ports) => ports.map(setPort), rejected],
      [Port, '{"port":1,"tls":true,"a":0}', (value) => (delete value.tls, value), '{"port":1,"a":0}'],
      [Nested, '{"db":{"port":1,"a":0}}', (value) => ({ ...value }), '{"db":{"port":1,"a":0},"replicas":1}'],
      [undefined, `{"port":1,"id":${id},"ratio":0.${id}1}`, setPort, `{"port":2,"id":${id},"ratio":0.${id}1}`],
      [undefined, `{"port":${id}}`, setPort, '{"port":2}'],
      [undefined, `[${id}]`, (ids) => [1, ...ids], `[1,${id}]`],
      [Ports, list, (ports) => ports.toReversed(), '[{"port":3},{"port":1,"owner":"ada"}]'],
      [Ports, list, (ports) => ports.slice(1), '[{"port":3}]'],
      [Ports, list, (ports) => ports.with(1, { port: 4 }), '[{"port":1,"owner":"ada"},{"port":4}]'],
      [Ports, list, (ports) => ports.map(setPort), '[{"port":2,"owner":"ada"},{"port":2}]'],
      [undefined, `[{"id":${id}}]`, (all) => all.map(setPort), `[{"id":${id},"port":2}]`],
      [undefined, `[${id},9007199254740992]`, (ids) => ids.slice(1), rejected],
      [undefined, "[1e20,100000000000000000001]", (ids) => ids.toReversed(), rejected],
      [Renamed, '{"old":1}', setPort, rejected],
    ]) {
      await client.put("k", stored);
      const outcome = await failure(client.json(schema).update("k", change));
      expect(outcome).toContain(expected === rejected ? "Invalid value of k" : "succeeded");
      expect((await client.get("k"))?.text).toBe(expected ?? stored);
    }
  }));

test("an update writes the parts that it has not changed as they were stored", () =>
  withClients("root", async (client) => {
    const Dated = z.object({ at: z.coerce.date(), done: z.boolean().optional() });
    const dated = (day) => `{"x":${day},"at":"2024-01-0${day}"}`;
    const parts = [
      ['"solar"', z.enum(["light", "dark"]).optional().catch(undefined)],
      ['"auto"', z.number().catch(80)],
      [dated(1), Dated],
      ["[1234567890123456789,1234567890123456790]", z.unknown()],
      ["1.0", z.number()],
      ["5", z.number().transform((seconds) => 1000 * seconds)],
      ['"5"', z.coerce.bigint()],
      ['["b","a"]', z.array(z.string()).transform((names) => new Set(names))],
      ['{"old":1}', z.strictObject({ old: z.number() }).transform(({ old }) => ({ port: old }))],
      ["{}", z.object({ id: z.string().default(() => crypto.randomUUID()) })],
    ];
    const updated = async (schema, stored, change) => {
      await client.put("k", stored);
      const outcome = await failure(client.json(schema).update("k", change));
      return outcome.includes("succeeded") ? (await client.get("k"))?.text : outcome;
    };
    for (const [text, part] of parts)
      for (const change of [(value) => ({ ...value, n: 2 }), (value) => Object.assign(value, { n: 2 })])
        for (const rest of ["", ',"z":0']) {
          const stored = `{"part":${text},"n":1${rest}}`;
          const schema = z.object({ part, n: z.number() });
          expect(await updated(schema, stored, change)).toBe(stored.replace('"n":1', '"n":2'));
        }
    const list = `[${dated(1)},${dated(2)}]`;
    const finish = (all) => all.map((one) => ({ ...one, done: true }));
    expect(await updated(z.array(Dated), list, finish)).toBe(list.replaceAll("}", ',"done":true}'));
    expect(await updated(Dated, dated(1), (one) => (one.at.setTime(0), one))).toContain('"x":1,"at":"1970');
    expect(await updated(z.array(z.object({})), list, (all) => all.reverse())).toBe(`[${dated(2)},${dated(1)}]`);
    const Themed = z.object({ a: z.object({ theme: parts[0][1] }) });
    const themed = '{"a":{"theme":"solar"}}';
    expect(await updated(Themed, themed, ({ a }) => ({ a: { ...a, theme: "dark" } }))).toBe('{"a":{"theme":"dark"}}');
    expect(await updated(Themed, themed, () => ({ a: {} }))).toMatch(/a\.theme: .*\{ \.\.\.object \}/);
    const shorten = ({ ids }) => ({ ids: ids.slice(1) });
    expect(await updated(undefined, `{"ids":${parts[3][0]}}`, shorten)).toMatch(/ids\.0: .*as strings/);
  }));

test("a put accepts an undefined condition beside one that is set", () =>
  withClients("root", async (client) => {
    const put = async (seen) => client.put("k", "1", { ifAbsent: seen === null, ifRevision: seen?.modRevision });
    for (let round = 0; round < 2; round++) {
      const seen = await client.get("k");
      expect([(await put(seen)).ok, (await put(seen)).ok]).toEqual([true, false]);
    }
    expect(await failure(put(undefined))).toContain("would have no condition");
    expect(await failure(client.delete("k", { ifAbsent: true, ifRevision: undefined }))).toContain("ifAbsent");
  }));

test("concurrent updates and increments are each applied once, and keep the lease", () =>
  withClients("writer", async (client, other) => {
    const { lease } = await client.put("app/n", "0", { ttlMs: 600_000 });
    const adding = Array.from({ length: 40 }, async (_, at) =>
      at % 2 === 0 ? client.incr("app/n") : Number(await other.update("app/n", (text) => String(Number(text) + 1))),
    );
    expect(new Set(await Promise.all(adding)).size).toBe(40);
    expect(await client.update("app/n", () => undefined)).toBe("40");
    expect((await client.get("app/n"))?.lease).toBe(lease);
    expect(await client.prefix("app/").incr("n", 2)).toBe(42);
    expect(await failure(client.prefix("app/").json(z.number().max(42)).incr("n"))).toContain("Invalid value of app/n");
    expect(await client.incr("app/big", 2n ** 62n)).toBe(2n ** 62n);
    expect(await failure(client.incr("app/big"))).toContain("pass a bigint");
    expect(await failure(client.incr("app/big", 2n ** 62n))).toContain("more than 64 bits");
  }));

test("a burst of increments is batched, and an invalid increment fails alone", () =>
  withClients("writer", async (client) => {
    const view = client.prefix("app/").json(z.number().min(0));
    const invalid = failure(view.incr("n", -5000));
    const sums = await Promise.all(
      Array.from({ length: 2000 }, (_, at) => (at % 2 ? view.incr("n") : client.incr("app/n"))),
    );
    expect(await invalid).toContain("Invalid value of app/n");
    expect(new Set(sums).size).toBe(2000);
    const counter = await client.get("app/n");
    expect([counter?.text, counter?.version]).toEqual(["2000", 1]);
  }));

test("an observer sees each leader of an election", () =>
  withClients("root", async (client, other) => {
    const leaders = other.election("e").observe();
    expect((await leaders.next()).value).toBe(null);
    const first = await client.election("e").campaign("one");
    const waiting = other.election("e").campaign("two");
    expect((await leaders.next()).value).toEqual({ value: "one", token: first.token });
    while ((await client.range({ prefix: "/proa/lock/" })).items.length < 2);
    await first.release();
    const second = { value: "two", token: (await waiting).token };
    expect([(await leaders.next()).value, await client.election("e").leader()]).toEqual([second, second]);
  }));

test("waitFor and mirror follow a prefix, and end with their signal", () =>
  withClients("root", async (client, other) => {
    const abort = new AbortController();
    const { signal } = abort;
    const states = client.mirror({ prefix: "a/" }, { signal });
    expect((await states.next()).value.items).toEqual([]);
    const [met, unmet] = [1, 2].map((count) => client.waitFor({ prefix: "a/", count }, { signal }));
    const { revision } = await other.put("a/1", "v");
    expect([(await met).revision, (await states.next()).value.revision]).toEqual([revision, revision]);
    const ends = Promise.all([unmet, states.next()].map(failure));
    abort.abort(new Error("enough"));
    expect(await ends).toEqual(["Error: enough", "Error: enough"]);
  }));

test("an error hides the value that a schema's message quotes", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const issue = { message: 'Expected number but received "hunter2"', received: '"hunter2"' }; // as in Valibot
    const view = client.json({ "~standard": { validate: () => ({ issues: [issue] }) } });
    await client.put("pin", '"hunter2"');
    expect((await rejection(view.get("pin"))).message).toBe(
      "Invalid value of pin: Expected number but received [secret]",
    );
  }));
