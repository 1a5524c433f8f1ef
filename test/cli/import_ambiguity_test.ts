/** Input that programs read differently keeps its result and gets a note. Ordinary input gets none. */
import { expect, test } from "bun:test";
import { importedFrom, messagesOf } from "./imported.ts";

test("a note names the line of a .env value on which parsers disagree", async () => {
  for (const [written, stored, note] of [
    ['"red\\!fox"', "red\\!fox", "a backslash was kept"],
    ["a\\nb", "a\\nb", "a backslash was kept"],
    ["red\\$", "red\\$", "a backslash was kept"],
    ["'a\\nb'", "a\\nb", "a backslash was kept"],
    ['"a\\$b"', "a$b", "an escape was decoded"],
    ['"${HOST}"', "${HOST}", "other programs expand it"],
    ["1 C=2", "1 C=2", "a second NAME=VALUE"],
    ["a#b", "a#b", "a # or ; was kept"],
    ["Order #5", "Order", "a comment was removed"],
    ['a"b"', 'a"b"', "quotes inside the value"],
    ["`a`", "a", "backticks were read as quotes"],
    ["a ", "a", "blanks around the value"],
    [" a", "a", "blanks around the value"],
  ] as const) {
    const content = `A=1\nB=${written}\n`;
    expect(await importedFrom(content, "env")).toEqual(["env", "A=1", `B=${stored}`]);
    expect(await messagesOf(content, "env")).toEqual([expect.stringMatching(new RegExp(`${note}.*: line 2$`))]);
  }
  expect(await messagesOf("A=a#b\n".repeat(5000), "env")).toEqual([expect.stringMatching(/ 9, 10, …$/)]);
});

test("a note names the line of a value on which the parsers of other formats disagree", async () => {
  for (const [file, content] of [
    ...["yes", "0755", "1:30", "1_000", "0x1F"].map((item) => ["a.yaml", `a:\n  - ${item}`] as const),
    ["a.yaml", "a: {<<: {x: 1},\n  <<: {x: 2}}"],
    ["a.ini", "[a]\nb=x;y"],
    ["a.ini", '[a]\nb="x"'],
    ["a.ini", "[a]\nb=%(home)s/x"],
    ["a.ini", "[DEFAULT]\nb=1\n[c]\nd=2"],
    ["a.properties", "a=1\nb=C:\\dir"],
    ["a.properties", "a=1\nb=x "],
    ["a.csv", "key,value\na,x "],
    ["a.tsv", "key\tvalue\na\tx\\ny"],
    ["a.tsv", 'key\tvalue\na\t"x"'],
  ] as const)
    expect([content, await messagesOf(content, null, { file })]).toEqual([
      content,
      [expect.stringMatching(/: line 2$/)],
    ]);
});

test("a note names another format that reads guessed input differently", async () => {
  for (const [content, guess, rival] of [
    ['name = "shop"\ndb.port = 5_432\n', "env", "toml"],
    ['zones = ["a", "b"]\n', "env", "toml"],
    ['app.title="Shop"\napp.host=db1\n', "env", "properties"],
    ["host=a\nhost=b\n", "env", "ini"],
    ["app.title: Order #5\n", "yaml", "properties"],
    ['[a]\nb.c = "x"\n', "toml", "ini"],
  ] as const) {
    expect((await messagesOf(content)).join()).toContain(`read as ${guess}, but --from ${rival} gives`);
    expect((await messagesOf(content, guess)).join()).not.toContain("--from");
  }
});

test("ordinary input has no notes", async () => {
  for (const content of [
    '# c\nexport A=1 # c\nB="two words"\nC=\'p$w#\'\nD=\nE=http://h/?a=1&b=2\nF="a\\nb"\nG= # c\n',
    'A="x"\nB="y"\n',
    'name = "shop"\nport = 80\n',
    "db.host=db1\ndb.port=80\n",
    'a: "x" # c\nb: no\nmode: 0755\nv: 1.10\nl: [1, 1.10, true, x, "no", 8080:80]\nc: &c {x: 1}\nd: {<<: *c}\n',
    '[db]\nhost = "x"\nzones = ["a", "b"]\n',
    "[db]\nhost = x\n",
    'key,value\na,"x, y "\n',
    "key, value\na, 1\n",
    '{"key":"a","value":"1"}',
  ])
    expect([content, await messagesOf(content)]).toEqual([content, []]);
});

test("a single JSON object with a setting named key is read as settings", async () => {
  for (const file of ["-", "push.json"]) {
    for (const settings of [
      { app_id: "12", key: "abc", secret: "def" },
      { key: "abc", flags: "-v", host: "h" },
      { key: "abc", value: "1", host: "h", port: "80" },
      { Key: "abc", Value: "1", Host: "h", Port: "80" },
    ]) {
      const expected = Object.entries(settings).map((entry) => entry.join("="));
      expect(await importedFrom(JSON.stringify(settings), null, { file })).toEqual(["json", ...expected]);
    }
  }
  const record = '{"key":"a","value":"1"}';
  expect(await importedFrom(record, null, { file: "a.json" })).toEqual(["proa", "a=1"]);
  expect(await messagesOf(record, null, { file: "a.json" })).toEqual([expect.stringContaining("--from json")]);
});

test("a mistyped record is not read as settings", async () => {
  for (const [file, content] of [
    ["a.json", '{"key":"a","vaule":"1"}'],
    ["a.json", '{\n"key":"a","value":"1","tll":"5s"}'],
    ["a.json", '[{"key":"a","secret":"1"}]'],
    ["a.jsonl", '{"key":"a","secret":"1"}'],
    ["-", '{"key":"a","secret":"1"}\n{"key":"b","value":"1"}'],
  ] as const)
    expect(await importedFrom(content, null, { file })).toContain("line 1: there is no field");
});
