/** Configuration formats: the values that an import reads, and that an export followed by an import changes nothing. */
import { expect, test } from "bun:test";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { exportDirectory, exportText, type ExportItem } from "../../../cli/export/formats.ts";
import { envName } from "../../../cli/import/env_pairs.ts";
import { directorySource } from "../../../cli/import/directory.ts";
import { sourceOf } from "../../../cli/import/source.ts";
import { readTextChunks } from "../../../cli/input/text_chunks.ts";
import { escapeBytes } from "../../../cli/output/escape.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { repeatCommand } from "../../helpers/repeat_command.ts";
import { run } from "../../helpers/run.ts";
import { firstSeed } from "../../helpers/seeds.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { importedFrom } from "../../cli/imported.ts";

test("each format is parsed according to its own syntax", async () => {
  for (const [file, content, ...expected] of [
    [
      "a.properties",
      "! c\nk=Order #5 is late\nu : https\\://K\\u00f6ln\na\\ b one \\\n  two",
      "k=Order #5 is late",
      "u=https://Köln",
      "a b=one two",
    ],
    ["a.toml", 'a = "2024-02-30"\nb = 2024-02-29 # 24:00:00', "a=2024-02-30", "b=2024-02-29"],
    [
      "a.toml",
      "a = 03:04:05.1231\nb = 03:04:05.1232\nc = 03:04:05.000",
      "a=03:04:05.1231",
      "b=03:04:05.1232",
      "c=03:04:05",
    ],
    [
      "a.toml",
      "a = 2000-01-02 03:04:00z\nb = 2000-01-02T03:04:05.5",
      "a=2000-01-02T03:04:00Z",
      "b=2000-01-02T03:04:05.500",
    ],
    ["a.toml", 'k = "K\\u00f6ln"\nn = 9007199254740993\nf = 1.0', "k=Köln", "n=9007199254740993", "f=1.0"],
    ["-", '[db]\nat = 2024-01-02T03:04:05+02:00\nl = [1, "a"]', "db/at=2024-01-02T03:04:05+02:00", 'db/l=[1,"a"]'],
    ["-", "a:\n  v: 1.10\n  007: no\n  n:\n  l: [1.0, x, 007]", "a/v=1.10", "a/007=no", 'a/l=[1.0,"x","007"]'],
    ["a.yml", "a: &a {x: 1, y: 1}\nb:\n  <<: *a\n  y: |\n    t\n---\n", "a/x=1", "a/y=1", "b/x=1", "b/y=t\n"],
    ["-", "apiVersion: v1\nkind: Secret\ndata:\n  k: S8O2bG4=", "k=Köln"],
    [".env.local", "k='one #two'\nq='it'\\''s'\nl=a \\\nb", "k=one #two", "q=it's", "l=a b"],
    [".env", "K=-----BEGIN X-----\nYQ==\n-----END X-----", "K=-----BEGIN X-----\nYQ==\n-----END X-----"],
    [".env", 'COLOR="#fff"\nA= # c\n2FA=x # c\nW=5" # inches', "COLOR=#fff", "A=", "2FA=x", 'W=5"'],
    ["a.properties", "a=1\n#---\nb=2", "a=1", "b=2"],
    [
      "a.toml",
      "a = 2024-01-02 03:04:05.000678Z\nb = [03:04:05.1239]",
      "a=2024-01-02 03:04:05.000678Z",
      'b=["03:04:05.1239"]',
    ],
    [
      "a.toml",
      's = "03:04:05.1234"\nb = 2024-01-02T03:04:05+00:00\nc = [2024-01-02, 03:04:05.123400]\n1 = 03:04:05.1234567891',
      "1=03:04:05.1234567891",
      "s=03:04:05.1234",
      "b=2024-01-02T03:04:05+00:00",
      'c=["2024-01-02","03:04:05.123400"]',
    ],
    ["a.csv", "Config Key,Config Value,Owner Name\na,1,x", "a=1"],
    ["a.csv", "option_id,option_name,option_value\n7,a,1", "a=1"],
    ["a.csv", "[prod]\nkey,value\na,1", "a=1"],
    ["a.csv", "stage=prod\nkey,value\na,1", "a=1"],
    ["a.tsv", "Variable_name\tValue\na\t1", "a=1"],
    ["-", "# nothing yet\n"],
    ["a.csv", '"Note, long",Name,Value\nx,a,1', "a=1"],
    ["-", '[{"key":"a","value":"true"},{"key":"b","value":"8080"},{"key":"c","value":null}]', "a=true", "b=8080"],
  ] as const) {
    for (const end of ["\n", "\r\n"])
      expect((await importedFrom(content.replaceAll("\n", end), null, { file })).slice(1)).toEqual(expected);
  }
  const columns = { keyColumn: "Schlüssel", valueColumn: "Wert" };
  expect(await importedFrom("Wert;key;Schlüssel\n1;x;a", null, columns)).toEqual(["csv", "a=1"]);
  expect(await importedFrom('{"a":{"b":1.10}}', null, { flatten: true })).toEqual(["json", "a/b=1.10"]);
});

test("ambiguous or malformed input is rejected with its cause", async () => {
  for (const [file, content, cause] of [
    ["-", "k=Order #5 is late", "--from properties"],
    ["-", 'k = "K\\u00f6ln"', "--from toml"],
    ["-", '[{"key":"a","value":"ODA4"},{"key":"b","value":"S8O2bG4="}]', "--from consul"],
    ["-", '[{"Key":"a","Value":"S8O2bG4="}]', "--from consul"],
    ["a.properties", "a=1\np=C:\\users", "line 2: \\u must be"],
    ["a.yaml", "a: 1\na: 2", 'line 2: the name "a" appears twice'],
    ["a.yaml", "a: 1\n---\na: 2", "a second YAML document"],
    ["a.yaml", "a: !vault x", "an unknown tag"],
    ["a.yaml", "a: {{ x }}", "must be a scalar"],
    ["a.yaml", "a/b: 1\na: {b: 2}", 'two entries give the key "a/b"'],
    ["a.properties", "```\na=1\n```", "Markdown code fence"],
    ["a.toml", "a = 1\nb = x", "line 2: "],
    ["a.toml", 'a = "2024-02-30" # 2023-02-29\n2024-04-31 = 2024-02-29\nb = 2024-02-30', "line 3: "],
    ["a.toml", "a = [{ b = 2023-02-29T10:00:00+02:00 }]", "line 1: it is not TOML: invalid date"],
    ["a.toml", "a = 2024-01-01 24:00:00", "invalid date"],
    ["a.toml", "a = 24:00:00", "invalid date"],
    ["a.toml", 'a = "23:59:60"\nb = 2016-12-31T23:59:60Z', "line 2: "],
    [".env", 'J={"a": "b #c"}', "# inside quotes"],
    ["a.properties", "port=8080\n#---\non-profile=prod\nport=80", "line 4: a later document"],
    ["a.csv", "Schlüssel;Mein Wert\na;1", "--key-column and --value-column"],
    ["a.csv", "api_key,secret_value\nb,2", "no column"],
    ["a.csv", "key,dev,prod\na,1,2", "it has no value column"],
    ["a.jsonl", '{"key":"a","secret":"b"}', "--from json"],
  ] as const)
    expect(await importedFrom(content, null, { file })).toContain(cause);
});

test(".env matches the runtime's parser on import, and the shell too on export", async () => {
  const text = "A=1 # c\nexport B='x\ny'\nC=\"a\\nb\"\nE = e \nF=\n";
  const expected = Object.entries(parseEnv(text)).map((pair) => pair.join("="));
  expect(await importedFrom(text, "env")).toEqual(["env", ...expected]);
  const name = Buffer.from("A");
  const exportOf = (value: string) => exportText([{ key: name, name, value: Buffer.from(value) }], "env");
  for (const value of ['$HOME `echo` \\n "\n', "it's #1!\n"]) {
    expect((await run("sh", ["-c", `${exportOf(value)}printf %s "$A"`])).stdout).toBe(value);
    expect(parseEnv(exportOf(value))).toEqual({ A: value });
  }
  for (const value of ["it's$5", "k'9\"Zq", "o'\\x", "'`", "a\rb", "dir\\"])
    expect(() => exportOf(value)).toThrow("Cannot export A in this format");
});

test("a directory import follows the symlinks of a Kubernetes volume, but none that lead outside", () =>
  inTempDirectory(async (directory) => {
    const volume = join(directory, "volume");
    mkdirSync(join(volume, "..data"), { recursive: true });
    writeFileSync(join(volume, "..data/a"), "1");
    symlinkSync("..data/a", join(volume, "a"));
    expect((await directorySource(volume)).skippedFiles).toEqual(["..data"]);
    symlinkSync("missing", join(volume, "z"));
    await expect(directorySource(volume)).rejects.toThrow("Cannot import z: the symbolic link is broken");
    symlinkSync("..", join(volume, "out"));
    await expect(directorySource(volume)).rejects.toThrow("leads outside");
  }));

const words = ["a", "B", "key", "value", "__proto__", "null", "no", "sep"];
const oddities = [
  ...Array.from("/// \t\n\n\r\0\"'`\\$#:=,.~-|>&*!{[ö😀\u0085\u00a0\u2028\ufeff"),
  "..",
  "<<",
  "1.0",
  "007",
  "---",
  "\\u00f6",
  "C:\\",
  "\n[a]\n",
  "long ".repeat(30),
];

const seeds = Number(process.env["PROA_FORMAT_SEEDS"] ?? 200);
const repeat = repeatCommand({ FUZZ_SEED: firstSeed, PROA_FORMAT_SEEDS: seeds });

for (const format of ["json", "yaml", "env", "dir"] as const) {
  test(`an export as ${format} round-trips through import, or reports the unsupported key (${repeat})`, () =>
    inTempDirectory(async (directory) => {
      let exported = 0;
      for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
        const items = randomItems(seed).filter((item) => keepsItsKey(format, item));
        const path = join(directory, String(seed));
        try {
          if (format === "dir") exportDirectory(items, path);
          else writeFileSync(path, exportText(items, format));
        } catch (error) {
          const isNamed = items.some(({ key }) => String(error).includes(`export ${escapeBytes(key)} in this format`));
          if (!isNamed) throw error;
          continue;
        }
        exported++;
        const source =
          format === "dir"
            ? await directorySource(path)
            : await sourceOf(readTextChunks(path), null, { file: `keys.${format}` });
        const read = [];
        for await (const pairs of source.pairs()) read.push(...pairs.map(({ command }) => command));
        expect([seed, shown(read)]).toEqual([seed, shown(items)]);
      }
      expect(exported).toBeGreaterThan(seeds / 4);
    }));
}

/** The reference lists these exceptions: the mark of a folder, and a name that `.env` lacks. */
function keepsItsKey(format: string, { name, value }: ExportItem): boolean {
  if (format === "env") return envName.test(Buffer.from(name).toString());
  return format === "dir" || value.length > 0 || name.at(-1) !== 0x2f;
}

function shown(items: readonly Pick<ExportItem, "key" | "value">[]): readonly string[] {
  return items.map(({ key, value }) => `${escapeBytes(key)}\t${escapeBytes(value)}`).sort();
}

function randomItems(seed: number): readonly ExportItem[] {
  const random = seededRandom(seed);
  const text = (length: number, oddShare: number): string =>
    Array.from({ length }, () => {
      const parts = random.next() < oddShare ? oddities : words;
      return parts[random.integer(0, parts.length - 1)];
    }).join("");
  const names = new Set(Array.from({ length: 4 }, () => text(random.integer(1, 3), seed % 2 === 0 ? 0 : 0.5)));
  return [...names].map((name) => {
    const value = random.next() < 0.02 ? Uint8Array.of(0xff, 0) : Buffer.from(text(random.integer(0, 6), 0.8));
    return { key: Buffer.from(name), name: Buffer.from(name), value };
  });
}
