/** `proa kv export` and `proa kv import` against real nodes: binary data, a single revision and truncated input. */
import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { exportText } from "../../cli/export/formats.ts";
import { readYaml } from "../../cli/import/yaml_pairs.ts";
import type { Client } from "../../src/mod.ts";
import { proa } from "./in_process.ts";
import { jsonObject, proaCommand } from "./proa.ts";
import { run, type Finished } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { quoteWord } from "../../src/lib/text/shell_quote.ts";
import { withSingleNode } from "../cluster/single_node.ts";

type Kv = (args: readonly string[], stdin?: string) => Promise<Finished>;

function withNode(
  use: (kv: Kv, client: Client, env: Readonly<Record<string, string>>) => Promise<void>,
): Promise<void> {
  return withSingleNode(async ({ endpoint, client }) => {
    const env = { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" };
    await use((args, stdin = "") => proa(["kv", ...args], { env, stdin }), client, env);
  });
}

async function contents(client: Client): Promise<readonly string[]> {
  const found: string[] = [];
  for await (const { key, value } of client.scan({})) {
    found.push(`${Buffer.from(key).toString("hex")} ${createHash("sha256").update(value).digest("hex")}`);
  }
  return found;
}

test("a key with a lease that the format cannot hold fails the export, unless it is named by its lease", () =>
  withNode(async (kv, client) => {
    const env = () => kv(["export", "--prefix", "web/", "--format", "env"]);
    await client.put("web/a", "1", { ttlMs: 600_000 });
    const { id } = await client.lease.grant({ ttlMs: 600_000, id: 0xabcdef012 });
    await client.put(`web/eu/${id.toString(16)}`, "10.0.0.1:80", { lease: id });
    expect(await env()).toMatchObject({ status: 0, stdout: expect.stringContaining("a=1") });
    await client.put("web/eu/c", "\0", { ttlMs: 600_000 });
    expect(await env()).toMatchObject({ status: 2, stdout: "", stderr: expect.stringContaining("eu/c") });
  }));

test("export and import round-trip arbitrary bytes at a single revision", () =>
  withNode(async (kv, client) => {
    await client.put("a", "text");
    await client.put(Uint8Array.of(0xff, 0), Uint8Array.of(0xfe));
    await client.put("long", new Uint8Array(1024 * 1024).fill(1)); // six characters of JSON a byte
    await client.put("x/1", "");
    const before = await contents(client);
    await client.put("later", "1");
    await client.delete("a");
    const exported = await kv(["export", "--rev", "5"]);
    expect([exported.status, exported.stderr]).toEqual([0, ""]);
    const lines = exported.stdout.trimEnd().split("\n");
    expect([jsonObject(lines[0] ?? ""), jsonObject(lines.at(-1) ?? "")]).toEqual([
      { format: "proa-export", version: 1, revision: 5, prefix: "" },
      { end: true, keys: 4 },
    ]);
    const part = await kv(["export", "--prefix", "x/"]);
    expect(part.stdout.split("\n").length).toBe(4);
    await withNode(async (other, otherClient) => {
      const imported = await other(["import"], exported.stdout);
      expect(imported).toEqual({ status: 0, stdout: "imported 4 keys rev=5\n", stderr: "" });
      expect(await contents(otherClient)).toEqual(before);
      const skipped = await other(["import", "--if-absent", "--json"], part.stdout);
      expect(jsonObject(skipped.stdout)).toEqual({ imported: 0, skipped: 1, revision: 5 });
      expect((await other(["import"], '{"key":"p","value":"q"}\n')).stdout).toBe("imported 1 keys rev=6\n");
      const leased = await other(["import", "--without-leases"], '{"key":"p","value":"q","lease":7}\n');
      const note = "1 keys had a lease, and are written without it\n";
      expect(leased).toEqual({ status: 0, stdout: "imported 1 keys rev=7\n", stderr: note });
    });
  }));

test("a key with a lease is skipped from every source, and is not deleted, unless --without-leases writes it", () =>
  withNode(async (kv, client) => {
    await client.put("app/claim", "host-a", { ttlMs: 600_000 });
    await client.put("app/port", "80");
    const inputs = [
      "key,value,lease\nclaim,host-a,7\nport,80,0\n",
      '{"kvs":[{"key":"Y2xhaW0=","create_revision":2,"value":"MQ==","lease":"7"},{"key":"cG9ydA==","create_revision":3,"value":"MQ=="}]}',
      '[{"Key":"claim","Flags":0,"Value":"MQ==","Session":"adf4"},{"Key":"port","Flags":0,"Value":"MQ=="}]',
    ];
    for (const format of ["jsonl", "json", "yaml", "env"])
      inputs.push((await kv(["export", "--prefix", "app/", "--format", format])).stdout);
    for (const [at, input] of inputs.entries()) {
      for (const words of [["import"], ["import", "--delete"], ["apply", "-"]]) {
        const prefix = `${at}${words.join("")}/`;
        const namesAfter = async (...flags: string[]): Promise<readonly string[]> => {
          expect((await kv([...words, "--prefix", prefix, ...flags], input)).status).toBe(0);
          return (await client.range({ prefix })).items.map(({ keyText }) => keyText.slice(prefix.length));
        };
        expect([input, await namesAfter()]).toEqual([input, ["port"]]);
        expect(await namesAfter("--without-leases")).toEqual(["claim", "port"]);
        expect(await namesAfter()).toEqual(["claim", "port"]);
      }
    }
  }));

test("a prefix without a separator is rejected where it is stripped, and a prefix without keys fails an export", () =>
  withNode(async (kv, client) => {
    for (const key of ["app/port", "app_admin"]) await client.put(key, "1");
    for (const format of ["json", "yaml", "env", "dir"]) {
      const { status, stderr } = await kv(["export", "--prefix", "app", "--format", format]);
      expect([status, stderr]).toEqual([2, expect.stringContaining("use --prefix app/")]);
    }
    expect((await kv(["export", "--prefix", "app", "--format", "json", "--allow-unseparated-prefix"])).status).toBe(0);
    const { stdout } = await kv(["export", "--prefix", "app"]);
    expect((await kv(["import", "--prefix", "new/"], stdout)).status).toBe(2);
    expect(await client.revision()).toBe(3);
    expect(await kv(["export", "--prefix", "ap/"])).toMatchObject({ status: 5, stdout: "" });
    expect((await kv(["export", "--prefix", "ap/", "--ignore-missing"])).stdout).toEndWith('"keys":0}\n');
  }));

test("a truncated export or a malformed line is rejected", () =>
  withNode(async (kv, client) => {
    const header = '{"format":"proa-export","version":1,"revision":2,"prefix":""}\n';
    const key = '{"key":"a","value":"1"}\n';
    for (const [input, message] of [
      [header + key, "Cannot finish the import: the export is truncated: its last line is missing"],
      [
        `${header}${key}{"end":true,"keys":2}\n`,
        "Cannot finish the import: the export declares 2 keys but holds a different number",
      ],
      [`${header}{"end":true,"keys":0}\n${key}`, "Cannot import line 3: it follows the end of the export"],
      ['{"format":"proa-export","version":2}\n', "Cannot import line 1: it is another format"],
      [`${key}nonsense\n`, "Cannot import line 2: it is not a JSON object"],
      ['{"key":"a"}\n', "Cannot import line 1: it has neither value nor value_b64"],
    ] as const) {
      const refused = await kv(["import"], input);
      expect([refused.status, refused.stderr.split("\n")[0]]).toEqual([2, `proa: error: ${message}`]);
    }
    expect((await client.get("a"))?.text).toBe("1");
  }));

test("import honors the fields of kv batch in any format, and a dry run writes nothing", () =>
  withNode(async (kv, client) => {
    await client.put("a", "old");
    const plan = (...flags: string[]) => kv(["import", "--dry-run", ...flags], "key;value\na;1\nb;2\n");
    expect((await plan()).stdout).toBe("would import 2 keys from csv\n~ a\n+ b\n");
    expect((await plan("--json")).stdout).not.toContain("old");
    const tried = await plan("--values");
    expect(tried).toEqual({
      status: 0,
      stdout: "would import 2 keys from csv\n~ a\n    -old\n    +1\n+ b\n    +2\n",
      stderr: "1 added, 1 changed, 0 deleted\n",
    });
    expect(await client.revision()).toBe(2);
    const table = "a title\n\nkey;value;ttl;if_absent\na;new;;true\nsession;here;1h;\n";
    const imported = await kv(["import"], table);
    const note = "the header is line 3: nothing above it is imported\n";
    expect(imported).toEqual({ status: 0, stdout: "imported 1 keys, skipped 1 rev=3\n", stderr: note });
    expect((await client.get("a"))?.text).toBe("old");
    expect((await client.get("session"))?.lease).toBeGreaterThan(0);
    const flagged = await kv(["import"], '[{"key":"c","flags":7,"value":"MQ=="}]');
    expect(flagged.stderr).toBe("1 keys had flags, which proa does not keep\n");
  }));

test("an import treats each kind of stored key and of line alike, with and without --delete", () =>
  withNode(async (kv, client) => {
    const stored = [null, { value: "1" }, { value: "1", ttl: "1h" }];
    const lines = ["1", "2"].flatMap((value) => [{ value }, { value, ttl: "1h" }, { value, if_absent: true }]);
    const repeats = [
      [{ value: "2" }, { value: "3" }],
      [{ value: "2" }, { value: "3", if_absent: true }],
    ];
    const inputs = [[], ...lines.map((line) => [line]), ...repeats];
    const rows = stored.flatMap((old) => inputs.map((input) => ({ key: JSON.stringify([old, input]), old, input })));
    const text = rows
      .flatMap(({ key, input }) => input.map((line) => `${JSON.stringify({ key, ...line })}\n`))
      .join("");
    for (const flags of [[], ["--delete"], ["--delete", "--if-absent"]]) {
      const prefix = `app${flags.join("")}/`;
      await Promise.all(
        rows.map(({ key, old }) => old && client.put(prefix + key, old.value, { ttlMs: old.ttl && 3_600_000 })),
      );
      expect((await kv(["import", "--prefix", prefix, ...flags], text)).status).toBe(0);
      const expected = rows.flatMap(({ key, old, input }) => {
        let state = input.length === 0 && flags.includes("--delete") ? null : old;
        for (const line of input) {
          if (state !== null && (line.if_absent || flags.includes("--if-absent"))) continue;
          if (line.ttl || line.value !== state?.value) state = line; // an equal value keeps its lease
        }
        return state === null ? [] : `${prefix}${key} ${state.value} ${"ttl" in state}`;
      });
      const { items } = await client.range({ prefix });
      expect(items.map((item) => `${item.keyText} ${item.text} ${item.lease !== 0}`)).toEqual(expected.sort());
    }
  }));

test("a partial dump is imported with a warning, but cannot be used with --delete", () =>
  withNode(async (kv, client) => {
    await client.put("app/b", "old");
    const dump = '{"kvs":[{"key":"YQ==","create_revision":2,"value":"MQ=="}],"more":true,"count":500}';
    for (const flags of [[], ["--yes"], ["--dry-run"]]) {
      const refused = await kv(["import", "--prefix", "app/", "--delete", ...flags], dump);
      expect([refused.status, refused.stdout]).toEqual([2, ""]);
      expect(refused.stderr).toContain("line 1: --delete needs the complete input, but the dump holds 1 of 500 keys");
    }
    expect(await client.revision()).toBe(2);
    const imported = await kv(["import", "--prefix", "app/"], dump);
    expect([imported.status, imported.stderr]).toEqual([0, "warning: line 1: the dump holds 1 of 500 keys\n"]);
  }));

const noTerminal = missing(["script"]);

test.skipIf(noTerminal !== null)(`export escapes control characters only on a terminal${leftOut(noTerminal)}`, () =>
  withNode(async (kv, client, env) => {
    const onTerminal = async (args: string): Promise<string> => {
      const command = `${proaCommand.map(quoteWord).join(" ")} kv export ${args}`;
      const { stdout } = await run("script", ["-qc", command, "/dev/null"], { env });
      expect(stdout).not.toMatch(/[^\P{Cc}\r\n]|\u202e/u);
      return stdout;
    };
    const value = "ö\x1b[2J\x7f\x9b\u202e";
    await client.put("a/A", value);
    await client.put("b/\x9b", "1");
    expect(jsonObject((await onTerminal("")).split("\n")[1] ?? "")["value"]).toBe(value);
    expect(await onTerminal("--format json -q")).toContain("ö\\u001b[2J\\u007f\\u009b\\u202e");
    await onTerminal("--format yaml");
    expect(await onTerminal("--format env --prefix a/")).toMatch(/A='ö\\x1b\[2J\\x7f[^]*redirect/);
    await client.put("b/\x9c", "1");
    expect(await onTerminal("--format env --prefix b/")).toContain("also gives _");
    expect((await kv(["export", "--format", "env", "--prefix", "a/"])).stdout).toBe(`A='${value}'\n`);
  }),
);

test("an export replaces only an empty file, or a file of its format", () =>
  inTempDirectory((directory) =>
    withNode(async (kv, client, env) => {
      await client.put("a", "1");
      const [backup, identity, certificate] = ["backup", "identity.txt", "ca.key"].map((name) => join(directory, name));
      await proa(["backup", "save", backup], { env });
      writeFileSync(identity, "# public key: age1\nAGE-SECRET-KEY-1\n");
      writeFileSync(certificate, "-----BEGIN PRIVATE KEY-----\nAA==\n");
      const others = Object.entries({
        "a.ini": "[default]\nkey=1\n",
        "a.toml": "key = 1\n",
        log: '{"a":1}\n{"a":2}\n',
      });
      for (const [name, text] of others) writeFileSync(join(directory, name), text);
      for (const format of ["jsonl", "json", "yaml", "env"]) {
        const statusOf = async (path: string) => (await kv(["export", path, "--format", format])).status;
        for (const path of [backup, identity, certificate, ...others.map(([name]) => join(directory, name))]) {
          const before = readFileSync(path);
          expect([format, path, await statusOf(path), readFileSync(path)]).toEqual([format, path, 6, before]);
        }
        const [unnamed, named] = [join(directory, format), join(directory, `app.${format}`)];
        writeFileSync(unnamed, "");
        writeFileSync(named, "a broken edit");
        for (const path of [unnamed, unnamed, named]) expect([path, await statusOf(path)]).toEqual([path, 0]);
      }
    }),
  ));

test("an import restores the YAML of plain names and single lines", async () => {
  const words = fc.constantFrom(..."a 0 7 1.10 0x1F 0o7 1e3 1_0 null true No y 2027-01-09 _ __proto__ kind".split(" "));
  const marks = fc.constantFrom(
    ...Array.from({ length: 95 }, (_, at) => String.fromCharCode(32 + at)),
    ": ",
    " #",
    " ",
  );
  const name = fc.array(words, { minLength: 1, maxLength: 3 }).map((parts) => parts.join("/"));
  const value = fc.array(fc.oneof(words, marks), { maxLength: 5 }).map((parts) => parts.join(""));
  const property = fc.property(fc.array(fc.tuple(name, value), { maxLength: 4 }), (drawn) => {
    const names = drawn.map(([each]) => each);
    const pairs = [...new Map(drawn)].filter(([each]) => !names.some((other) => other.startsWith(`${each}/`)));
    const items = pairs.map(([each, text]) => ({
      key: Buffer.from(each),
      name: Buffer.from(each),
      value: Buffer.from(text),
    }));
    const read = readYaml(exportText(items, "yaml")).pairs;
    const texts = read.map(({ command }) => [command.key, command.value].map((bytes) => Buffer.from(bytes).toString()));
    expect(texts.sort()).toEqual(pairs.sort());
  });
  await fc.assert(property, { numRuns: 200, seed: 1 });
});
