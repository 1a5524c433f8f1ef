/** Importing the output of other tools: the resulting keys, or a rejection with a hint. */
import { describe, expect, test } from "bun:test";
import { pairOf } from "../../cli/import/pair.ts";
import { splitAtDuplicates, RepeatedKeys } from "../../cli/import/repeated_keys.ts";
import { importedFrom } from "./imported.ts";

const configMap = {
  apiVersion: "v1",
  data: { PORT: "80", "a.conf": "x=1\n" },
  kind: "ConfigMap",
  metadata: { name: "a" },
};
const secret = { apiVersion: "v1", data: { word: "S8O2bG4=" }, kind: "Secret", type: "Opaque" };
const leaf = { key: "/app/city", value: "Köln", modifiedIndex: 5, createdIndex: 5 };
const short = { key: "/app/sub/x", value: "1", ttl: 100, expiration: "2030-01-01T00:00:00Z" };
const nodes = [leaf, { key: "/app/sub", dir: true, nodes: [short] }, { key: "/app/none", dir: true }];

describe("JSON wrapper formats", () => {
  for (const [name, content, expected] of [
    ["a ConfigMap", configMap, ["json", "PORT=80", "a.conf=x=1\n"]],
    [
      "a List with one ConfigMap",
      { apiVersion: "v1", kind: "List", items: [configMap] },
      ["json", "PORT=80", "a.conf=x=1\n"],
    ],
    ["a Secret", secret, ["json", "word=Köln"]],
    ["a ConfigMap with binaryData", { ...configMap, data: {}, binaryData: { b: "S8O2bG4=" } }, ["json", "b=Köln"]],
    ["an etcd v2 key", { action: "get", node: leaf }, ["json", "/app/city=Köln"]],
    [
      "an etcd v2 directory tree",
      { action: "get", node: { key: "/app", dir: true, nodes } },
      ["json", "/app/city=Köln", "/app/sub/x=1"],
    ],
    [
      "the root of etcd v2, which has no key",
      { action: "get", node: { dir: true, nodes } },
      ["json", "/app/city=Köln", "/app/sub/x=1"],
    ],
  ] as const) {
    test(name, async () => {
      expect(await importedFrom(JSON.stringify(content))).toEqual([...expected]);
      expect(await importedFrom(JSON.stringify(content, null, 4))).toEqual([...expected]);
    });
  }

  test("are rejected if their keys could collide or they contain no keys", async () => {
    const list = { apiVersion: "v1", kind: "List", items: [configMap, configMap] };
    expect(await importedFrom(JSON.stringify(list))).toContain("a list of 2 objects");
    expect(await importedFrom('{"apiVersion":"v1","kind":"Pod"}')).toContain("not a ConfigMap or Secret");
    expect(await importedFrom('{"Header":{"revision":3},"Events":[]}')).toContain("etcdctl watch");
  });
});

test("an ordinary JSON object is not mistaken for the output of another tool", async () => {
  expect(await importedFrom('{"header":{"title":"x"}}')).toEqual(["json", "header/title=x"]);
  expect(await importedFrom('{"flags":"abc","host":"x"}')).toEqual(["json", "flags=abc", "host=x"]);
});

test("a value in a .env file may resemble a table header", async () => {
  expect(await importedFrom("ORDER_BY=name,key\nA=1\n")).toEqual(["env", "ORDER_BY=name,key", "A=1"]);
  expect(await importedFrom('A=1\nDATA="\nkey,value\na,1"\n')).toEqual(["env", "A=1", "DATA=\nkey,value\na,1"]);
});

test("input that could be silently dropped or misread as a key is rejected", async () => {
  for (const [content, reason] of [
    ['{"a":"1",\n"b":"2", "a" : "3"}', 'line 2: it has the name "a" twice'],
    ['{"a":"1","\\u0061":"2"}', 'the name "a" twice'],
    [`{"a":"1","a"${" ".repeat(30)}:"2"}`, 'the name "a" twice'],
    ['{"a":{"x":[{"y":1,"y":2}]}}', 'the name "y" twice'],
    ["key;value\na;1\n\nTotal;1\n", 'line 4: "Total" may be the sum of a column (remove the row'],
    ['{"name":"a","value":"1"}\n{"name":"b","value":"2"}', 'line 1: there is no field "name"'],
    ['{"Key":"a","Value":"1"}', "line 1: the fields key and value must be lowercase"],
    ['{"header":{"cluster_id":1,"revision":3},"succeeded":true}', "an etcdctl command other than get"],
    ['A="C:\\new"', "line 1: the value begins like a Windows path"],
    ["export A=1;export B=2\n", "line 1: it sets several variables"],
    ["A=1\nB=“two words”\n", "line 2: “ is a typographic quote"],
    ["export A=$'1'\n", "line 1: proa does not read the quotes $'…' of bash"],
  ] as const) {
    expect([content, await importedFrom(content)]).toEqual([content, expect.stringContaining(reason) as string]);
  }
  expect(await importedFrom("key;value\nTotal;1\n", "csv")).toEqual(["csv", "Total=1"]);
  expect(await importedFrom('{"a":{"x":1},"b":{"x":"a:\\"x\\":"}}', "json")).toEqual(["json", "a/x=1", 'b/x=a:"x":']);
});

test("etcdctl output without any values is rejected unless the format is given explicitly", async () => {
  const [a, b] = [
    '{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1',
    '{"key":"Yg==","create_revision":2',
  ];
  expect(await importedFrom(`{"kvs":[${a}},${b}}]}`)).toContain("omit --keys-only");
  expect(await importedFrom(`{"kvs":[${a}},${b}}]}`, "etcd")).toEqual(["etcd", "a=", "b="]);
  expect(await importedFrom(`{"kvs":[${a}},${b},"value":"MQ=="}]}`)).toEqual(["etcd", "a=", "b=1"]);
});

test("a duplicate key starts a new batch and is reported", () => {
  const pairs = ["a", "b", "a", "c", "a"].map((key, at) => pairOf({ key, value: "1" }, at + 1));
  expect(splitAtDuplicates(pairs).map((part) => part.map(({ line }) => line))).toEqual([[1, 2], [3, 4], [5]]);
  const repeated = new RepeatedKeys();
  repeated.add(pairs.slice(0, 2));
  expect(repeated.note).toBe(null);
  repeated.add(pairs.slice(2));
  expect(repeated.note).toContain("line 3 has the key of line 1, and 1 more keys are repeated");
});

test("the property names of concatenated JSON objects become keys only with --from json", async () => {
  expect(await importedFrom('{"a":"1"}{"b":"2"}')).toContain("--from json");
  const lines = '{"name":"a"}\n{"name":"b"}';
  expect(await importedFrom(lines, "json")).toEqual(["json", "name=a", "name=b"]);
});

test("unsupported output of another tool is rejected with a command that produces importable output", async () => {
  for (const [content, remedy] of [
    ['"ClusterID" : 1\n"Key" : "a"\n', "-w json"],
    ['1) "a"\n2) "b"\n', "redis-cli --json"],
    ["Error: connection refused\n", "--from"],
    ["a,1\nb,2\n", "add the first line key,value"],
  ] as const) {
    expect([content, await importedFrom(content)]).toEqual([content, expect.stringContaining(remedy) as string]);
  }
});

test("the output of kv get --json is imported as a record", async () => {
  const stamps = '"create_revision":38,"mod_revision":40,"version":2,"lease":0,"revision":41';
  expect(await importedFrom(`{"key":"a","value":"2",${stamps}}\n`)).toEqual(["proa", "a=2"]);
});

test("separator lines under a table header are not imported as keys", async () => {
  for (const content of [
    "| key | value |\n|:----|------:|\n| a | 1 |\n",
    " key | value \n-----+-------\n a   | 1\n(1 row)\n\n",
    "+-----+-------+\n| key | value |\n+-----+-------+\n| a   | 1     |\n+-----+-------+\n",
  ])
    expect(await importedFrom(content)).toEqual(["csv", "a=1"]);
});
