/** `view.object`: the applied object comes back with the types of its schema, and errors name keys but no values. */
import { expect, test } from "bun:test";
import { z } from "zod";
import { readToml } from "../../../cli/import/toml_pairs.ts";
import { type Schema, ValidationError } from "../../../src/connect.ts";
import { keyText } from "../../../src/wire/mod.ts";
import { rejection } from "../../helpers/errors.ts";
import { applyFile, get, undeclared, withClient } from "./typed_reads.ts";

/** The schema of a library that is asynchronous, stops at the first issue, and reports only its message and wrapped path. */
function minimal(schema: Schema): Schema {
  const validate = async (value: unknown) => {
    const result = await schema["~standard"].validate(value);
    const [first] = result.issues ?? [];
    return first ? { issues: [{ message: first.message, path: first.path.map((key) => ({ key })) }] } : result;
  };
  return { "~standard": { validate } };
}

const formsOf = (schema: Schema): readonly Schema[] => [schema, undeclared(schema), minimal(schema)];

const text = z.string();
const number = z.number();
const all = (schema: z.ZodType) => z.record(text, schema);

/** A title, a YAML file, its schema, and the result. */
const files: readonly (readonly [string, string, Schema, unknown])[] = [
  [
    "strings keep their spelling",
    "{a: 01234, b: 123456, c: true, d: 'null', e: '[1]', f: 1.10, g: '', h: '{}'}",
    all(text),
    { a: "01234", b: "123456", c: "true", d: "null", e: "[1]", f: "1.10", g: "", h: "{}" },
  ],
  [
    "numbers have the spellings of YAML",
    "{a: 4, b: 1.10, c: 1e3, d: 0x1F, e: 0o17, f: 01234, g: +.5, h: -.inf, list: [0x1F, 2, null]}",
    all(z.union([number, z.literal(-Infinity), z.array(number.nullable())])),
    { a: 4, b: 1.1, c: 1000, d: 31, e: 15, f: 1234, g: 0.5, h: -Infinity, list: [31, 2, null] },
  ],
  [
    "booleans, dates, big integers and bytes follow the schema",
    "{on: True, day: 2027-01-05, id: 12345678901234567891, binary: !!binary /w==, ascii: !!binary QQ==}",
    z.object({ on: z.boolean(), day: z.date(), id: z.bigint() }).catchall(z.instanceof(Uint8Array)),
    {
      on: true,
      day: new Date("2027-01-05"),
      id: 12345678901234567891n,
      binary: Uint8Array.of(255),
      ascii: Uint8Array.of(65),
    },
  ],
  [
    "a fallback does not replace a valid value",
    "{a: 4, b: '123456', c: 1.10, folder: {pin: '1', size: 2}}",
    z.object({
      a: number.catch(3),
      b: text.catch("x"),
      c: number.catch(3),
      folder: z.object({ pin: text, size: number }).catch({ pin: "", size: 0 }),
    }),
    { a: 4, b: "123456", c: 1.1, folder: { pin: "1", size: 2 } },
  ],
  [
    "a coercion gets the value of the file",
    "{a: false, b: False, c: 0, d: 1.10, e: '[1]'}",
    z.object({ d: z.coerce.string(), e: z.coerce.string() }).catchall(z.coerce.boolean()),
    { a: false, b: false, c: false, d: "1.10", e: "[1]" },
  ],
  [
    "transforms and defaults apply once",
    "{pin: '123', seconds: 4, ports: '80'}",
    z
      .object({
        pin: text.catch("x"),
        seconds: number.transform((seconds) => seconds * 1000),
        ports: z.preprocess((ports) => ports.split(","), z.array(text)),
        size: number.default(1),
      })
      .transform(Object.values),
    ["123", 4000, ["80"], 1],
  ],
  [
    "an ambiguous value is a string unless an apply writes another value in that way",
    "{a: 4, b: true, c: [1], d: {}, e: 01234, f: 1.10, g: 'null', h: 12345678901234567891}",
    all(z.unknown()),
    { a: 4, b: true, c: [1], d: {}, e: "01234", f: "1.10", g: "null", h: "12345678901234567891" },
  ],
  [
    "the branch of a union decides the type of a member",
    "{a: {v: 1, id: '7', size: 8}, b: {v: 2, id: 7, size: '8'}}",
    all(
      z.union([
        z.object({ v: z.literal(1), id: text, size: number }),
        z.object({ v: z.literal(2), id: number, size: text }),
      ]),
    ),
    { a: { v: 1, id: "7", size: 8 }, b: { v: 2, id: 7, size: "8" } },
  ],
  [
    "a required member without a key is null",
    "{a: null, folder: {b: null}, c: 1}",
    z.object({ a: text.nullable(), folder: z.object({ b: number.nullable() }), d: text.nullish() }),
    { a: null, folder: { b: null } },
  ],
  [
    "names keep their slashes",
    "{limits: {/api: 1, /api/v1: 2, /x/y: 3}, k8s.io/name: '7', routes: {/a/b: {port: 1}}}",
    z.object({ limits: all(number), "k8s.io/name": text, routes: all(z.object({ port: number })) }),
    { limits: { "/api": 1, "/api/v1": 2, "/x/y": 3 }, "k8s.io/name": "7", routes: { "/a/b": { port: 1 } } },
  ],
  ["an empty prefix is an empty object", "{}", z.object({ size: number.default(1) }), { size: 1 }],
];

for (const [title, yaml, schema, expected] of files) {
  test(title, () =>
    withClient(async (client) => {
      await applyFile(client, yaml);
      for (const form of formsOf(schema)) expect(await get(client, form)).toEqual(expected);
    }),
  );
}

const route = { host: text, port: number };
const limit = { limit: number.default(100) };
const a1 = { host: "a", port: 1 };
const b2 = { host: "b", port: 2 };

/** A title, the schema of a record, the record, and the result if it differs from the record. */
type RecordCase = readonly [string, z.ZodType, object, unknown?];

const records: readonly RecordCase[] = [
  ...[z.object, z.strictObject].flatMap((object): readonly RecordCase[] => {
    const kind = object === z.object ? "an object" : "a strict object";
    const limits = all(object(limit));
    return [
      [`the name of ${kind} may begin another name`, all(object(route)), { "/api": a1, "/api/v2": b2, "/": a1 }],
      [`defaults do not replace ${kind} named by a path`, limits, { "/admin": { limit: 1 }, "/a/b/c": { limit: 2 } }],
      [`the name of ${kind} may end like a member`, limits, { "a/b": { limit: 5 }, "a/b/limit": { limit: 7 } }],
      [`${kind} without members keeps its name`, all(object({ tls: text.optional() })), { "a/b": {}, "/c": {} }],
    ];
  }),
  ["URLs and CIDRs are names", all(z.object(limit)), { "https://a.io/x/": { limit: 1 }, "10.0.0.0/8": { limit: 2 } }],
  [
    "the records inside an entry keep their names too",
    all(z.object({ paths: all(z.object(limit)) })),
    { "acme/web": { paths: { "/a": { limit: 1 }, "/a/b": { limit: 2 } } } },
  ],
  ["an optional member keeps its slash", z.object({ "k8s.io/name": text.optional() }), { "k8s.io/name": "7" }],
  ["a fallback does not replace a value named by a path", all(number.catch(0)), { "/a": 1, "/a/b": 2, "/c/d": 3 }],
  [
    "names keep their slashes under a transform",
    all(text).transform((types) => new Map(Object.entries(types))),
    { "text/html": "gzip" },
    new Map([["text/html", "gzip"]]),
  ],
  [
    "entries keep their names if a transform replaces them",
    all(z.object(route).transform(({ host, port }) => `${host}:${port}`)),
    { "/api": a1, "/api/v2": b2 },
    { "/api": "a:1", "/api/v2": "b:2" },
  ],
  [
    "entries keep their names if a transform renames the record",
    z.object({ routes: all(z.strictObject(route)) }).transform(({ routes }) => ({ paths: routes })),
    { routes: { "/api": a1, "/api/v2": b2 } },
    { paths: { "/api": a1, "/api/v2": b2 } },
  ],
  [
    "unknown keys and folders of an entry are ignored",
    all(z.object(route)),
    { "/api": { ...a1, tls: { ca: { file: "x" } }, probe: { port: 9 } }, "/api/v2": { ...b2, weight: 1 } },
    { "/api": a1, "/api/v2": b2 },
  ],
  [
    "unknown folders do not become entries with defaults",
    all(z.object(limit)),
    { web: { limit: 5, labels: {}, burst: { limit: 7, seconds: 1 } }, api: { tls: { ca: "x" } } },
    { web: { limit: 5 }, api: { limit: 100 } },
  ],
  [
    "an entry that has only unknown keys keeps its name",
    all(z.object(limit)),
    { "acme/web": { limit: 5 }, "acme/api": { weight: 1 } },
    { "acme/web": { limit: 5 }, "acme/api": { limit: 100 } },
  ],
  [
    "an unknown folder does not move into a strict or loose object above",
    z.looseObject({ a: z.strictObject({ db: z.object(limit) }), b: z.object(limit) }),
    { a: { db: { tls: { ca: "x" } } }, b: { limit: 1, tls: { ca: "x" } } },
    { a: { db: { limit: 100 } }, b: { limit: 1 } },
  ],
  [
    "an unknown key is no entry where an entry may be a string",
    all(z.union([text, z.object(route)])),
    { web: { ...a1, zone: "x" }, api: "b:2" },
    { web: a1, api: "b:2" },
  ],
  [
    "the keys of an entry that becomes a number are no entries",
    all(z.union([number, z.object({ minutes: number }).transform(({ minutes }) => minutes * 60)])),
    { idle: { minutes: 2 } },
    { idle: 120 },
  ],
  [
    "the keys of a renamed folder do not move into a loose object",
    z.looseObject({ db: z.object(limit).optional() }).transform(({ db, ...rest }) => ({ database: db, ...rest })),
    { db: { limit: 2 } },
    { database: { limit: 2 } },
  ],
  [
    "a folder that a transform consumes is no entry",
    all(z.object({ ...limit, burst: z.object(limit).optional() }).transform((one) => ({ limit: one.burst?.limit }))),
    { web: { limit: 5, burst: { limit: 7 } } },
    { web: { limit: 7 } },
  ],
];

/** These need declared types. */
const declaredRecords: readonly RecordCase[] = [
  ["a pattern ends a name", z.record(z.cidrv4(), all(number)), { "10.0.0.0/8": { "tcp/80": 1 } }],
  [
    "the pattern of an inner name ends the outer name",
    all(z.record(z.cidrv4(), number)),
    { "a/b": { "10.0.0.0/8": 1 } },
  ],
  ["a name does not end before its first word or host", all(all(number)), { "/a": { b: 1 }, "https://a.io": { c: 2 } }],
  ["a loose object keeps its name", all(z.looseObject(limit)), { "a/b": { limit: 1, weight: 2 } }],
  [
    "a required member ends a name",
    all(z.object({ port: number, env: all(number).optional() })),
    { "/a/env": { port: 1 }, "/b": { port: 2, env: { port: 3 } } },
  ],
  [
    "a new key in a known folder is no entry",
    all(z.object({ ...limit, db: z.object({ host: text }).optional() })),
    { "/a": { limit: 1, db: { host: "a", limit: 2 } } },
    { "/a": { limit: 1, db: { host: "a" } } },
  ],
  [
    "defaults do not replace entries under a transform",
    all(z.object(limit)).transform(Object.entries),
    { "a/b": { limit: 1 } },
    [["a/b", { limit: 1 }]],
  ],
];

for (const one of [...records, ...declaredRecords]) {
  const [title, record, value, expected = value] = one;
  test(title, () =>
    withClient(async (client) => {
      await client.apply("app/", { record: value });
      const schema = z.object({ record });
      for (const form of records.includes(one) ? [schema, undeclared(schema)] : [schema])
        expect(await get(client, form)).toEqual({ record: expected });
    }),
  );
}

test("an invalid entry inside the folder of another entry is reported", () =>
  withClient(async (client) => {
    await client.apply("app/", { "/api": a1, "/api/v2": { host: "b", port: "x" } });
    const schema = all(z.object({ host: text, port: z.number("no number") }));
    for (const form of [schema, undeclared(schema)])
      expect((await rejection(get(client, form))).message).toBe("Invalid value of app//api/v2/port: no number");
  }));

test("the number of validations does not grow with the number of names that have slashes", () =>
  withClient(async (client) => {
    const names = Array.from({ length: 200 }, (_, at) => [`/v${at}`, `/v${at}/users`]).flat();
    const value = Object.fromEntries(names.map((name) => [name, { limit: 1 }]));
    await client.apply("app/", value);
    let validations = 0;
    const schema = z.preprocess((input) => (validations++, input), all(z.object(limit)));
    expect(await get(client, schema)).toEqual(value);
    expect(validations).toBe(1);
    expect(await get(client, undeclared(schema))).toEqual(value);
    expect(validations).toBeLessThan(64);
  }));

test("a folder of nulls comes back in a union whose other branch expects a value there", () =>
  withClient(async (client) => {
    const value = { v: 1, limit: { max: null } };
    await client.apply("app/", value);
    const schema = z.union([
      z.object({ v: z.literal(1), limit: z.object({ max: number.nullable() }) }),
      z.object({ v: z.literal(2), limit: number }),
    ]);
    for (const form of [schema, undeclared(schema)]) expect(await get(client, form)).toEqual(value);
  }));

test("a required folder without keys is empty, unless the schema needs a member or only coerces it", () =>
  withClient(async (client) => {
    await applyFile(client, "{workers: 4, sentry: {dsn: null}}");
    const withSentry = (sentry: z.ZodType) => z.object({ workers: number, sentry });
    for (const sentry of [z.object({ dsn: text.nullish() }), z.object({ dsn: text.optional() }), z.record(text, text)])
      for (const schema of formsOf(withSentry(sentry)))
        expect(await get(client, schema)).toEqual({ workers: 4, sentry: {} });
    const nested = z.object({ tls: z.object({ ca: text.nullish() }) });
    expect(await get(client, withSentry(nested))).toEqual({ workers: 4, sentry: { tls: {} } });
    for (const schema of formsOf(withSentry(z.object({ dsn: text.nullable().default(null) }))))
      expect(await get(client, schema)).toEqual({ workers: 4, sentry: { dsn: null } });
    const coercing = z.preprocess((value) => (value ? JSON.stringify(value) : value), text);
    for (const schema of [z.object({ dsn: text }), coercing].map(withSentry).flatMap(formsOf))
      expect((await rejection(get(client, schema))).message).toContain("app/sentry");
  }));

test("the values of a TOML file come back", () =>
  withClient(async (client) => {
    await applyFile(client, 'ratio = 1.0\nat = 2027-01-05T10:00:00Z\n[db]\npin = "0042"', readToml);
    const schema = z.object({ ratio: number, at: z.date(), db: z.object({ pin: text }) });
    expect(await get(client, schema)).toEqual({ ratio: 1, at: new Date("2027-01-05T10:00:00Z"), db: { pin: "0042" } });
  }));

const ordered = z.object({ min: number.catch(0), max: number }).refine(({ min, max }) => min <= max, "min exceeds max");

/** A YAML file, its schema, and the error after "Invalid value of ". */
const invalidFiles: readonly (readonly [string, Schema, string])[] = [
  ["{db: {pin: 123456}}", all(all(text.min(8, "too short"))), "app/db/pin: too short"],
  ["{a: '1', size: 4}", z.object({ a: text, size: number.max(3, "too large") }), "app/size: too large"],
  ["{ports: [1, x]}", all(z.array(z.number("no number"))), "app/ports: 1: no number"],
  ["{min: 10, max: 9}", ordered, "app/: min exceeds max"],
  ["{a: 1}", z.object({ size: z.coerce.number("missing") }), "app/size: missing"],
  ["{a: 1}", z.object({ db: z.object({ host: z.string("missing") }) }), "app/db/host: missing"],
  ["{db: x}", z.object({ db: z.object({ host: text.optional() }, "no folder") }), "app/db: no folder"],
  ["{size: {x: 1}}", z.object({ size: z.number("no number").default(1) }), "app/size: no number"],
  ["{url: hunter2}", all(text.transform((url) => new URL(url))), "app/: the schema threw TypeError"],
  ["{pin: 7}", all(z.enum(["a"], { error: ({ input }) => `70 is not ${input}` })), "app/pin: 70 is not [secret]"],
];

test("an invalid object reports the issue of the intended reading, with its key", () =>
  withClient(async (client) => {
    for (const [yaml, schema, expected] of invalidFiles) {
      await applyFile(client, yaml);
      // Without the kinds of issues, a failed refinement cannot be told from a failed union.
      for (const form of formsOf(schema).slice(0, schema === ordered ? 2 : 3))
        expect((await rejection(get(client, form))).message).toBe(`Invalid value of ${expected}`);
    }
  }));

test("a value that fails a constraint is not coerced from its text instead", () =>
  withClient(async (client) => {
    await client.apply("app/", { tls: false });
    const schema = all(z.coerce.boolean().refine(Boolean, "must be on"));
    for (const form of [schema, undeclared(schema)])
      expect((await rejection(get(client, form))).message).toBe("Invalid value of app/tls: must be on");
  }));

test("an error names every invalid key, and hides the values that its messages quote", () =>
  withClient(async (client) => {
    await client.apply("app/", { password: 'hun"ter', user: " Ada " });
    const validate = ({ password }) => ({
      issues: [
        { message: `differs from ${JSON.stringify(password)}`, path: ["user"], kind: "validation" },
        { message: 'received "ada"', received: '"ada"', path: ["user"], kind: "validation" },
      ],
    });
    const error = await rejection(get(client, { "~standard": { validate } }));
    expect(error).toBeInstanceOf(ValidationError);
    expect(keyText(error.key)).toBe("app/user");
    expect(error.message).toBe('Invalid value of app/user: differs from "[secret]"; app/user: received [secret]');
  }));

test("names of the prototype are ordinary members, and a key must be UTF-8", () =>
  withClient(async (client) => {
    const json = '{"__proto__":{"polluted":1},"constructor":{"prototype":{"polluted":2}}}';
    await client.apply("app/", JSON.parse(json));
    expect(JSON.stringify(await get(client, z.unknown()))).toBe(json);
    expect("polluted" in {}).toBe(false);
    await client.put(Uint8Array.of(...Buffer.from("app/"), 255), "");
    expect((await rejection(get(client, z.unknown()))).message).toMatch(/%FF: the key is not UTF-8$/);
  }));

test("a read of several pages sees one revision, and needs few validations", () =>
  withClient(async (client) => {
    const valuesOf = (value: string) => Object.fromEntries(Array.from({ length: 4100 }, (_, at) => [`k${at}`, value]));
    const { revision } = await client.apply("app/", valuesOf("1"));
    let validations = 0;
    const schema = undeclared(z.preprocess((value) => (validations++, value), all(text)));
    const reading = get(client, schema);
    await client.put("app/k999", "2"); // on the last page
    expect(await reading).toEqual(valuesOf("1"));
    expect(validations).toBe(2);
    expect(await client.prefix("app/").object(all(text)).get({ revision })).toEqual(valuesOf("1"));
  }));

test("object() rejects JSON views, a prefix without a separator and a missing schema, and its calls check their options", () =>
  withClient(async (client) => {
    expect(() => client.prefix("app/").json().object(text)).toThrow("call object() without json()");
    expect(() => client.prefix("app").object(text)).toThrow("the prefix app does not end with a separator");
    expect(() => client.prefix("app/").object()).toThrow("a Standard Schema");
    const config = client.prefix("app").prefix("/").object(z.unknown());
    expect((await rejection(config.get({ space: "other" }))).code).toBe("INVALID_REQUEST");
    expect((await rejection(config.follow({ oninvalid() {} }).next())).code).toBe("INVALID_REQUEST");
  }));

const settings = z.strictObject({ db: z.object({ host: text, password: text }), workers: number.max(8, "too many") });
const settingsOf = (host: string, workers: number) => ({ db: { host, password: `0${workers}` }, workers });

test("follow yields whole revisions, and reports invalid revisions to onInvalid", () =>
  withClient(async (client) => {
    const errors: string[] = [];
    await client.apply("app/", settingsOf("db1", 4));
    const states = client
      .prefix("app/")
      .object(settings)
      .follow({ onInvalid: ({ message }) => errors.push(message) });
    expect((await states.next()).value).toEqual(settingsOf("db1", 4));
    await client.apply("app/", settingsOf("db2", 9));
    await client.put("app/workers", "9");
    await client.apply("app/", settingsOf("db3", 5));
    expect((await states.next()).value).toEqual(settingsOf("db3", 5));
    expect(errors).toEqual(["Invalid value of app/workers: too many"]);
    await states.return();
  }));

test("an invalid revision ends a loop without onInvalid", () =>
  withClient(async (client) => {
    await client.apply("app/", settingsOf("db1", 4));
    const states = client.prefix("app/").object(settings).follow();
    await states.next();
    await client.delete("app/db/host");
    expect(keyText((await rejection(states.next())).key)).toBe("app/db/host");
  }));

test("locks, keys with a lease and equal values are no change of the object", () =>
  withClient(async (client) => {
    await client.put("size", "1");
    await client.put("worker", "a", { ttlMs: 60_000 });
    const config = client.prefix("").object(z.unknown());
    const states = config.follow();
    expect((await states.next()).value).toEqual({ size: 1 });
    await client.lock("deploy");
    expect(await config.get()).toEqual({ size: 1 });
    await client.delete("worker");
    await client.put("size", "1");
    await client.put("size", "2");
    expect((await states.next()).value).toEqual({ size: 2 });
    await client.put("size", "2", { ttlMs: 60_000 });
    expect((await states.next()).value).toEqual({});
    await states.return();
  }));

test("a put below an applied empty mapping adds a member to it", () =>
  withClient(async (client) => {
    await client.apply("app/", { blocked: {}, repos: { web: {}, api: {} } });
    for (const name of ["blocked/a", "blocked/b", "repos/web/limit"]) await client.put(`app/${name}`, "7");
    const expected = { blocked: { a: 7, b: 7 }, repos: { web: { limit: 7 }, api: { limit: 100 } } };
    for (const form of formsOf(z.object({ blocked: all(number), repos: all(z.object(limit)) })))
      expect(await get(client, form)).toEqual(expected);
  }));

test("follow reloads the object after a compaction, also if no key is left", () =>
  withClient(async (client) => {
    await client.apply("app/", { old: 1 });
    const states = client.prefix("app/").object(all(number)).follow();
    await states.next();
    await client.apply("app/", { size: 1 });
    await client.admin.compact((await client.put("app/size", "2")).revision);
    expect((await states.next()).value).toEqual({ size: 2 });
    await client.delete("app/size");
    await client.admin.compact((await client.put("other", "1")).revision);
    expect((await states.next()).value).toEqual({});
    await states.return();
  }));
