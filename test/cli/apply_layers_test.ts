/** How `kv apply` reads several inputs, and what it prints about them. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { withSingleNode } from "../cluster/single_node.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";

const files = {
  "defaults.yaml": "db:\n  host: localhost\n  port: 5432\n  password:\ndb2: x\ncache:\n  size: 1\nhosts: [a, b]\n",
  "prod.yaml": "db:\n  host: db1\ncache: null\nhosts: [c]\n",
  "secrets.json": '{"db":{"password":"s3cret","port":null}}',
  "tree/db/host": "db3",
  "a.env": "db=url\n",
  "columns.csv": "name,setting\ndb/port,007\n",
  "nulls.yaml": "db: null\ndb2: null\ncache: null\nhosts: null\n",
  "empty.yaml": "\n",
  "comment.yaml": "---\n# nothing\n",
  "comment.csv": "# nothing\n",
  "comment.json": "// nothing\n",
  "one.yaml": "b: 1",
  "one.properties": "c=1",
  "pair.json": '{"key": "k", "value": "v"}',
  "pairs.json": '{"key": "k", "value": "v"}\n{"key": "l", "value": "w"}',
  "same.json": "{}",
  "items.properties": "o[0]=a\no[1]=*\ns[0].h=a\ns[1].h=b\nlog.level=1\n",
  "half.yaml": `a: &a {${Array.from({ length: 520 }, (_, at) => `k${at}: 1`).join(", ")}}\nl: [${"{<<: *a},".repeat(520)}]`,
  "broken.yaml": "a: 1\npw: *s3cret\n",
};

function withFiles(body: (scene) => Promise<void>): Promise<void> {
  return inTempDirectory((cwd) =>
    withSingleNode({}, (node) => {
      for (const [name, content] of Object.entries(files)) {
        mkdirSync(dirname(join(cwd, name)), { recursive: true });
        writeFileSync(join(cwd, name), content);
      }
      const proa = commandsWith({ cwd, env: { PROA_ENDPOINTS: node.endpoint, PROA_TIMEOUT: "30s" } });
      const apply = (words: string, stdin?: string) => proa(`proa kv apply ${words} --prefix app/`, stdin);
      /** The keys and values that the inputs give, or the output if they are rejected. */
      const merge = async (words: string, stdin?: string): Promise<string> => {
        const output = await apply(`${words} -q`, stdin);
        if (/exit \d+$/.test(output)) return output;
        const { items } = await node.client.range({ prefix: "app/" });
        return items.map(({ key, value }) => `${Buffer.from(key).subarray(4)}=${Buffer.from(value)}`).join(" ");
      };
      return body({ proa, apply, merge });
    }),
  );
}

test("arguments and a repeated -f merge their inputs into one revision", () =>
  withFiles(async ({ apply, merge }) => {
    expect(await apply("defaults.yaml prod.yaml secrets.json")).toStartWith(
      "+ app/db/host\n+ app/db/password\n+ app/db2\n+ app/hosts\nadded 4, changed 0, deleted 0 rev=2 deployment=1\n",
    );
    expect(await apply("-f defaults.yaml -f prod.yaml --file - ", files["secrets.json"])).toBe("no changes rev=2\n");
    expect(await merge("defaults.yaml prod.yaml - tree", "db: {password: null}")).toBe(
      'db/host=db3 db/port=5432 db2=x hosts=["c"]',
    );
  }));

test("a blank value of a layer deletes no stored key, but may stand in for the value of a later layer", () =>
  withFiles(async ({ apply, merge }) => {
    await apply("defaults.yaml secrets.json");
    expect(await merge("defaults.yaml prod.yaml")).toMatch(/defaults.yaml: .*blank: app\/db\/password\n.*exit 6$/s);
    expect(await merge("defaults.yaml - secrets.json", "db:\n")).toMatch(/stdin: .*blank: app\/db\/host\n.*exit 6$/s);
    expect(await merge("- tree", "db:\nx: 1")).toBe("db/host=db3 x=1");
  }));

test("a blank value of a layer removes no value of an earlier layer, even if no key is stored", () =>
  withFiles(async ({ merge }) => {
    for (const [text, key] of [
      ["cache:\n  # size: 2\n", "cache/size"],
      ["db: {port: }", "db/port"],
      ["hosts:\n  -\n", "hosts"],
      ["db2=", "db2"],
    ])
      expect(await merge("defaults.yaml -", text)).toMatch(new RegExp(`stdin: .*blank: app/${key}\n.*exit 6$`, "s"));
    for (const text of ["b:", "b="]) expect(await merge("one.yaml - one.yaml", text)).toBe("b=1");
    expect(await merge("one.yaml -", 'b=""\nc=')).toBe("b= c=");
  }));

test("the JSON plan names the source of changed, unchanged and removed keys", () =>
  withFiles(async ({ proa, apply }) => {
    await apply("defaults.yaml");
    await proa("proa put app/stale 1");
    const output = await apply(
      "defaults.yaml prod.yaml - --dry-run --no-fail-on-hotfix --json",
      "key,value\ndb/password,x\n",
    );
    const plan = JSON.parse(output);
    const lines = (list) => list.map((item) => Object.values(item).map(String).join(" "));
    expect(lines(plan.inputs)).toEqual(["defaults.yaml yaml", "prod.yaml yaml", "- csv"]);
    expect(lines(plan.changes)).toEqual([
      "added app/cache null prod.yaml",
      "deleted app/cache/size prod.yaml",
      "changed app/db/host prod.yaml",
      "added app/db/password null text -",
      "changed app/hosts prod.yaml",
      "deleted app/stale null",
    ]);
    expect(lines(plan.sources)).toEqual([
      "app/db/host prod.yaml",
      "app/db/password -",
      "app/db/port defaults.yaml",
      "app/db2 defaults.yaml",
      "app/hosts prod.yaml",
    ]);
  }));

test("an empty, unreadable or invalid layer fails the apply, and the error names the layer but no value", () =>
  withFiles(async ({ proa, apply }) => {
    for (const [words, message] of [
      ["empty.yaml", "empty.yaml: Cannot apply: this input is empty"],
      ["- --yes --allow-empty-input", "stdin: Cannot apply: this input is empty"],
      ["missing.yaml", "input 2: Cannot read "],
      ["broken.yaml", "broken.yaml: Cannot import line 2: an alias has no anchor"],
      ["- -", "Cannot run proa kv apply: only one input can be stdin"],
      ["-f prod.yaml", "Cannot run proa kv apply: the inputs are given both as arguments and with --file"],
      ["nulls.yaml", "Cannot run proa kv apply: the merged input has no keys"],
    ]) {
      const output = await apply(`defaults.yaml ${words}`);
      expect(output).toStartWith(`proa: error: ${message}`);
      expect(output).toEndWith("exit 2");
      expect(output).not.toContain("s3cret");
    }
    expect(await apply("defaults.yaml broken.yaml --values")).toMatch(/broken\.yaml: .*s3cret/);
    expect(await proa("proa ls --count")).toBe("0\n");
    expect(await apply("defaults.yaml nulls.yaml --allow-empty-input")).toBe("no changes rev=1\n");
  }));

test("a layer of {} or comments overrides nothing", () =>
  withFiles(async ({ merge }) => {
    for (const stdin of ["{}", "# a, key\n{}", "# nothing"])
      expect(await merge("a.env comment.yaml comment.csv comment.json same.json -", stdin)).toBe("db=url");
    expect(await merge("a.env - --from yaml", "null")).toContain("must be a mapping");
  }));

test("a later layer replaces a list of indexed items whole", () =>
  withFiles(async ({ merge }) => {
    const over = (text: string, from = "properties") => merge(`items.properties - --from ${from}`, text);
    expect(await over("o[0]=c\ns[0].p=1\nlog=2")).toBe("log=2 log.level=1 o[0]=c s[0].p=1");
    expect(await over("o: [c]\ns: null", "yaml")).toBe('log.level=1 o=["c"]');
    expect(await over("o[1]=c")).toContain("app/o[1] of input 2 would not override app/o[0] of input 1");
    expect(await over("log: {level: 2}", "yaml")).toContain(
      "app/log/level of input 2 would not override app/log.level",
    );
  }));

test("an override in another spelling is rejected, and other dotted names are kept", () =>
  withFiles(async ({ merge }) => {
    for (const name of ["db.host", "db.password", "db__port", "db:port", "hosts[0]", "hosts.1", "hosts[0].name"])
      for (const value of ["x", "null"])
        expect(await merge("defaults.yaml -", `"${name}": ${value}`)).toMatch(
          /of input 2 would not override.*exit 2$/s,
        );
    expect(await merge("tree -", "db_user: x\na.b: x\na: {b: 2}")).toBe("a.b=x a/b=2 db/host=db3 db_user=x");
  }));

test("the limits count all layers together", () =>
  withFiles(async ({ apply }) => {
    expect(await apply("half.yaml half.yaml")).toMatch(/half.yaml: .*more than 500000 additional entries/);
  }));

test("an input that is rejected alone is rejected as the first or last layer too", () =>
  withFiles(async ({ apply }) => {
    for (const [input, reason] of [
      ['{"kvs":[{"key":"YQ==","create_revision":2,"value":"MQ=="}],"more":true,"count":500}', "the complete input"],
      ['{"key":"a","value":"1","ttl":"5s"}', "has a ttl"],
      ['{"key":"a","value":"\\udce9"}', "unpaired surrogate"],
    ])
      for (const words of ["-", "defaults.yaml -", "- defaults.yaml"])
        expect([words, await apply(words, input)]).toEqual([words, expect.stringMatching(`${reason}[^]*exit 2$`)]);
  }));

test("a format option applies to the layers that can use it, and is rejected if none can", () =>
  withFiles(async ({ merge }) => {
    const merged = 'db/host=db1 db/password=s3cret hosts=["c"]';
    for (const flags of ["", "--flatten", "--from json", "--from json --flatten", "--from yaml"])
      expect(await merge(`prod.yaml - ${flags}`, files["secrets.json"])).toBe(merged);
    const secret = '{"apiVersion":"v1","kind":"Secret","data":{"pw":"eA=="}}';
    for (const flags of ["", "--from json", "--from yaml"])
      expect(await merge(`tree - ${flags}`, secret)).toBe("db/host=db3 pw=x");
    expect(await merge("a.env - --from properties", "a b")).toBe("a=b db=url");
    expect(await merge("a.env - --document 2", "a: 1\n---\na: 2\n")).toBe("a=2 db=url");
    expect(await merge("tree columns.csv --key-column name --value-column setting")).toBe("db/host=db3 db/port=007");
    for (const option of ["--from toml", "--flatten", "--document 1", "--key-column name"])
      expect(await merge(`a.env tree ${option}`)).toMatch(
        new RegExp(`error: .*${option.split(" ")[0]} .*exit 2$`, "s"),
      );
  }));

test("a later record replaces the value and the condition of an earlier layer", () =>
  withFiles(async ({ merge }) => {
    const seed = (value: string): string => `key,value,if_absent\ndb,${value},true\n`;
    expect(await merge("a.env -", seed("first"))).toBe("db=first");
    expect(await merge("a.env -", seed("second"))).toBe("db=first");
    expect(await merge("- a.env", seed("third"))).toBe("db=url");
  }));

test("each note names its layer", () =>
  withFiles(async ({ apply }) => {
    const notes = async (words: string, stdin: string) =>
      (await apply(`${words} --dry-run`, stdin)).split("to apply")[0];
    expect(await notes("prod.yaml a.env -", "hosts:\n  first: [yes]\n")).toMatch(
      new RegExp(
        "^proa: warning: a.env: a value replaces the mapping of an earlier input: app/db\n" +
          "proa: warning: stdin: a mapping replaces the value of an earlier input: app/hosts\n" +
          "prod.yaml: no keys for 1 null values: cache\n$",
      ),
    );
    expect(await notes("tree -", "Title\n\nkey,value\na,1\na,2\n")).toMatch(
      /^stdin: the header .*\nstdin: line 5 has .*\n$/,
    );
  }));

test("--document leaves a layer with one document whole, but some layer must have that document", () =>
  withFiles(async ({ merge }) => {
    const stream = "a: 1\n---\na: 2\n";
    expect(await merge("- comment.yaml one.yaml one.properties --document 2", stream)).toBe("a=2 b=1 c=1");
    expect(await merge("- one.yaml --document 3", stream)).toContain(
      "stdin: Cannot import: the input has no document 3",
    );
    expect(await merge("one.yaml one.properties --document 2")).toContain("no input has the document 2");
    expect(await merge("one.yaml one.properties --document 1")).toBe("b=1 c=1");
  }));

test("a .json file that may be one record or settings is rejected", () =>
  withFiles(async ({ merge }) => {
    for (const files of ["pair.json", "one.yaml pair.json"])
      expect(await merge(files)).toMatch(/one record or settings.*--flatten.*exit 2$/s);
    expect(await merge("pair.json --from proa")).toBe("k=v");
    expect(await merge("one.yaml pair.json --flatten")).toBe("b=1 key=k value=v");
    expect(await merge("one.yaml pairs.json")).toBe("b=1 k=v l=w");
  }));

test("a key of more than 100 levels is refused only with several layers", () =>
  withFiles(async ({ apply }) => {
    const deep = (levels: number): string => `a${"/a".repeat(levels - 1)}=1`;
    expect(await apply("- one.yaml --from properties --dry-run", deep(101))).toContain("more than 100 levels");
    expect(await apply("- one.yaml --from properties --dry-run", deep(100))).toContain("+ app/a/a");
    expect(await apply("- --from properties --dry-run", deep(101))).toContain("+ app/a/a");
  }));
