/** `view.object`: the schema validates the applied object once, and errors name keys but no values. */
import { expect, test } from "bun:test";
import { z } from "zod";
import { readToml } from "../../../cli/import/toml_pairs.ts";
import { type Schema, ValidationError } from "../../../src/connect.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { keyText } from "../../../src/wire/mod.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { rejection } from "../../helpers/errors.ts";
import { applyFile, get, putTexts, undeclared, withClient } from "./typed_reads.ts";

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

const long = "12345678901234567891";

/** A title, a YAML file, its schema, and the result. */
const files: readonly (readonly [string, string, Schema, unknown])[] = [
  [
    "values keep the types of the file",
    "{a: '4', b: 4, c: 'true', d: True, e: 'null', f: null, g: '[1]', h: [0x1F, '0x1F'], i: '{}', j: {}, k: -.inf}",
    z.unknown(),
    { a: "4", b: 4, c: "true", d: true, e: "null", f: null, g: "[1]", h: [31, "0x1F"], i: "{}", j: {}, k: -Infinity },
  ],
  [
    "bytes stay bytes",
    "{a: !!binary /w==, b: !!binary QQ==}",
    z.unknown(),
    { a: Uint8Array.of(255), b: Uint8Array.of(65) },
  ],
  [
    "an integer that a number would round is a bigint",
    `{id: ${long}, ids: [-${long}, 0xFFFFFFFFFFFFFFFF, 1152921504606847000, 1e30]}`,
    z.unknown(),
    { id: BigInt(long), ids: [-BigInt(long), 2n ** 64n - 1n, 2 ** 60, 1e30] },
  ],
  [
    "a fallback does not replace a valid value, nor a default a null",
    "{a: 4, b: '123456', c: null, folder: {pin: '1', size: 1.10}}",
    z.object({
      a: number.catch(3),
      b: text.catch("x"),
      c: number.nullable().default(30),
      folder: z.object({ pin: text, size: number }).catch({ pin: "", size: 0 }),
    }),
    { a: 4, b: "123456", c: null, folder: { pin: "1", size: 1.1 } },
  ],
  [
    "names keep their slashes, and an unknown folder is no entry",
    "{k8s.io/name: x, routes: {/a: {url: a, health: {url: b}}, /a/b: {url: c}}}",
    z.object({ "k8s.io/name": text, routes: all(z.object({ url: text })) }),
    { "k8s.io/name": "x", routes: { "/a": { url: "a" }, "/a/b": { url: "c" } } },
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

test("a declared number, bigint or date decides what the file leaves open", () =>
  withClient(async (client) => {
    await applyFile(
      client,
      `exact = 1152921504606846976\nsmall = [1]\ndays = [2027-01-05]\nat = 2027-01-05T10:00:00Z`,
      readToml,
    );
    const schema = z.object({ exact: number, small: z.array(z.bigint()), days: z.array(z.date()), at: z.date() });
    const dates = { days: [new Date("2027-01-05")], at: new Date("2027-01-05T10:00:00Z") };
    expect(await get(client, schema)).toEqual({ exact: 2 ** 60, small: [1n], ...dates });
  }));

test("a declared number does not round an integer", () =>
  withClient(async (client) => {
    const schema = z.object({ id: number, ids: z.array(number) });
    await applyFile(client, "{id: 9007199254740993, ids: [1]}");
    expect(await rejection(get(client, schema))).toBeInstanceOf(ValidationError);
    await applyFile(client, `{id: 1, ids: [${long}]}`);
    expect(await rejection(get(client, schema))).toBeInstanceOf(ValidationError);
  }));

test("a schema that coerces gets the value that the text spells, or the read fails", () =>
  withClient(async (client) => {
    const { boolean, string, number: numeric, date } = z.coerce;
    for (const [yaml, schema, expected] of [
      ["'false'", boolean(), false],
      ["0", boolean(), false],
      ["1.10", string(), "1.10"],
      ["True", string(), "True"],
      ["'8080'", numeric(), 8080],
      ["auto", numeric().or(z.literal("auto")), "auto"],
      ["null", string().nullable(), null],
      ["1000", date(), new Date(1000)],
      ["[1.10, 12e3, true]", z.array(string()), ["1.10", "12e3", "true"]],
      ["[{on: 'false'}]", z.array(z.object({ on: boolean() })), [{ on: false }]],
    ]) {
      await applyFile(client, `a: ${yaml}`);
      expect(await get(client, z.object({ a: schema })), yaml).toEqual({ a: expected });
    }
    for (const [yaml, schema] of [
      ["disabled", boolean()],
      ["{on: false}", boolean()],
      ["[a, b]", string()],
      ["[null]", z.array(string())],
      ["[null]", z.array(date())],
      ["' '", numeric()],
      ["true", numeric()],
      [long, numeric()],
    ]) {
      await applyFile(client, `a: ${yaml}`);
      const { message } = await rejection(get(client, z.object({ a: schema })));
      expect(message, yaml).toMatch(/^Invalid value of app\/a\/?: .*would coerce/);
    }
  }));

test("a followed object has all changes of a revision in which a value could not be coerced", () =>
  withClient(async (client) => {
    await client.apply("app/", { a: "true", b: "1" });
    const schema = z.object({ a: z.coerce.boolean(), b: text });
    const onInvalid = () => void client.put("app/a", "false");
    const states = client.prefix("app/").object(schema).follow({ onInvalid });
    await states.next();
    await client.apply("app/", { a: "disabled", b: "2" });
    expect((await states.next()).value).toEqual({ a: false, b: "2" });
    await states.return();
  }));

test("a null is a missing member unless the schema declares null, or any type", () =>
  withClient(async (client) => {
    await applyFile(client, "{a: null, b: null, c: null, d: null, old: null, e: {x: null, y: 1}, f: [{x: null}]}");
    const schema = z.strictObject({
      a: number.default(30),
      b: z.coerce.number().default(30),
      c: number.nullish().default(30),
      d: z.unknown(),
      e: all(number),
      f: z.array(z.looseObject({})),
    });
    expect(await get(client, schema)).toStrictEqual({ a: 30, b: 30, c: null, d: null, e: { y: 1 }, f: [{ x: null }] });
    for (const a of [number, z.coerce.number(), z.coerce.string(), z.coerce.date()])
      expect(keyText((await rejection(get(client, z.object({ a })))).key)).toBe("app/a");
  }));

test("follow gives what get gives while a put hides a null that the schema does not declare", () =>
  withClient(async (client) => {
    await client.apply("app/", { b: null, c: 1, d: null });
    const config = client.prefix("app/").object(all(number));
    const states = config.follow();
    await states.next();
    for (const [name, value] of [["a", "1"], ["b", "2"], ["b"], ["b", "3"], ["d", "4"]]) {
      await (value === undefined ? client.delete(`app/${name}`) : client.put(`app/${name}`, value));
      expect(Object.entries((await states.next()).value)).toEqual(Object.entries(await config.get()));
    }
    await states.return();
  }));

test("a required mapping outlasts the delete of its last key", () =>
  withClient(async (client) => {
    await applyFile(client, "{é: {flags: {beta: true}}, hosts: {a: {port: 1}, b: {port: 2}}}");
    for (const name of ["é/flags/beta", "hosts/a/port"]) await client.delete(`app/${name}`);
    const schema = z.object({ é: z.object({ flags: all(z.boolean()) }), hosts: all(z.object({ port: number })) });
    expect(await get(client, schema)).toEqual({ é: { flags: {} }, hosts: { b: { port: 2 } } });
    const nullable = z.object({ é: z.object({ flags: all(z.boolean()).nullable() }) });
    expect(await get(client, nullable)).toEqual({ é: { flags: {} } });
    expect(await rejection(get(client, z.object({ never: all(text).nullable() })))).toBeInstanceOf(ValidationError);
  }));

test("follow gives an empty record after the delete of the key that held its entries", () =>
  withClient(async (client) => {
    await client.apply("app/", { size: 1, limits: {} });
    await client.put("app/limits", '{"a":1}');
    const states = client
      .prefix("app/")
      .object(z.object({ limits: all(number) }))
      .follow();
    expect((await states.next()).value).toEqual({ limits: { a: 1 } });
    await client.delete("app/limits");
    expect((await states.next()).value).toEqual({ limits: {} });
    await states.return();
  }));

const route = z.object({ host: text, port: number });
const limit = z.object({ limit: number.default(100) });
const flag = z.preprocess((value) => value === "true", z.boolean());

/** A title, keys without recorded types, their schema, and the result. */
const texts: readonly (readonly [string, Record<string, string>, Schema, unknown])[] = [
  [
    "text is converted to the declared type",
    { a: "08", b: "True", c: '["0x1F",2]', d: '{"limit":2}', e: "null", f: long, g: "4", h: "4\n" },
    z.object({
      a: number,
      b: z.boolean().catch(false),
      c: z.array(number),
      d: limit,
      e: number.nullable(),
      f: z.bigint(),
      g: z.union([z.literal("auto"), number, z.undefined()]),
      h: number.meta({ id: "a/b" }).catch(0),
    }),
    { a: 8, b: true, c: [31, 2], d: { limit: 2 }, e: null, f: BigInt(long), g: 4, h: 4 },
  ],
  [
    "0 and 1 are booleans where only a boolean is declared",
    { a: "0", b: "0\n", c: "1", d: "0", e: "2" },
    z.object({
      a: z.coerce.boolean(),
      b: z.boolean().catch(true),
      c: z.boolean(),
      d: z.boolean().or(number),
      e: z.boolean().catch(false),
    }),
    { a: false, b: false, c: true, d: 0, e: false },
  ],
  [
    "text stays text where a string may be valid",
    { a: "4", b: "4", c: "null", d: "[1]" },
    z.object({ a: z.union([number, text]), b: z.unknown(), c: text.nullable(), d: z.json() }),
    { a: "4", b: "4", c: "null", d: "[1]" },
  ],
  [
    "a preprocess gets text, whatever its result is",
    { a: "true", b: "true", c: "true", d: "true", "e/on": "true" },
    z.object({
      a: flag,
      b: flag.describe("b").default(false).nullable(),
      c: flag.meta({ id: "flag" }),
      d: z.lazy(() => flag.refine(Boolean)),
      e: z.preprocess((folder) => ({ on: folder.on === "true" }), z.object({ on: z.boolean() })),
    }),
    { a: true, b: true, c: true, d: true, e: { on: true } },
  ],
  [
    "text stays text for a schema that declares nothing",
    { a: "4", "b/c": "true" },
    undeclared(z.unknown()),
    { a: "4", b: { c: "true" } },
  ],
  [
    "the branch of a union declares the type of a member",
    { "a/v": "1", "a/id": "7", "b/v": "2", "b/id": "7" },
    all(z.union([z.object({ v: z.literal(1), id: text }), z.object({ v: z.literal(2), id: number })])),
    { a: { v: 1, id: "7" }, b: { v: 2, id: 7 } },
  ],
  [
    "without any recorded type, a required member that may be null is null",
    { c: "1" },
    z.object({ a: text.nullable(), folder: z.object({ b: number.nullable() }), d: text.nullish() }),
    { a: null, folder: { b: null } },
  ],
  [
    "a slash belongs to a name that is declared, or whose entry is no mapping",
    { "k8s.io/name": "7", "limits//api": "1", "limits//api/v1": "2", "limits/": "" },
    z.object({ "k8s.io/name": text, limits: all(number) }),
    { "k8s.io/name": "7", limits: { "/api": 1, "/api/v1": 2 } },
  ],
  [
    "a slash belongs to a name if no shorter name can be an entry",
    { "/api/host": "a", "/api/port": "1", "/api/tls/ca": "x", "10.0.0.0/8/host": "b", "10.0.0.0/8/port": "2" },
    all(route),
    { "/api": { host: "a", port: 1 }, "10.0.0.0/8": { host: "b", port: 2 } },
  ],
  [
    "the name of a strict object may begin another name",
    { "https://a.io/limit": "1", "https://a.io/v2/limit": "2" },
    all(limit.strict()),
    { "https://a.io": { limit: 1 }, "https://a.io/v2": { limit: 2 } },
  ],
  [
    "an unknown folder of an entry does not become an entry",
    { "web/limit": "5", "web/burst/limit": "7", "api/tls/ca": "x" },
    all(limit),
    { web: { limit: 5 }, api: { limit: 100 } },
  ],
];

for (const [title, keys, schema, expected] of texts) {
  test(title, () =>
    withClient(async (client) => {
      await putTexts(client, keys);
      expect(await get(client, schema)).toEqual(expected);
    }),
  );
}

test("a key that may be an entry or an unknown member is refused", () =>
  withClient(async (client) => {
    for (const keys of [{ "acme/web/limit": "5" }, { "/a/limit": "1", "/a/b/limit": "2" }]) {
      await putTexts(client, keys);
      const error = await rejection(get(client, all(limit)));
      expect(error).toBeInstanceOf(ValidationError);
      expect(error.message).toContain(`app/${Object.keys(keys).at(-1)}: the schema does not settle`);
    }
  }));

test("below the feature level of types, the declared types apply", () =>
  inVirtualTime({ nodes: 1, level: 9 }, async ({ client }) => {
    const value = { pin: "1", size: 4, tls: false, dsn: null, ports: [80] };
    await client.apply("app/", value);
    const schema = z.object({
      pin: text,
      size: number,
      tls: z.boolean(),
      dsn: text.nullable(),
      ports: z.array(number),
    });
    expect(await get(client, schema)).toEqual(value);
    const states = client.prefix("app/").object(schema).follow();
    await states.next();
    await client.put("app/size", "5");
    expect((await states.next()).value).toEqual({ ...value, size: 5 });
    await states.return();
  }));

test("an error says what to do about an unquoted string, and about text without a type", () =>
  withClient(async (client) => {
    await applyFile(client, "pin: 123456");
    await client.put("app/size", "4");
    const { message } = await rejection(get(client, undeclared(z.object({ pin: text, size: number }))));
    expect(message).toMatch(/^Invalid value of app\/pin: .*put quotes around.*; app\/size: .*has no recorded type/);
    expect(message).not.toContain("123456");
  }));

const ordered = z.object({ min: number.catch(0), max: number }).refine(({ min, max }) => min <= max, "min exceeds max");

/** A YAML file, its schema, and the error after "Invalid value of ". */
const invalidFiles: readonly (readonly [string, Schema, string])[] = [
  ["{db: {pin: '123456'}}", all(all(text.min(8, "too short"))), "app/db/pin: too short"],
  ["{a: '1', size: 4}", z.object({ a: text, size: number.max(3, "too large") }), "app/size: too large"],
  ["{ports: [1, x]}", all(z.array(z.number("no number"))), "app/ports: 1: no number"],
  ["{min: 10, max: 9}", ordered, "app/: min exceeds max"],
  ["{a: 1}", z.object({ size: z.coerce.number("missing") }), "app/size: missing"],
  ["{a: 1}", z.object({ db: z.object({ host: text }, "missing") }), "app/db: missing"],
  ["{db: x}", z.object({ db: z.object({ host: text.optional() }, "no folder") }), "app/db: no folder"],
  ["{size: {x: 1}}", z.object({ size: z.number("no number").default(1) }), "app/size: no number"],
  ["{url: hunter2}", all(text.transform((url) => new URL(url))), "app/: the schema threw TypeError"],
  ["{pin: 7}", all(z.enum(["a"], { error: ({ input }) => `70 is not ${input}` })), "app/pin: 70 is not [secret]"],
];

test("an invalid object reports its issue with the key", () =>
  withClient(async (client) => {
    for (const [yaml, schema, expected] of invalidFiles) {
      await applyFile(client, yaml);
      for (const form of formsOf(schema))
        expect((await rejection(get(client, form))).message).toBe(`Invalid value of ${expected}`);
    }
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

test("a read of several pages sees one revision, and validates it once", () =>
  withClient(async (client) => {
    const valuesOf = (value: string) => Object.fromEntries(Array.from({ length: 4100 }, (_, at) => [`k${at}`, value]));
    const { revision } = await client.apply("app/", valuesOf("1"));
    let validations = 0;
    const schema = undeclared(z.preprocess((value) => (validations++, value), all(text)));
    let isRead = false;
    const reading = get(client, schema).finally(() => (isRead = true));
    const firstAndLast = ["app/k0", "app/k999"];
    for (let round = 2; !isRead; round++)
      await client.txn({ then: firstAndLast.map((put) => ({ put, value: `${round}` })) });
    const read = await reading;
    expect(read).toEqual({ ...valuesOf("1"), k0: read.k0, k999: read.k0 });
    expect(validations).toBe(1);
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
    expect((await states.next()).value).toEqual({ size: "1" });
    await client.lock("deploy");
    expect(await config.get()).toEqual({ size: "1" });
    await client.delete("worker");
    await client.put("size", "1");
    await client.put("size", "2");
    expect((await states.next()).value).toEqual({ size: "2" });
    await client.put("size", "2", { ttlMs: 60_000 });
    expect((await states.next()).value).toEqual({});
    await states.return();
  }));

test("a put below an applied empty mapping adds a member to it", () =>
  withClient(async (client) => {
    await client.apply("app/", { blocked: {}, repos: { web: {}, api: {} } });
    for (const name of ["blocked/a", "blocked/b", "repos/web/limit"]) await client.put(`app/${name}`, "7");
    const expected = { blocked: { a: 7, b: 7 }, repos: { web: { limit: 7 }, api: { limit: 100 } } };
    expect(await get(client, z.object({ blocked: all(number), repos: all(limit) }))).toEqual(expected);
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

test("a read at an earlier revision has the types of that revision", () =>
  withClient(async (client) => {
    const { revision } = await client.apply("app/", { a: 1, b: null });
    await client.apply("app/", { a: "1" });
    expect(await client.prefix("app/").object(z.unknown()).get({ revision })).toEqual({ a: 1, b: null });
  }));

test("follow yields each revision that changes only a type or a null, also under a longer prefix", () =>
  withClient(async (client) => {
    const values = [{ a: 1 }, { a: "1" }, { a: "1", b: null }, { a: "1" }];
    await client.apply("app/", { a: 0, db: { a: 0 } });
    const states = client.prefix("app/db/").object(z.unknown()).follow();
    await states.next();
    for (const db of values) {
      await client.apply("app/", { a: 0, db });
      expect((await states.next()).value).toEqual(db);
    }
    for (const db of values) await client.apply("app/", { a: 0, db });
    for (const db of values) expect((await states.next()).value).toEqual(db);
    await states.return();
  }));

test("after each put, follow gives what get gives, although the schema changes its input", () =>
  withClient(async (client) => {
    await client.apply("app/", { list: [{ a: 1 }], size: 1, empty: {} });
    await Promise.all(
      Object.entries({ "db/v": "1", "db/id": "7", "dir/": "x", late: "1" }).map(([name, value]) =>
        client.put(`app/${name}`, value),
      ),
    );
    const db = z.union([z.object({ v: z.literal(1), id: text }), z.object({ v: z.literal(2), id: number })]);
    const inner = z.looseObject({ db })["~standard"];
    const validate = (input) => {
      const result = inner.validate(structuredClone(input));
      input.list[0].a++;
      input.db.id = input.size = "changed";
      return result;
    };
    const config = client.prefix("app/").object({ "~standard": { ...inner, validate } });
    const states = config.follow();
    await states.next();
    for (const [name, value] of Object.entries({
      size: "2",
      "db/v": "2",
      "dir/": "",
      empty: '{"a":1}',
      list: '[{"a":5}]',
      late: "2",
    })) {
      await client.put(`app/${name}`, value);
      expect((await states.next()).value).toEqual(await config.get());
    }
    await states.return();
  }));

for (const seed of [1, 2, 3, 4])
  test(`after random puts and deletes, follow gives what get gives, in the same order, seed ${seed}`, () =>
    withClient(async (client) => {
      const random = seededRandom(seed);
      const pick = (items) => items[random.integer(0, items.length - 1)];
      const leaves = { b: 1, d: "x", "m/n": 2, none: null, c: { hidden: null } };
      await client.apply("app/", {
        ...leaves,
        f: { ...leaves, "f-": {} },
        "f-g": leaves,
        "r/s": leaves,
        g: { b: 1 },
        u: { v: 1 },
      });
      const union = z.union([z.looseObject({ v: z.literal(1), a: text }), z.looseObject({ a: number })]);
      const inner = z.looseObject({ u: union, f: all(number) })["~standard"];
      const config = client.prefix("app/").object({ "~standard": { ...inner, validate: (value) => ({ value }) } });
      const states = config.follow();
      await states.next();
      await client.delete("app/g/b");
      expect((await states.next()).value.g).toBeUndefined();
      for (let step = 0; step < 120; step++) {
        const folder = pick(["", "f/", "f/", "f-g/", "r/s/", "u/", "f/f-/", "new/"]);
        const key = `app/${folder}${pick(["a", "b", "c", "d", "e", "f.", "v", "m/n", "none", "é", "__proto__"])}`;
        const isDelete = random.next() < 0.4 && (await client.get(key)) !== null;
        await (isDelete ? client.delete(key) : client.put(key, String(step + 3)));
        const { value: followed } = await states.next();
        expect([key, JSON.stringify(followed)]).toEqual([key, JSON.stringify(await config.get())]);
      }
      await states.return();
    }));

test("follow outlasts an outage between a change and the read of its types, and ends when the client is closed", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, cluster, world }) => {
    await client.apply("app/", { size: 1 });
    const states = client.prefix("app/").object(z.unknown()).follow();
    await states.next();
    const run = client.run.bind(client);
    /** Stops the node just before the next read of types, and lets that read fail several times. */
    const nextInOutage = async () => {
      const stopped = Promise.withResolvers();
      client.run = (operation, options) => {
        if (operation.kind === "read") {
          client.run = run;
          cluster.kill(1);
          stopped.resolve();
        }
        return run(operation, options);
      };
      const next = states.next().catch((error) => error);
      await stopped.promise;
      await world.sleep(60_000);
      return { next };
    };
    await client.put("app/size", "2");
    const first = await nextInOutage();
    cluster.start(1);
    expect((await first.next).value).toEqual({ size: 2 });
    await client.put("app/size", "3");
    const second = await nextInOutage();
    client.close();
    expect((await second.next).code).toBe("STOPPING");
  }));
