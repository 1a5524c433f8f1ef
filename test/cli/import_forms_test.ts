/** The keys and values that each import format yields, and the errors for invalid input. */
import { describe, expect, test } from "bun:test";
import { importedFrom } from "./imported.ts";

const pair = ["app/city=Köln", "app/name=Zoë"];
const header = '{"header":{"cluster_id":14841639068965178418,"revision":5},';
const etcd = [
  '{"key":"YXBwL2NpdHk=","create_revision":2,"mod_revision":2,"version":1,"value":"S8O2bG4="}',
  '{"key":"YXBwL25hbWU=","create_revision":3,"mod_revision":3,"version":1,"value":"Wm/Dqw=="}',
];
const consul = ['{"key":"app/city","flags":0,"value":"S8O2bG4="}', '{"key":"app/name","flags":0,"value":"Wm/Dqw=="}'];
const records = ['{"key":"app/city","value":"Köln"}', '{"key":"app/name","value":"Zoë"}'];

describe("the same two keys in each input format", () => {
  for (const [name, form, content] of [
    ["etcdctl get -w json", "etcd", `${header}"kvs":[${etcd.join(",")}],"count":2}\n`],
    ["etcdctl output formatted by jq", "etcd", `${header}\n  "kvs": [\n ${etcd.join(",\n ")}\n  ],\n  "count": 2\n}\n`],
    ["jq -c '.kvs[]'", "etcd", etcd.join("\n")],
    ["consul kv export", "consul", `[\n\t${consul.join(",\n\t")}\n]`],
    ["consul records, one per line", "consul", consul.join("\r\n")],
    ["JSON Lines records", "proa", `${records.join("\n\n")}\n`],
    ["a JSON array of records", "proa", `[${records.join(", ")},]`],
    ["a JSON object", "json", '{"app/city":"Köln", "app/name":"Zoë"}'],
    ["CSV", "csv", "key,value\napp/city,Köln\napp/name,Zoë\n"],
    ["semicolon-separated CSV", "csv", 'Key;Value\r\n"app/city";Köln\r\n;\r\n\r\n"app/name";"Zoë"\r\n;\r\n'],
    ["CSV with a title and reordered columns", "csv", "Prices;;\n;;\nValue;KEY ;\nKöln;app/city;\nZoë;app/name;\n"],
    ["TSV", "tsv", "key\tvalue\napp/city\tKöln\napp/name\tZoë"],
    ["CSV with spaces after commas", "csv", 'sep=,\nkey, value\napp/city, Köln \napp/name, "Zoë"'],
    ["CSV with CR line endings", "csv", "key,value\rapp/city,Köln\rapp/name,Zoë\r"],
  ] as const) {
    test(name, async () => {
      expect(await importedFrom(content)).toEqual([form, ...pair]);
      expect(await importedFrom(content, form)).toEqual([form, ...pair]);
      expect(await importedFrom(content, null, { chunkBytes: 7 })).toEqual([form, ...pair]);
    });
  }
});

test("a JSON object keeps numbers and nested values as written", async () => {
  const content = '{"port": 12345678901234567890, "rate": 1.0, "on": true, "list": [1.50, {"a": "b c"}], "empty": ""}';
  expect(await importedFrom(content)).toEqual([
    "json",
    "port=12345678901234567890",
    "rate=1.0",
    "on=true",
    'list=[1.50,{"a":"b c"}]',
    "empty=",
  ]);
  expect(await importedFrom('{"a":null,"b":"1"}')).toEqual(["json", "b=1"]);
  expect(await importedFrom('{"key":"a","value":"1"}', "json")).toEqual(["json", "key=a", "value=1"]);
  expect(await importedFrom('{"key":"a","value":12.50}')).toEqual(["proa", "a=12.50"]);
});

test("a .env file is parsed with comments, quotes and multi-line values", async () => {
  const content = [
    "# made by hand",
    "export DB_URL=postgres://u:p@h/db?a=b  # the old one",
    "NAME = 'two  words' ",
    'TEXT="a\\nb',
    '  c" # goes on',
    "EMPTY=",
    "",
  ];
  const values = ["DB_URL=postgres://u:p@h/db?a=b", "NAME=two  words", "TEXT=a\nb\n  c", "EMPTY="];
  for (const end of ["\n", "\r\n"]) expect(await importedFrom(content.join(end))).toEqual(["env", ...values]);
  expect(await importedFrom("A=1\nexport B\n")).toContain("line 2: it is not NAME=VALUE");
  expect(await importedFrom('A="1\nB=2\n')).toContain("line 1: a quote is not closed");
  expect(await importedFrom("A='1'2\n")).toContain("line 1: text follows the quote");
});

test("a .env value with an escape or a # that has two meanings is rejected, and accepted in single quotes", async () => {
  const escapes = [String.raw`"CORP\tom"`, String.raw`"CORP\rita"`, String.raw`"a\\b"`, String.raw`"a\\nb"`];
  escapes.push(String.raw`"{\"a\":1}"`, String.raw`"\$HOME"`);
  for (const written of [
    ...escapes,
    "#fff",
    "https://h/#/a",
    "s3cr#t",
    "3000#port",
    "#your key",
    "http://h#the old one",
  ]) {
    const cause = escapes.includes(written) ? "backslash" : "comment";
    expect(await importedFrom(`A=${written}\n`, "env")).toMatch(new RegExp(`line 1: .*${cause}.*single quotes`));
    expect(await importedFrom(`A='${written}'\n`, "env")).toEqual(["env", `A=${written}`]);
  }
  const ordinary = await importedFrom('A="#fff"\nB=https://h/a # c\nC="a\\r\\nb\\r\nc"\nD="s3cr#t"\n', "env");
  expect(ordinary).toEqual(["env", "A=#fff", "B=https://h/a", "C=a\r\nb\r\nc", "D=s3cr#t"]);
});

test("a YAML float may have no fraction", async () => {
  const imported = (content: string) => importedFrom(content, "yaml");
  expect(await imported('a: !!float 1\nb: [!!float "-2", 3]')).toEqual(["yaml", "a=1", "b=[-2,3]"]);
  expect(await imported("a: !!float one")).toContain("line 1: invalid YAML");
});

test("CSV cells are text, and quoted cells may contain separators, quotes, spaces and newlines", async () => {
  const content = 'key;value\na;"x; ""y""\nz "\nb;5" wide\nc;{"a":"b"}\nd;=1+1\ne;\nf;007';
  const values = ['a=x; "y"\nz ', 'b=5" wide', 'c={"a":"b"}', "d==1+1", "e=", "f=007"];
  expect(await importedFrom(content)).toEqual(["csv", ...values]);
  expect(await importedFrom('key;value\na;1\nb;"2" x\n')).toContain(
    "line 3: text follows the quote that closes a field",
  );
  expect(await importedFrom('key;value\na;"1\n')).toContain("a quote is not closed at the end");
  expect(await importedFrom("key,value\na,12,5\n")).toContain("line 2: cell 3 has no column in the header");
});

test("unknown fields, columns and formats are rejected with a specific error", async () => {
  for (const [content, from, reason] of [
    ['{"key":"a","value":"1","colour":"red"}', null, 'line 1: there is no field "colour"'],
    ["key;value;if_absnt\na;1;red", null, 'line 1: there is no column "if_absnt"'],
    ["key;key;value\na;b;1", null, "line 1: the column key appears twice"],
    ["key;value\na;1\nKey;Value\nb;2", null, "line 3: it repeats the header"],
    ['{"key":"a",\n"value":"1",,}', null, "line 2: it is not JSON: "],
    ["name;wert\na;1", null, "it is not a JSON object, a table header or NAME=VALUE"],
    ["name;wert\na;1", "csv", "line 1: the table has no column called key"],
    ["put\ta\t1", null, "proa kv batch runs such lines"],
    ['{"op":"del","key":"a"}', null, 'its op is not "put", and only puts are imported'],
    ['{"key":"caf\\udce9","value":"1"}', null, "line 1: key has an unpaired surrogate"],
    ['{"key":"a","value":"1","ttl":"soon"}', null, "ttl is not a duration"],
    ['\n\n{"key":"a","value":"1"', null, "line 3: the file ends in the middle of a JSON value"],
    ['{"key":"Köln","value":"1"}', "etcd", "its key is not base64"],
    [
      '{"create_revision":2,"key":"dGVzdA==","lease":7,"mod_revision":2,"value":"dGVzdA==","version":1}',
      null,
      "select the format with --from proa or --from etcd",
    ],
    ["[".repeat(50_000), null, "the file ends in the middle of a JSON"],
    [`[${"[".repeat(50_000)}${"]".repeat(50_000)}]`, null, "it nests lists and objects more than 1000 deep"],
  ] as const) {
    expect([content.slice(0, 80), await importedFrom(content, from)]).toEqual([
      content.slice(0, 80),
      expect.stringContaining(reason) as string,
    ]);
  }
});

test("a proa export is recognized regardless of field order", async () => {
  const line = '{"key":"test","value":"abcd","create_revision":2,"mod_revision":2,"version":1,"lease":0}';
  const sorted = '{"create_revision":2,"key":"test","lease":0,"mod_revision":2,"value":"abcd","version":1}';
  for (const content of [line, sorted, line.replace(',"lease":0', "")]) {
    expect(await importedFrom(content)).toEqual(["proa", "test=abcd"]);
  }
  expect(await importedFrom(`{"revision":2,"kvs":[${line}],"more":false}`)).toEqual(["proa", "test=abcd"]);
});

test("the header of a response identifies etcd, even if its keys have small leases", async () => {
  const leased = etcd.map((record) => record.replace("}", ',"lease":7}'));
  const content = `${header}"kvs":[${leased.join(",")}],"count":2}`;
  expect(await importedFrom(content, null, { chunkBytes: 7 })).toEqual(await importedFrom(content, "etcd"));
});
