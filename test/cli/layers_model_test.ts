/** The merge of generated layers in mixed formats equals a recursive merge of the objects that they were written from. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { readInputs } from "../../cli/commands/kv/apply_input.ts";
import { ValueSpool } from "../../cli/commands/kv/value_spool.ts";
import { MergedLayers } from "../../cli/import/layers.ts";
import { type Random, seededRandom } from "../../src/lib/random.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const isMapping = (value): boolean => typeof value === "object" && value !== null && !Array.isArray(value);

/** The model. A null stays in the result, where it gives no key. */
function merge(earlier, later) {
  if (!isMapping(earlier) || !isMapping(later)) return later;
  const members = Object.entries(later).map(([name, value]) => [name, merge(earlier[name], value)]);
  return { ...earlier, ...Object.fromEntries(members) };
}

function keysOf(mapping, prefix = ""): [string, string][] {
  return Object.entries(mapping).flatMap(([name, value]): [string, string][] => {
    if (isMapping(value) && Object.keys(value).length > 0) return keysOf(value, `${prefix}${name}/`);
    return value === null ? [] : [[prefix + name, typeof value === "string" ? value : JSON.stringify(value)]];
  });
}

const lines = (mapping, line: (key: string, value: string) => string): string =>
  keysOf(mapping)
    .map(([key, value]) => `${line(key, value)}\n`)
    .join("");

const yaml = (mapping, indent = ""): string =>
  Object.entries(mapping)
    .map(([name, value]) => {
      if (isMapping(value) && Object.keys(value).length > 0) return `${indent}${name}:\n${yaml(value, `${indent}  `)}`;
      return `${indent}${name}: ${value === null ? "" : JSON.stringify(value)}\n`;
    })
    .join("");

const toml = (mapping, separator = "\n"): string =>
  Object.entries(mapping)
    .map(([name, value]) => `"${name}" = ${isMapping(value) ? `{${toml(value, ", ")}}` : JSON.stringify(value)}`)
    .join(separator);

/** The special values that each format can hold, and its text. A directory has no text. */
const formats = {
  yaml: { special: [null, {}], text: yaml },
  json: { special: [null, {}], text: (mapping) => JSON.stringify(mapping, null, 2) },
  toml: { special: [{}], text: toml },
  env: { special: [], text: (mapping) => lines(mapping, (key, value) => `${key}='${value}'`) },
  properties: { special: [], text: (mapping) => lines(mapping, (key, value) => `${key}=${value}`) },
  csv: {
    special: [],
    text: (mapping) => `key;value\n${lines(mapping, (key, value) => `${key};"${value.replaceAll('"', '""')}"`)}`,
  },
  jsonl: { special: [], text: (mapping) => lines(mapping, (key, value) => JSON.stringify({ key, value })) },
  directory: { special: [], text: null },
};

const pick = <T>(random: Random, choices: readonly T[]): T => choices[random.integer(0, choices.length - 1)];

/** Each value contains `mark`, which identifies its layer. */
function mappingOf(random: Random, mark: string, special: readonly unknown[], depth = 0) {
  const members = Array.from({ length: random.integer(1, 3) }, () => [
    pick(random, ["db", "db2", "db-a", "köln"]),
    depth < 2 && random.next() < 0.5
      ? mappingOf(random, mark, special, depth + 1)
      : pick(random, [mark, [mark], [mark, mark], ...special]),
  ]);
  return Object.fromEntries(members);
}

function save(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

test("the merge of layers in mixed formats equals the model, and names the source of each key", () =>
  inTempDirectory(async (directory) => {
    using spool = new ValueSpool(bunRuntime);
    for (let seed = 1; seed <= 300; seed++) {
      const random = seededRandom(seed);
      const written = Array.from({ length: random.integer(2, 5) }, (_, at) => {
        const format = pick(random, ["yaml", "json", ...Object.keys(formats)]);
        const { special, text } = formats[format];
        const mark = `layer-${at}`;
        // The names of a .env file cannot be nested.
        const mapping = format === "env" ? { [pick(random, ["db", "db2"])]: mark } : mappingOf(random, mark, special);
        const file = join(directory, `${seed}-${at}.${format}`);
        if (text !== null) save(file, text(mapping));
        else for (const [key, value] of keysOf(mapping)) save(join(file, key), value);
        return { file, mapping };
      });
      const request = { files: written.map(({ file }) => file), prefix: "app/" };
      const { layers, merged } = await readInputs(request, { output: { note: () => undefined } }, spool);
      const found = layers.flatMap((layer, at) =>
        merged.pairsOf(layer).map(({ command }) => {
          const value = Buffer.from(command.value).toString();
          if (value !== "{}") expect(value, `seed ${seed}`).toContain(`layer-${at}`);
          return [Buffer.from(command.key).toString(), value];
        }),
      );
      const mappings = written.map(({ mapping }) => mapping);
      const expected = keysOf(mappings.reduce(merge), "app/");
      expect(found.sort(), `seed ${seed}`).toEqual(expected.sort());
      for (const [at, mapping] of mappings.entries()) {
        const lost = keysOf(mapping, "app/").filter(
          ([key, value]) => value !== "{}" && !found.some(([kept]) => kept === key),
        );
        for (const [key] of lost)
          expect(layers.indexOf(merged.removerOf(Buffer.from(key))), `seed ${seed}`).toBeGreaterThan(at);
      }
    }
  }));

test("a slash in a nested name is no nesting, and a later layer still overrides that key", () =>
  inTempDirectory(async (directory) => {
    using spool = new ValueSpool(bunRuntime);
    const keysAfter = async (...texts: readonly string[]): Promise<string> => {
      const files = texts.map((text, at) => join(directory, `${at}.${text.startsWith("{") ? "json" : "yaml"}`));
      for (const [at, file] of files.entries()) save(file, texts[at]);
      const { layers, merged } = await readInputs({ files, prefix: "" }, { output: { note: () => undefined } }, spool);
      const pairs = layers.flatMap((layer) => merged.pairsOf(layer));
      return pairs.map(({ command: { key, value } }) => `${Buffer.from(key)}=${Buffer.from(value)}`).join(" ");
    };
    expect(await keysAfter("r: {ä: 1}", "r: {ä/v2: 2}")).toBe("r/ä=1 r/ä/v2=2");
    expect(await keysAfter('{"r":{"a/v2":{"on":1}}}', "r: {a: 2}")).toBe("r/a/v2/on=1 r/a=2");
    expect(await keysAfter("r: {a: 1, a/v2: 1}", "r: {a: null}")).toBe("r/a/v2=1");
    expect(await keysAfter("r: {a: 1, a/v2: 1}", '{"r":{"a/v2":null}}')).toBe("r/a=1");
    expect(await keysAfter("r: {a/v2: 1}", "r/a/v2: 2", "x: 3")).toBe("r/a/v2=2 x=3");
    expect(await keysAfter("r/a/v2: 1", "r: {a/v2: null}", "x: 3")).toBe("x=3");
    expect(await keysAfter("r: {a/v2: 1}", "r: null", "r/b: 3")).toBe("r/b=3");
  }));

test("a null in the data of a ConfigMap or a Secret removes its key", () =>
  inTempDirectory(async (directory) => {
    using spool = new ValueSpool(bunRuntime);
    save(join(directory, "base.yaml"), "fruit: apple\nflower: tulip\n");
    for (const [kind, field] of [
      ["ConfigMap", "data"],
      ["ConfigMap", "binaryData"],
      ["Secret", "stringData"],
    ])
      for (const format of ["yaml", "json"]) {
        const files = ["base.yaml", `patch.${format}`].map((name) => join(directory, name));
        save(files[1], formats[format].text({ apiVersion: "v1", kind, [field]: { fruit: null } }));
        const { layers, merged } = await readInputs({ files, prefix: "" }, { output: { note() {} } }, spool);
        const keys = layers.flatMap((layer) => merged.pairsOf(layer).map(({ command }) => Buffer.from(command.key)));
        expect([kind, field, format, keys.join()]).toEqual([kind, field, format, "flower"]);
      }
  }));

test("a key that is both a value and a parent, as in a dump, is overridden only by its own name", () => {
  const keysAfter = (...inputs: readonly (readonly string[])[]): string => {
    const layers = inputs.map((keys) => ({
      nulls: [],
      pairs: keys.map((key) => ({ command: { key: Buffer.from(key) } })),
    }));
    const merged = new MergedLayers(layers, new Uint8Array());
    return layers.flatMap((layer) => merged.pairsOf(layer).map(({ command }) => command.key)).join(" ");
  };
  expect(keysAfter(["a", "a/b"], ["a/b"])).toBe("a a/b");
  expect(keysAfter(["a/b", "a"], ["a"])).toBe("a/b a");
  expect(keysAfter(["a/old"], ["a/b", "a"])).toBe("a/b a");
  expect(keysAfter(["a"], ["a/b", "a"])).toBe("a/b a");
  expect(keysAfter(["a/b", "a/old"], ["a/b", "a"])).toBe("a/b a");
  expect(keysAfter(["a/b/c"], ["a/b/c", "a/b", "a"])).toBe("a/b/c a/b a");
});
