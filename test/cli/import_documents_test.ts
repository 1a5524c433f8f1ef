/** Ordinary configuration files: JSON with comments, YAML streams and tables with an index. */
import { expect, test } from "bun:test";
import { importedFrom } from "./imported.ts";

test("JSON may have comments and trailing commas", async () => {
  const content = [
    '// it\'s a "header" {',
    "/* and ] another",
    "**/ {",
    '  "url": "http://a/*b*/", // a quote: "',
    '  "rate" /* } */ : 1.10,',
    '  "db": { "ports": [1, 2, /* 3 */ ], },',
    "} // end",
  ];
  const values = ["json", "url=http://a/*b*/", "rate=1.10"];
  for (const end of ["\n", "\r\n", "\r"]) {
    for (const chunkBytes of [1, 1000])
      expect(await importedFrom(content.join(end), null, { chunkBytes })).toEqual([...values, 'db={"ports":[1,2]}']);
    expect(await importedFrom(content.join(end), null, { flatten: true })).toEqual([...values, "db/ports=[1,2]"]);
  }
  const records = '[ // all\n{"key":"a","value":"1",}, /* {"key":"b"}, */\n]';
  expect(await importedFrom(records)).toEqual(["proa", "a=1"]);
});

test("an error in JSON gives its own line, not the first line of the object", async () => {
  for (const [member, cause] of [
    ['"b": 2 "c": 3', "it is not JSON"],
    ['"b": "no end', "it is not JSON"],
    ['"b": "C:\\dir"', "it is not JSON"],
    ["b: 2", "it is not JSON"],
    ['"a": 2', 'it has the name "a" twice'],
    ['"b": "\\udce9"', "value has an unpaired surrogate"],
  ]) {
    for (const flatten of [false, true]) {
      const content = `\n{ /* a\ncomment */\n"a": 1,\n${member},\n"z": 1\n}\n`;
      expect(await importedFrom(content, null, { flatten })).toContain(`line 5: ${cause}`);
    }
  }
  expect(await importedFrom(Buffer.from('{\n"a": 1,\n"b": "K\xf6ln"}', "latin1"))).toContain("line 3: it is not UTF-8");
  expect(await importedFrom('{"a": 1}\n/* open')).toContain("line 2: the file ends in the middle");
  expect(await importedFrom('{"a": 1}\n/ {"b": 1}')).toContain("line 2: it is not a JSON object");
});

test("an error in a nested document gives its line", async () => {
  for (const [file, content, cause] of [
    ["a.json", '{"a/b": 1,\n"a": {\n"b": 2}}', 'line 3: two entries give the key "a/b"'],
    ["a.yaml", "a/b: 1\na:\n  b: 2", 'line 3: two entries give the key "a/b"'],
    ["a.toml", '"a/b" = 1\n[a]\nb = 2', 'line 3: two entries give the key "a/b"'],
    ["a.yaml", "# hosts\n- a\n- b", "line 2: the top level must be a mapping"],
    ["a.yaml", "a: 1\nb: *c", "line 2: the alias *c has no anchor"],
    ["a.yaml", "a: &a\n  b: *a", "line 2: the alias *a is inside its own anchor"],
    ["a.yaml", "a: 1\nb: !!set {x}", "line 2: sets are not supported"],
    ["a.yaml", "a: 1\nb:\n  <<: 1", "line 3: "],
  ] as const)
    expect(await importedFrom(content, null, { file, flatten: true })).toContain(cause);
});
