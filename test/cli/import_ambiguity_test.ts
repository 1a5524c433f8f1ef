/** Input that has two readings is rejected with its cause. Ordinary input has neither errors nor notes. */
import { expect, test } from "bun:test";
import { importedFrom, messagesOf } from "./imported.ts";

test("a .env value on which parsers disagree is rejected, and accepted in single quotes", async () => {
  for (const [written, cause] of [
    ['"red\\!fox"', "backslash"],
    ["a\\nb", "backslash"],
    ["red\\$fox", "backslash"],
    ['"${HOST}"', "expand"],
    ["pa$word", "expand"],
    ["`a`", "expand"],
    ["1 C=2", "second NAME=VALUE"],
    ["Order #5", "comment"],
    [" #fff", "comment"],
    ["1 ; note", "comment"],
  ]) {
    expect(await importedFrom(`A=1\nB=${written}\n`, "env")).toMatch(new RegExp(`line 2: .*${cause}.*single quotes`));
    expect(await importedFrom(`B='${written}'\n`, "env")).toEqual(["env", `B=${written}`]);
  }
});

test("a line on which the parsers of other formats disagree is rejected", async () => {
  for (const [file, content, cause] of [
    ["a.yaml", "a: {<<: {x: 1},\n  <<: {x: 2}}", "second <<"],
    ["a.ini", "[a]\nb=x ;y", "comment"],
    ["a.ini", "b=1\nb=2", "repeats the name of line 1"],
    ["a.ini", "home=/h\nb=%(home)s/x", "refers to another value"],
    ["a.ini", '[a]\nb="logs\\temp"', "backslash"],
    ["a.ini", "b =\n  c = 1", "may be a setting"],
    ["a.ini", "b = x\n  skip-c", "may be a setting"],
    ["a.properties", "a=1\nb=C:\\dir", "backslash"],
    ["a.csv", "key,value\na,x ", "blanks"],
    ["a.tsv", "key\tvalue\na\tx\\ny", "backslash"],
    ["a.tsv", 'key\tvalue\na\t"x"', "quotes"],
  ])
    expect(await importedFrom(content, null, { file })).toMatch(new RegExp(`line 2: .*${cause}`));
});

test("the name of an INI file decides its dialect", async () => {
  expect(await importedFrom("e=a\ne=b", null, { file: "php.ini" })).toEqual(["ini", 'e=["a","b"]']);
  expect(await importedFrom("b =\n  c = 1", null, { file: "setup.cfg" })).toEqual(["ini", "b=c = 1"]);
});

test("a pipe that two formats read differently needs --from, and a file with a name does not", async () => {
  for (const [content, format] of [
    ['name = "shop"\ndb.port = 5_432\n', "toml"],
    ['NAME = "shop"\ndb.host = "db1"\n', "toml"],
    ['app.title="Shop"\napp.host=db1\n', "properties"],
    ["db.url=${DB_URL:none}\ndb.pool=4\n", "properties"],
    ["app.title: Order #5\n", "properties"],
    ['[a]\nb.c = "x"\n', "ini"],
    ['[a]\nb = "x\\ny"\n', "toml"],
  ] as const) {
    expect(await importedFrom(content)).toContain(`--from ${format}`);
    expect((await importedFrom(content, format))[0]).toBe(format);
    expect((await importedFrom(content, null, { file: `a.${format}` }))[0]).toBe(format);
  }
  expect(await importedFrom("A=1\n", null, { file: "a.json" })).toContain("not a JSON object");
  expect(await importedFrom("a: 1\n", null, { file: "a.csv" })).toContain("no column");
});

test("ordinary input has its format and no notes, whatever its comments say", async () => {
  for (const [format, content] of [
    ["env", 'export A=1 # c\nB="two words"\nC=\'p$w#\'\nD=\nE=http://h/?a=1&b=2\nF="a\\nb$"\nG= # c\nH={"a":1}\n'],
    ["toml", 'name = "shop"\nport = 80\nzones = ["a", "b"]\n'],
    ["env", "db.host=db1\ndb.port=80\n"],
    ["yaml", 'a: "x" # c, key\nb: no\nmode: 0755\nl: [1.10, yes, "no", 8080:80]\nc: &c {x: 1}\nd: {<<: *c}\n'],
    ["toml", '[db]\nhost = "x"\nzones = ["a", "b"]\n'],
    ["ini", "[db]\nhost = x\nformat = %(asctime)s\n"],
    ["csv", 'key,value\na,"x, y "\n'],
    ["csv", "key, value\na, 1\n"],
  ])
    for (const comment of ["", "# TLS certificate, key\n", "# a;key;value\n", "# [a]\n", "# A=1\n"]) {
      const result = [(await importedFrom(comment + content))[0], await messagesOf(comment + content)];
      expect([comment + content, ...result]).toEqual([comment + content, format, []]);
    }
});

test("one object in a .json file is settings, and is rejected if it is exactly a record", async () => {
  const read = (object: object, file = "a.json") => importedFrom(JSON.stringify(object), null, { file });
  for (const settings of [
    { key: "abc", flags: "-v" },
    { key: "abc", flags: 1 },
    { key: "abc", value: 1 },
    { key: "abc", value: "1", version: "2" },
    { key: "abc", vaule: "1" },
    { Key: "abc", Value: "1" },
    { format: "csv", version: 2 },
    { apiVersion: "v1", kind: "Shop" },
  ])
    expect(await read(settings)).toEqual(["json", ...Object.entries(settings).map((entry) => entry.join("="))]);
  for (const [format, record] of Object.entries({
    proa: { key: "a", value: "1", if_absent: true },
    consul: { key: "a", value: "MQ==", flags: 0 },
  })) {
    expect(await read(record)).toContain("one record or settings");
    expect(await read(record, "a.jsonl")).toEqual([format, "a=1"]);
  }
  expect(await read({ kvs: [{ key: "a", value: "1" }], port: 1 })).toContain("--flatten");
  expect(await read({ id: "1", key: "a", secret: "b" }, "-")).toEqual(["json", "id=1", "key=a", "secret=b"]);
});

test("a mistyped record is not read as settings", async () => {
  for (const [file, content] of [
    ["-", '{"key":"a","vaule":"1"}'],
    ["-", '{"key":"a","flags":["b"]}'],
    ["-", '{"key":"a","value":"1","tll":"5s"}'],
    ["a.json", '[{"key":"a","secret":"1"}]'],
    ["a.jsonl", '{"key":"a","secret":"1"}'],
    ["a.json", '{"key":"a","secret":"1"}\n{"key":"b","value":"1"}'],
  ])
    expect(await importedFrom(content, null, { file })).toContain("line 1: there is no field");
});

test("the last extension that names a format decides", async () => {
  for (const [file, content, ...result] of [
    ["app.ini.example", "[db]\ntls=true", "ini", "db/tls=true"],
    ["php.ini.dist", "e=a\ne=b", "ini", 'e=["a","b"]'],
    ["app.toml.dist", "a.b=4", "toml", "a/b=4"],
    ["app.properties.txt", "color: red #1", "properties", "color=red #1"],
    [".env.yaml.j2", "a: 1", "yaml", "a=1"],
    ["a.yaml.env.local", "a=x # c", "env", "a=x"],
    ["a.yaml.d/settings", "a=1", "env", "a=1"],
  ])
    expect(await importedFrom(content, null, { file })).toEqual(result);
});

test("a comment after a .env value needs no space after its #", async () => {
  expect(await importedFrom("DEBUG=true #only for tests\nA=1 #A=$B\n")).toEqual(["env", "DEBUG=true", "A=1"]);
});
