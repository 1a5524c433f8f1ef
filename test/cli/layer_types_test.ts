/** The keys and types of an apply give the document of its merged files. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { readInputs } from "../../cli/commands/kv/apply_input.ts";
import { ValueSpool } from "../../cli/commands/kv/value_spool.ts";
import { readYaml } from "../../cli/import/yaml_pairs.ts";
import { documentOf, type Mapping } from "../../src/lib/documents/document.ts";
import { isRecord } from "../../src/lib/text/json.ts";
import { type Random, seededRandom } from "../../src/lib/random.ts";
import { typedValue } from "../../src/lib/documents/value_types.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { keyText } from "../../src/wire/mod.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

/** Each layer is its file extension and its text. A value without a type appears as `{ text }`. */
async function documentFrom(...inputs: readonly (readonly [string, string])[]): Promise<unknown> {
  let document: unknown;
  await inTempDirectory(async (directory) => {
    using spool = new ValueSpool(bunRuntime);
    const files = inputs.map(([extension], at) => join(directory, `${at}.${extension}`));
    for (const [at, file] of files.entries()) writeFileSync(file, inputs[at][1]);
    const { layers, merged } = await readInputs({ files, prefix: "app/" }, { output: { note() {} } }, spool);
    const puts = layers.flatMap((layer) => merged.pairsOf(layer).map(({ command }) => ({ ...command, lease: 0 })));
    const types = new Map(
      [...puts, ...merged.nulls()].flatMap(({ key, type }) => (type ? [[keyText(key), type]] : [])),
    );
    document = objectOf(documentOf({ prefix: Buffer.from("app/"), items: puts, types }));
  });
  return document;
}

function objectOf(mapping: Mapping): unknown {
  return Object.fromEntries(
    [...mapping].map(([name, member]) => {
      if (member instanceof Map) return [name, objectOf(member)];
      if (member.type === "null") return [name, null];
      if (member.type === "bytes") return [name, [...member.bytes]];
      return [name, typedValue(member, member.text) ?? { text: member.text }];
    }),
  );
}

test("a value has the type that its format gives it", async () => {
  const yaml = `{n: 4, q: "4", b: True, s: "true", no: no, hex: 0x1F, zip: 01234, tag: !!str 1, int: !!int "2", e: "", "": {},
    bin: !!binary /wA=, l: ["0x1F", {"0o7": 0o7}, 007, 0x1F, .inf, FALSE, null]}`;
  expect(await documentFrom(["yaml", yaml])).toEqual({
    ...{ n: 4, q: "4", b: true, s: "true", no: "no", hex: 31, tag: "1", int: 2, e: "", "": {} },
    zip: { text: "01234" },
    bin: [255, 0],
    l: ["0x1F", { "0o7": 7 }, "007", 31, Infinity, false, null],
  });
  const old = "%YAML 1.1\n---\na: yes\nb: [Off, 1_000, 2024-01-02, 0b11]\nc: 1:30";
  expect(await documentFrom(["yaml", old])).toEqual({
    a: true,
    b: [false, 1000, "2024-01-02", 3],
    c: { text: "1:30" },
  });
  expect(await documentFrom(["toml", 'a = 0x1F\nb = "1"\nc = [07:00:00, -inf]\nd = 2024-01-02\n["e/f"]'])).toEqual({
    a: 31,
    b: "1",
    c: ["07:00:00", -Infinity],
    d: { text: "2024-01-02" },
    "e/f": {},
  });
  expect(await documentFrom(["jsonc", '{"a": 1.10, /* c */ "b/c": null, "d": "1",}'])).toEqual({
    a: 1.1,
    "b/c": null,
    d: "1",
  });
});

test("an override keeps the earlier structure, and has no type if its format is flat", async () => {
  const base = ["yaml", "db: {port: 1, pool: {size: 2}}\nr: {/api: 3}"] as const;
  expect(await documentFrom(base, ["properties", "db/port=4\nr//api=5\nx/y=6"])).toEqual({
    db: { port: { text: "4" }, pool: { size: 2 } },
    r: { "/api": { text: "5" } },
    x: { y: { text: "6" } },
  });
  expect(await documentFrom(base, ["yaml", "db/port: 4\ndb/pool: null\nr//api: 5\nx/y: 6"])).toEqual({
    db: { port: 4, pool: null },
    r: { "/api": 5 },
    "x/y": 6,
  });
});

test("a section of INI that extends the name of a value is a member beside that value", async () => {
  const ini = [
    "ini",
    "[options]\npackages = find:\n[options.packages.find]\nexclude = t*\n[options.x]\ny = 1",
  ] as const;
  const options = {
    packages: { text: "find:" },
    "packages/find": { exclude: { text: "t*" } },
    x: { y: { text: "1" } },
  };
  expect(await documentFrom(ini)).toEqual({ options });
  expect(await documentFrom(ini, ["ini", "[options.packages.find]\nexclude = u*"])).toEqual({
    options: { ...options, "packages/find": { exclude: { text: "u*" } } },
  });
});

function merge(earlier: unknown, later: unknown): unknown {
  if (!isRecord(earlier) || !isRecord(later)) return later;
  const members = Object.entries(later).map(([name, value]) => [name, merge(earlier[name], value)]);
  return { ...earlier, ...Object.fromEntries(members) };
}

function mappingOf(random: Random, depth = 0): object {
  const pick = <T>(choices: readonly T[]): T => choices[random.integer(0, choices.length - 1)];
  const members = Array.from({ length: random.integer(1, 3) }, () => [
    pick(["a", "ö", "", "a/x", "y/z/w"]),
    depth < 2 && random.next() < 0.5
      ? mappingOf(random, depth + 1)
      : pick([null, null, {}, [], "", "1", 1, true, [1, "1"]]),
  ]);
  return Object.fromEntries(members);
}

test("generated layers give their merged document", async () => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = seededRandom(seed);
    const mappings = Array.from({ length: random.integer(2, 4) }, () => mappingOf(random));
    const inputs = mappings.map((mapping) => [random.next() < 0.5 ? "json" : "yaml", JSON.stringify(mapping)] as const);
    expect([seed, await documentFrom(...inputs)]).toEqual([seed, mappings.reduce(merge)]);
  }
});

test("a number with a leading zero in a list keeps its text, and is listed as a number", () => {
  const [{ command }] = readYaml('v: [{mode: 0644}, "0644", 0x1F, !!timestamp 2024-01-02]').pairs;
  expect(Buffer.from(command.value).toString()).toBe('[{"mode":"0644"},"0644","0x1F","2024-01-02"]');
  expect(command.type?.numbers).toEqual([0, 2]);
});

test("an apply asks for the format of an input without a name if its types depend on the format", async () => {
  for (const text of ["[db]\ntls=true", "workers = 4", 'name = "x"\nzones = ["a"]', "db.tls: true"])
    await expect(documentFrom(["conf", text])).rejects.toMatchObject({ hint: expect.stringContaining("add --from") });
  for (const [text, document] of [
    ["workers=4", { workers: { text: "4" } }],
    ['[db]\nhost = "x"', { db: { host: { text: "x" } } }],
    ["[db]\nhost=x\ntls=true", { db: { host: { text: "x" }, tls: { text: "true" } } }],
    ["a = { b = 1 }", { a: { b: 1 } }],
    ["a: 1", { a: 1 }],
    ["a.b: 1\nc:\n  d: 2", { "a.b": 1, c: { d: 2 } }],
  ] as const)
    expect(await documentFrom(["conf", text])).toEqual(document);
});

test("a name that flattens a name of another layer, or an item of its list, is rejected", async () => {
  const base = ["yaml", "Logging: {Level: a}\ndb: {host: a}\npool: {max-size: 1}\nhosts: [a]\nzones: a,b"] as const;
  const items = ["hosts", "zones"].flatMap((name) => [
    `${name.toUpperCase()}__0`,
    `${name}/0`,
    `${name}[0]`,
    `${name}/1/a`,
  ]);
  const names = ["LOGGING__LEVEL", "DB_HOST", "DB__HOST", "db.host", "pool.maxSize", "POOL_MAX_SIZE"];
  for (const name of [...names, ...items, "HOSTS_0"])
    await expect(documentFrom(base, ["properties", `${name}=x`]), name).rejects.toThrow(
      `app/${name} of input 2 would not override`,
    );
  await expect(documentFrom(base, ["yaml", "hosts/0: x"])).rejects.toThrow("would not override app/hosts");
  await expect(documentFrom(["env", "DB_HOST=a"], base)).rejects.toThrow("would not override app/DB_HOST");
});

test("names that only resemble each other are merged", async () => {
  for (const [earlier, later] of [
    [{ http_proxy: "a", HTTP_PROXY: "a" }, { HTTP_PROXY: "b" }],
    [{ grafana: { a: 1 }, "grafana.ini": { b: 1 } }, { "grafana.ini": { c: 1 } }],
    [
      { log: "a", db: { a: 1 }, host: "a" },
      { "log.level": "b", db_name: "b", host_2: "b" },
    ],
    [
      { "10.0.1.11": 1, _id: 1, "/v": { a: 1 }, h: 1 },
      { "10.0.11.1": 1, id: 1, "/v/2": 1, "h:8080": 1 },
    ],
    [{ db: { host: "a" } }, { db: null, DB_HOST: "b" }],
    [{ hosts: { "example.com": { port: 1 } } }, { hosts: { "example.com.au": { port: 2 } } }],
    [
      { images: { python3: "a" }, "10.0.0.1": ["a"] },
      { images: { "python3.12": "b" }, "10.0.0.1:80": ["b"] },
    ],
    [
      { grafana: { a: 1 }, hosts: ["a"], URL: "a", web: "a" },
      { "grafana.ini": { b: 1 }, "hosts.deny": ["b"], URL_2: "b", "web:80": "b" },
    ],
    [
      { redirects: { "my-shop.com": 1 }, "us-east-1": { a: 1 }, HTTP_PROXY: 1, user: { name: 1 }, a: { bc: 1 } },
      { redirects: { "myshop.com": 2 }, "us-east1": { a: 2 }, http_proxy: 2, username: 2, ab: { c: 2 } },
    ],
    [{ tcp: [] }, { tcp: { 0: "a" } }],
  ])
    expect(await documentFrom(["json", JSON.stringify(earlier)], ["json", JSON.stringify(later)])).toEqual(
      merge(earlier, later),
    );
});
