/** `documentOf`: keys and their recorded types become the document that was applied. */
import { expect, test } from "bun:test";
import { documentOf, documentSteps, type Leaf, leafValue, type Mapping } from "../../src/lib/documents/document.ts";
import { type KeyType, keyTypeOf } from "../../src/lib/documents/value_types.ts";
import { keyText } from "../../src/wire/mod.ts";

/** The text of a key, or null if only its record exists; then its record and its lease. */
type Stored = Record<string, readonly [string | Uint8Array | null, KeyType?, number?]>;

function read(stored: Stored, prefix = "app/"): unknown {
  const entries = Object.entries(stored).map(([name, rest]) => [Buffer.from(prefix + name), ...rest] as const);
  const items = entries.flatMap(([key, text, , lease = 0]) =>
    text === null ? [] : { key, value: Buffer.from(text), lease },
  );
  const types = new Map(entries.flatMap(([key, , type]) => (type ? [[keyText(key), type] as const] : [])));
  return plain(documentOf({ prefix: Buffer.from(prefix), items: items.toReversed(), types }));
}

function plain(node: Mapping | Leaf): unknown {
  if (!(node instanceof Map)) return leafValue(node, (spelling) => `#${spelling}`);
  return Object.fromEntries(Array.from(node, ([name, member]) => [name, plain(member)]));
}

const [number, mapping, nothing] = [keyTypeOf("number"), keyTypeOf("mapping"), keyTypeOf("null")];

test("values have their recorded types, and numbers keep their spelling", () => {
  const list = String.raw`[1.10,"0x1F",{"7":"0x1F","a\":":"1_0"},"n1\\",12345678901234567891,-1E+3,null,true]`;
  const stored: Stored = {
    größe: ["1.10\n", number],
    on: ["True", keyTypeOf("boolean")],
    pin: ["4", keyTypeOf("string")],
    ascii: ["A", keyTypeOf("bytes")],
    list: [list, keyTypeOf("list", [], [0, 2, 3])],
  };
  expect(read(stored)).toEqual({
    größe: "#1.10",
    on: true,
    pin: "4",
    ascii: Uint8Array.of(65),
    list: ["#1.10", "#0x1F", { 7: "0x1F", 'a":': "#1_0" }, "n1\\", "#12345678901234567891", "#-1E+3", null, true],
  });
});

test("text that has no record, or does not fit it, stays text", () => {
  const stored: Stored = {
    a: ["4"],
    b: ["many", number],
    c: ["[1]", mapping],
    d: [Uint8Array.of(255), number],
    e: ["{}"],
  };
  expect(read(stored)).toEqual({ a: "4", b: "many", c: "[1]", d: Uint8Array.of(255), e: "{}" });
});

test("a null is a member unless a key takes its place, and any other record needs its key", () => {
  const nulls: Stored = { a: [null, nothing], b: ["1", nothing], c: [null, nothing], "d/x": [null, nothing] };
  expect(read({ ...nulls, "c/x": ["2"], d: ["3"], gone: [null, number] })).toEqual({
    a: null,
    b: "1",
    c: { x: "2" },
    d: "3",
  });
});

test("an empty mapping gains the keys that are put below it", () => {
  const stored: Stored = { a: ["{}", mapping], b: ["{}", mapping], "b/x": ["1"], c: ["{}"], "c/x": ["1"] };
  expect(read(stored)).toEqual({ a: {}, b: { x: "1" }, c: { x: "1" } });
});

test("a recorded name keeps its slashes, also for a key that is put below it", () => {
  const stored: Stored = {
    "routes//api/port": ["1", keyTypeOf("number", ["routes", "/api", "port"])],
    "routes//api/v2/port": [null, keyTypeOf("number", ["routes", "/api/v2", "port"])],
    "routes/a/b": ["{}", keyTypeOf("mapping", ["routes", "a/b"])],
    "routes//api/tls/ca": ["x"],
    "routes//api/v2/host": ["y"],
    "routes/a/b/host": ["z"],
  };
  const routes = { "/api": { port: "#1", tls: { ca: "x" } }, "/api/v2": { host: "y" }, "a/b": { host: "z" } };
  expect(read(stored)).toEqual({ routes });
});

test("a key that marks a folder is no member, unlike an applied name that ends in a slash", () => {
  const marks: Stored = { "": [""], "hosts/": [""], "empty/": [""], "value/": [""] };
  const stored: Stored = { ...marks, "hosts/a": ["1"], value: ["2"], "dir/": ["", keyTypeOf("string", ["dir/"])] };
  expect(read(stored)).toEqual({ hosts: { a: "1" }, empty: {}, value: "2", "dir/": "" });
});

test("locks and keys with a lease are left out, and names of the prototype are members", () => {
  const stored: Stored = { "/proa/lock/job": ["1"], worker: ["1", undefined, 7], "__proto__/a": ["1"] };
  expect(JSON.stringify(read(stored, ""))).toBe('{"__proto__":{"a":"1"}}');
});

test("an error names the key that is also a parent, or is nested too deeply", () => {
  expect(() => read({ db: ["secret"], "db-x": ["1"], "db/host": ["secret"] })).toThrow(
    /^Cannot read app\/db as part of a document: it has both a value and keys below it, such as app\/db\/host$/,
  );
  expect(() => read({ ["a/".repeat(1001)]: ["1"] })).toThrow("nested too deeply");
});

test("a step builds few mappings, however deep the keys are", () => {
  const keys = Array.from({ length: 100 }, (_, at) => Buffer.from(at + "/a".repeat(900)));
  const items = keys.map((key) => ({ key, value: key, lease: 0 }));
  expect([...documentSteps({ prefix: new Uint8Array(), items, types: new Map() })].length).toBeGreaterThan(50);
});
