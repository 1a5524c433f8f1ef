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
      expect(await importedFrom(content.join(end), null, { chunkBytes })).toEqual([...values, "db/ports=[1,2]"]);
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
      const content = `\n{\n/* a\ncomment */ "a": 1,\n${member},\n"z": 1\n}\n`;
      expect(await importedFrom(content, null, { flatten })).toContain(`line 5: ${cause}`);
    }
  }
  expect(await importedFrom('{"a": 1}\n/* open')).toContain("line 2: the file ends in the middle");
  expect(await importedFrom('{"a": 1}\n/ {"b": 1}')).toContain("line 2: it is not a JSON object");
});

test("an error in a nested document gives its line", async () => {
  expect(await importedFrom("apiVersion: v1\nkind: ConfigMap\ndata:\n  v: 1.10")).toContain(
    "line 4: value is not text",
  );
  for (const [file, content, cause] of [
    ["a.json", '{"a/b": 1,\n"a": {\n"b": 2}}', 'line 3: two entries give the key "a/b"'],
    ["a.yaml", "a/b: 1\na:\n  b: 2", 'line 3: two entries give the key "a/b"'],
    ["a.toml", '"a/b" = 1\n[a]\nb = 2', 'line 3: two entries give the key "a/b"'],
    ["a.yaml", "# hosts\n- a\n- b", "line 2: the top level must be a mapping"],
    ["a.yaml", "a: 1\nb: *c", "line 2: an alias has no anchor"],
    ["a.yaml", "a: &a\n  b: *a", "line 2: an alias is inside its own anchor"],
    ["a.yaml", "a: 1\nb: !!set {x}", "line 2: sets are not supported"],
    ["a.yaml", "a: 1\nb:\n  <<: 1", "line 3: "],
  ] as const)
    expect(await importedFrom(content, null, { file, flatten: true })).toContain(cause);
});

test("one document of a stream is selected by its number or its name", async () => {
  const stream = [
    "---\n# nothing",
    "apiVersion: v1\nkind: Service\nmetadata: {name: db}\nspec: !custom x",
    "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: db}\ndata: {v: '1.10'}",
    "apiVersion: v1\nkind: Secret\nmetadata: {name: word}\ndata: {w: S8O2bG4=}",
  ].join("\n---\n");
  const read = (document?: string): ReturnType<typeof importedFrom> => importedFrom(stream, null, { document });
  for (const document of ["2", "ConfigMap/db", "configmap/db"])
    expect(await read(document)).toEqual(["yaml", "v=1.10"]);
  expect(await read("word")).toEqual(["yaml", "w=Köln"]);
  expect(await read("1")).toContain("line 7: invalid YAML");
  expect(await read()).toMatch(/line 8: a second YAML document.*--document: 1 Service\/db, 2 ConfigMap\/db, 3 Secret/);
  expect(await read("db")).toContain("line 8: a second document is called db");
  for (const document of ["0", "4", "other"]) expect(await read(document)).toContain(`has no document ${document}`);

  const profiles = "port=80\n#---\nport=81\n";
  expect(await importedFrom(profiles, "properties", { document: "2" })).toEqual(["properties", "port=81"]);
  expect(await importedFrom(profiles, "properties", { document: "3" })).toContain("has no document 3");
});

test("a table may have the index column of pandas or R", async () => {
  for (const content of [
    ",key,value\n0,a,1.10\n1,b,007\n",
    ";value;key\n0;1.10;a\n1;007;b\n",
    "\tkey\tvalue\n0\ta\t1.10\n1\tb\t007\n",
    ",,key,value\nx,0,a,1.10\nx,1,b,007\n",
    ",Unnamed: 0,name,value\n0,0,a,1.10\n1,1,b,007\n",
    '"","key","value"\n"1","a","1.10"\n"2","b","007"\n',
    '"key"\t"value"\n"1"\t"a"\t1.10\n"2"\t"b"\t"007"\n', // write.table omits the name of the index
    "|    | key | value |\n|---:|:----|:------|\n|  0 | a   | 1.10  |\n|  1 | b   | 007   |\n",
    "value,key,\n1.10,a,0\n007,b,1\n",
    ",value\na,1.10\nb,007\n",
    ",0\na,1.10\nb,007\n",
    '"","x"\n"a",1.10\n"b","007"\n',
  ]) {
    for (const file of ["-", "a.csv"])
      expect([content, ...(await importedFrom(content, null, { file })).slice(1)]).toEqual([
        content,
        "a=1.10",
        "b=007",
      ]);
  }
  expect(await importedFrom(",x,y\na,1,2\n", "csv")).toMatch(/line 1: .*--key-column and --value-column/);
  expect(await importedFrom("\n,x,y,\na,1,2,\n", null, { keyColumn: "", valueColumn: "y" })).toEqual(["csv", "a=2"]);
  expect(await importedFrom("key,value\n1,12,5\n")).toContain("line 2: cell 3 has no column");
  expect(await importedFrom('"key","value"\n"1","12"\n')).toEqual(["csv", "1=12"]);
});

test("an error in a table gives the first line of its row", async () => {
  for (const end of ["\n", "\r\n"]) {
    const read = (rows: string): ReturnType<typeof importedFrom> =>
      importedFrom(`key,value\na,"1\n2"\n${rows}`.replaceAll("\n", end));
    expect(await read('b,"open\nc,3\nd,4\n')).toContain("line 4: a quote is not closed");
    expect(await read("b,1,2\n")).toContain("line 4: cell 3 has no column");
    expect(await read('b,"1" x\n')).toContain("line 4: text follows the quote");
  }
});

function repeated(count: number, line: (at: number) => string): string {
  return Array.from({ length: count }, (_, at) => line(at)).join("\n");
}

test("a document is rejected if its aliases or nested names expand beyond the limit", async () => {
  const long = "x".repeat(8000);
  const block = `block: &b\n${repeated(1000, (at) => `  k${at}: 1`)}\n`;
  const ninefold = (first: string, wrap: (aliases: string) => string): string =>
    `a0: &a0 ${first}\n${repeated(12, (at) => `a${at + 1}: &a${at + 1} ${wrap(`*a${at},`.repeat(9))}`)}`;
  const names = repeated(17_000, (at) => `k${at} = 1`);
  for (const [file, content] of [
    ["long.yaml", `text: &t ${long.repeat(10)}\n${repeated(2000, (at) => `s${at}: *t`)}`],
    ["wide.yaml", block + repeated(1000, (at) => `s${at}: *b`)],
    ["merged.yaml", block + repeated(1000, (at) => `s${at}: {<<: *b}`)],
    ["merged_in_list.yaml", `${block}list:\n${repeated(1000, () => "- <<: *b")}`],
    ["merged_list.yaml", `a: &a {l: [${"{},".repeat(1000)}]}\n${repeated(1000, (at) => `s${at}: {<<: *a}`)}`],
    ["lists.yaml", ninefold("[]", (aliases) => `[${aliases}]`)],
    ["empty_merges.yaml", ninefold("{}", (aliases) => `{<<: [${aliases}]}`)],
    ["nulls.yaml", `? ${long}\n:\n${repeated(3000, (at) => ` k${at}: null`)}`],
    ["name.yaml", `? ${long}\n:\n${names.replaceAll(" =", ":").replaceAll("k", " k")}`],
    ["name.json", `{"${long}": {${repeated(17_000, (at) => `"k${at}": 1,`)}}}`],
    ["name.toml", `[${long}]\n${names}`],
    ["name.ini", `[${long}]\n${names}`],
    ["name.conf", `[${long}]\n${names}`],
  ] as const) {
    const result = await importedFrom(content, null, { file, flatten: true });
    expect([file, typeof result === "string" ? result : "accepted"]).toEqual([
      file,
      expect.stringContaining("expands"),
    ]);
  }
});

test("only the documented limit applies to aliases, however many there are and however they are nested", async () => {
  const level = (name: string, inner: string): string =>
    `${name}: &${name}\n${repeated(30, (at) => `  k${at}: *${inner}`)}\n`;
  const nested = `a: &a {cpu: 1}\n${level("b", "a")}${level("c", "b")}${level("d", "c")}`;
  expect((await importedFrom(nested)).length).toBe(2 + 30 + 30 ** 2 + 30 ** 3);
  expect((await importedFrom(`a: &a 1\n${repeated(10_500, (at) => `k${at}: *a`)}`)).length).toBe(10_502);
});

test("aliases may expand a document beyond the limit of its text", async () => {
  const content = `text: &t ${"x".repeat(1_000_000)}\n${repeated(34, (at) => `s${at}: *t`)}`;
  expect((await importedFrom(content)).length).toBe(36);
});

test("a TOML name of very many parts is rejected as nested too deeply", async () => {
  expect(await importedFrom(`a${".a".repeat(10_000)} = 1`, "toml")).toContain("nested too deeply");
});
