/** The typed document of a prefix from `proa kv export`, and in the one file of `proa kv watch --write`. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { once } from "node:events";
import * as fs from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { yamlText } from "../../cli/export/yaml_text.ts";
import { documentOf } from "../../src/lib/documents/document.ts";
import { jsonText } from "../../src/lib/documents/document_json.ts";
import { keyTypeOf, numberOf, type ValueType } from "../../src/lib/documents/value_types.ts";
import type { Client } from "../../src/mod.ts";
import { keyText } from "../../src/wire/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { spawn } from "../helpers/child_process.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { commandsWith } from "./in_process.ts";
import { proaCommand } from "./proa.ts";

interface Scene {
  readonly client: Client;
  readonly proa: ReturnType<typeof commandsWith>;
  readonly at: (name: string) => string;
  /** Null if the file does not exist. */
  readonly content: (name: string) => string | null;
  readonly start: (...args: string[]) => AsyncDisposable & { readonly output: string };
}

function withScene(body: (scene: Scene) => Promise<void>): Promise<void> {
  return withSingleNode(({ client, endpoint }) =>
    inTempDirectory((cwd) => {
      const at = (name: string): string => join(cwd, name);
      const start = (...args: string[]) => {
        const [program, ...before] = proaCommand;
        const child = spawn(program, [...before, "-e", endpoint, "kv", "watch", "--prefix", "app/", ...args], { cwd });
        const closed = once(child, "close");
        const watch = { output: "", [Symbol.asyncDispose]: async () => void (child.kill(), await closed) };
        for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (watch.output += text));
        return watch;
      };
      const content = (name: string) => (fs.existsSync(at(name)) ? fs.readFileSync(at(name), "utf8") : null);
      return body({ client, at, content, start, proa: commandsWith({ cwd, env: { PROA_ENDPOINTS: endpoint } }) });
    }),
  );
}

const applied = `---
big: 12345678901234567890
db:
  port: 5432
  tls: False
  user: null
hosts: ["a", 0x1F, {"b": null}]
mask: 0x1F
motd: |
  one

  two
pin: "010"
rate: !!float 1e3
routes:
  /api: "no"
  /api/v2: http://b:80/
tags: {}
version: 1.10
`;

test("an export has the applied types, and applying it again changes nothing", () =>
  withScene(async ({ client, proa, at, content }) => {
    fs.writeFileSync(at("in.yaml"), applied);
    await proa("proa kv apply in.yaml --prefix app/");
    const revision = await client.revision();
    await proa("proa kv export --prefix app/ out.yaml");
    expect(content("out.yaml")).toBe(applied);
    await proa("proa kv export --prefix app/ out.json");
    expect(JSON.parse(content("out.json") ?? "")).toEqual(parse(applied));
    expect(content("out.json")).toMatch(/"big": 12345678901234567890,[^]*"mask": 31,[^]*"version": 1\.10\n/);
    await proa("proa kv apply out.yaml --prefix app/");
    expect(await client.revision()).toBe(revision);

    const json = async (flags: string) => JSON.parse(await proa(`proa kv export --format json -q ${flags}`));
    await proa("proa kv apply out.json --prefix copy/");
    await client.put("text", "4");
    expect(await json("")).toEqual({ app: parse(applied), copy: parse(applied), text: "4" });
    await client.apply("app/db/", { port: "5432" }, { failOnHotfix: false });
    expect(await json("--prefix app/db/")).toEqual({ port: "5432" });
    expect(await json(`--prefix app/db/ --rev ${revision}`)).toEqual({ port: 5432, tls: false, user: null });
  }));

test("an export names the key that JSON cannot hold", () =>
  withScene(async ({ proa }) => {
    await proa("proa kv apply - --from yaml --prefix app/", "limits: [1, .inf]\n");
    expect(await proa("proa kv export --prefix app/ --format json")).toMatch(/app\/limits .*no infinity[^]*exit 2$/);
    expect(await proa("proa kv export --prefix app/ --format yaml")).toBe("---\nlimits: [1, .inf]\n");
  }));

test("an export as .env keeps all names, or names all keys as proa run does", () =>
  withScene(async ({ client, proa }) => {
    const env = () => proa("proa kv export --prefix app/ --format env -q");
    for (const [name, value] of Object.entries({ "db/": "", "http.port": "80", proxy: "a", PROXY: "b" }))
      await client.put(`app/${name}`, value);
    const flat = "PROXY=b\nhttp.port=80\nproxy=a\n";
    expect(await env()).toBe(flat);
    await proa("proa put app/workers/one up --ttl 1h");
    expect(await env()).toStartWith(flat);
    for (const name of ["workers/one", "PROXY"]) await client.delete(`app/${name}`);
    await client.put("app/db/host", "a");
    expect(await env()).toBe("DB_HOST=a\nHTTP_PORT=80\nPROXY=a\n");
    for (const [name, problem] of [
      ["DB_HOST", "app/DB_HOST also gives DB_HOST"],
      ["ld/preload", "LD_PRELOAD is reserved"],
      ["proa/endpoints", "PROA_ENDPOINTS is reserved"],
    ]) {
      await client.put(`app/${name}`, "b");
      expect(await env()).toMatch(new RegExp(`${problem}[^]*exit 2$`));
      await client.delete(`app/${name}`);
    }
  }));

const python = "/usr/bin/python3";
const noPyYaml = missing([python, "/usr/lib/python3/dist-packages/yaml"]);

test.skipIf(noPyYaml !== null)(`JSON, YAML 1.2 and PyYAML read the same document${leftOut(noPyYaml)}`, async () => {
  const words = "no On y ~ null 010 1:30 1_0 1e3 e3 .5 .inf 0x1F 0o7 2027-01-09 << = a é --- ... __proto__".split(" ");
  const marks = [..."\n\n\n  \t\r\0\x7f\x85\u2028\ufeff😀/\\\"'#:-?,[]{}&*!|>%@`", "long ".repeat(250)];
  const text = fc.array(fc.constantFrom(...words, ...marks), { maxLength: 4 }).map((parts) => parts.join(""));
  const spellings = "0 +1 1. .5 -.5 +.5 1.10 1e3 1E-3 1.e3 .5e1 1_000 1_0.5 0x1F -0x1f 0xA_B 0o17 0b11 +1.5".split(" ");
  type Drawn = { type: ValueType; text: string; value: unknown; numbers?: number[] };
  const leaf = fc.oneof(
    text.map((value): Drawn => ({ type: "string", text: value, value })),
    fc.constantFrom(...spellings).map((text): Drawn => ({ type: "number", text, value: numberOf(text) })),
    fc.constantFrom("true", "TRUE", "tRue", "true\n").map((text): Drawn => ({ type: "boolean", text, value: true })),
    fc.tuple(text, fc.constantFrom(...spellings)).map(([each, number]): Drawn => {
      const text = JSON.stringify([number, each, { [each.slice(0, 9).toWellFormed()]: 1e21 }, null], null, 1);
      return { type: "list", text, value: JSON.parse(text).with(0, numberOf(number)), numbers: [0] };
    }),
  );
  const samples = await fc.sample(fc.tuple(text, leaf), { numRuns: 600, seed: 1 });
  const rows = samples.map(([name, drawn], at) => ({ ...drawn, names: [`k${at}`, name] }));
  const keyOf = ({ names }: (typeof rows)[number]) => Buffer.from(names.join("/"));
  const document = documentOf({
    prefix: new Uint8Array(),
    items: rows.map((row) => ({ key: keyOf(row), value: Buffer.from(row.text), lease: 0 })),
    types: new Map(rows.map((row) => [keyText(keyOf(row)), keyTypeOf(row.type, row.names, row.numbers)])),
  });
  const expected = Object.fromEntries(rows.map(({ names, value }) => [names[0], { [names[1]]: value }]));
  const yaml = yamlText(document);
  expect(JSON.parse(jsonText(document))).toEqual(expected);
  for (const version of ["1.1", "1.2"] as const) expect(parse(yaml, { version })).toEqual(expected);
  const program = "import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin.buffer), sys.stdout)";
  expect(JSON.parse((await run(python, ["-c", program], { stdin: yaml })).stdout)).toEqual(expected);
});

test("only its owner can read a new document, also in a directory that all users can read", () =>
  withScene(async ({ client, proa, at }) => {
    await client.apply("app/", { password: "secret" });
    fs.chmodSync(at("."), 0o755);
    await proa("proa kv watch --prefix app/ --write app.json --count 1");
    expect(fs.statSync(at("app.json")).mode & 0o777).toBe(0o600);
  }));

test("a watch replaces its file only when the document changes, and keeps the last good one", () =>
  withScene(async ({ client, at, content, start }) => {
    await client.apply("app/", { port: 80 });
    await using watch = start("--write", "app.yaml", "--exec", "cat app.yaml >>log");
    const logged = (...lines: string[]) =>
      until(() => content("log") === lines.map((line) => `---\n${line}\n`).join(""));
    await logged("port: 80");
    fs.chmodSync(at("app.yaml"), 0o640);
    const { ino } = fs.statSync(at("app.yaml"));
    await client.txn({ then: ["app/x", "app/x/y"].map((put) => ({ put, value: "1" })) });
    await until(() => watch.output.includes("app.yaml is not updated: it cannot hold the key app/x"));
    await client.deleteRange({ start: "app/x", end: "app/y" });
    await until(() => watch.output.includes("app.yaml is current again"));
    await client.deleteRange({ prefix: "app/" });
    await until(() => watch.output.includes("app.yaml is not updated: there are no keys"));
    expect(fs.statSync(at("app.yaml")).ino).toBe(ino);
    await client.apply("app/", { port: "80" }, { failOnHotfix: false });
    await logged("port: 80", 'port: "80"');
    expect(fs.statSync(at("app.yaml")).mode & 0o777).toBe(0o640);
    await until(() => fs.readdirSync(at(".")).sort().join() === "app.yaml,log");
  }));

test("a single batch fails without a document, and an existing directory stays a directory", () =>
  withScene(async ({ client, proa, at, content }) => {
    const write = (path: string, flags = "") => proa(`proa kv watch --prefix app/ --write ${path} --count 1 ${flags}`);
    fs.writeFileSync(at("app.json"), "good");
    expect(await write("app.json")).toMatch(/no keys[^]*--allow-empty[^]*exit 5$/);
    await client.put("app/a", Uint8Array.of(255));
    expect(await write("app.json")).toMatch(/app\/a: its value is not UTF-8[^]*exit 6$/);
    expect(content("app.json")).toBe("good");
    await client.delete("app/a");
    await write("app.json", "--allow-empty");
    expect(content("app.json")).toBe("{}\n");
    await client.apply("app/", { a: 1 });
    expect(await write("new/app.JSON")).toBe("rev=4 written=1 removed=0\n");
    expect(await write("new/app.JSON")).toBe("rev=4 written=0 removed=0\n");
    expect(content("new/app.JSON")).toBe('{\n  "a": 1\n}\n');
    fs.mkdirSync(at("old.json"));
    for (const path of ["old.json", "other.json/"]) {
      await write(path);
      expect(content(join(path, "a"))).toBe("1");
    }
  }));
