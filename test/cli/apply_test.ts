/** What `kv apply` prints, and which inputs it refuses. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type SingleNodeOptions, targetFlags, withSingleNode } from "../cluster/single_node.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { enableUsers, passwords } from "../service/users.ts";
import { commandsWith } from "./in_process.ts";

function withCommands(body: (scene) => Promise<void>, options: SingleNodeOptions = {}): Promise<void> {
  return inTempDirectory((cwd) =>
    withSingleNode(options, (node) => {
      const proa = commandsWith({ cwd, env: { PROA_ENDPOINTS: node.endpoint, PROA_TIMEOUT: "30s" } });
      return body({ node, proa, cwd, save: (name, content) => writeFileSync(join(cwd, name), content) });
    }),
  );
}

test("a plan hides values and reports drift, and its apply prints an undo of one revision", () =>
  withCommands(async ({ proa, save }) => {
    save("app.yaml", "db:\n  host: db2\n  password: s3cret\nsame: 1\n");
    await proa("proa kv apply - --prefix app/", "db:\n  host: db1\nport: 80\nsame: 1\n");
    const lines = "~ app/db/host\n+ app/db/password\n- app/port\n";
    const apply = "proa kv apply app.yaml --prefix app/";
    expect(await proa(`${apply} --dry-run --exit-code`)).toEndWith(
      `${lines}would add 1, change 1, delete 1 rev=2\nexit 7`,
    );
    expect(await proa(`${apply} --dry-run`)).toStartWith("to apply this plan, replace --dry-run by --if-rev 2\n");
    expect(await proa(`${apply} --dry-run --values`)).toContain("~ app/db/host\n    -db1\n    +db2\n");
    const changes = JSON.parse(await proa(`${apply} --dry-run --values --json`)).changes;
    expect(changes.at(-1)).toEqual({ type: "deleted", key: "app/port", before: "80", source: null });
    const undo = `proa kv revert --prefix app/ --rev 2 --until 3 ${targetFlags}`;
    expect(await proa(`${apply} --if-rev 2`)).toBe(
      `${lines}added 1, changed 1, deleted 1 rev=3 deployment=2\nundo: ${undo}\n`,
    );
    expect(await proa(`${apply} --dry-run --exit-code`)).toBe("no changes rev=3\n");
    expect(JSON.parse(await proa(`${apply} --json`))).not.toHaveProperty("undo");
    expect(await proa(undo)).toBe("restored 2 keys, deleted 1 rev=4\n");
    expect(await proa(apply)).toEndWith("exit 6");
    expect(JSON.parse(await proa(`${apply} --no-fail-on-hotfix --json`))).toEqual({
      ...{ dry_run: false, from: "yaml", revision: 5, added: 1, changed: 1, deleted: 1, unchanged: 1, skipped: [] },
      deployment: 3,
      changes: [
        { type: "changed", key: "app/db/host", source: "app.yaml" },
        { type: "added", key: "app/db/password", source: "app.yaml" },
        { type: "deleted", key: "app/port", source: null },
      ],
      inputs: [{ source: "app.yaml", from: "yaml" }],
      sources: ["app/db/host", "app/db/password", "app/same"].map((key) => ({ key, source: "app.yaml" })),
      hotfixes: ["db/host", "db/password", "port"].map((name) => expect.objectContaining({ key: `app/${name}` })),
      undo: `proa kv revert --prefix app/ --rev 4 --until 5 ${targetFlags}`,
    });
  }));

test("a user with a grant on the prefix applies, and learns who has changed a key since the plan", () =>
  withCommands(
    async ({ node, proa, save }) => {
      await enableUsers(node);
      const as = (user: string, line: string) => proa(`PROA_USER=${user}:${passwords[user]} proa ${line}`);
      save("app.env", "HOST=db1\nPORT=80\n");
      const apply = "kv apply -f app.env --prefix app/";
      expect(await as("reader", `${apply} --dry-run -q`)).toEndWith("would add 2, change 0, delete 0 rev=1\n");
      expect(await as("reader", apply)).toMatch(
        /: proa role grant reading readwrite --prefix app\/ --user root --space default --cluster-id \S+\nexit 8$/,
      );
      expect(await as("writer", `${apply} --if-rev 1 -q`)).toBe("");
      await as("root", "put app/HOST s3cret");
      await as("root", "del app/PORT");
      const refusal = await as("writer", `${apply} --if-rev 2`);
      expect(refusal).toMatch(
        /^app\/PORT was deleted by root .*\(revision 4\)\napp\/HOST was written by root .*exit 6$/s,
      );
      expect(refusal).not.toContain("s3cret");
      const json = (await as("writer", `${apply} --if-rev 3 --json`))
        .split("\n")
        .find((line) => line.includes("conflicts"));
      expect(JSON.parse(json).conflicts).toMatchObject([
        { type: "delete", key: "app/PORT", author: "root", revision: 4 },
      ]);
      expect(await as("writer", "get app/HOST")).toBe("s3cret");
    },
    { hasFastPasswords: true },
  ));

const inputs: Record<string, string | Uint8Array> = {
  "crlf.yaml": "\uFEFFdb:\r\n  port: 0080\r\n  hosts: [a, b]\r\n  user:\r\n",
  "utf16.env": Buffer.from("\uFEFFexport CITY='Köln'\nCITY=Bonn # later\n", "utf16le"),
  "a.toml": '[db]\nport = 5432\nname = "x"\n',
  "a.ini": "[db]\nname = 'Order #5'\n",
  "a.properties": "a.b = 1\\\n  2\n",
  "sheet.csv": "Prices\n\nkey;value;if_absent\nseed;new;true\nfresh;007;true\n",
  "lock.jsonl":
    '{"key":"a","value":"1","lease":5}\n{"key":"b","value":"1"}\n{"key":"e/694d7c8f1a2b3c4d","value":"","lease":7587857847432395853}\n',
  "nested.json": '{"db":{"port":1}}',
  "merge.yaml": "a: 1\n<<<<<<< HEAD\nb: 2\n=======\nb: 3\n>>>>>>> main\n",
  "cut.json": '{"a":"1","b":',
  "cut.jsonl": '{"format":"proa-export","version":1,"revision":3}\n{"key":"a","value":"1"}\n',
  "long.env": `${"K".repeat(9000)}=1\n`,
};

test("each input gives the keys or the refusal of kv import", () =>
  withCommands(async ({ proa, save, cwd }) => {
    for (const [name, content] of Object.entries(inputs)) save(name, content);
    mkdirSync(join(cwd, "config/.git"), { recursive: true });
    for (const name of ["config/nginx.conf", "config/.git/HEAD"]) save(name, "a\r\n");
    const refused: string[] = [];
    for (const name of [...Object.keys(inputs), "config"]) {
      const outcomeOf = async (verb: string, flags: string): Promise<readonly string[]> => {
        await proa("proa kv apply - --prefix app/ -q --no-fail-on-hotfix", "seed: old\nstale: 1\n");
        const output = await proa(`proa kv ${verb} ${name} --prefix app/ ${flags}`);
        const error = /proa: error: .*exit \d+$/s.exec(output)?.[0].replaceAll("kv apply", "kv import");
        return [name, error, await proa("proa ls --values")];
      };
      const applied = await outcomeOf("apply", "");
      expect(applied).toEqual(await outcomeOf("import", "--delete"));
      if (applied[1] !== undefined) refused.push(name);
    }
    expect(refused).toEqual(["merge.yaml", "cut.json", "cut.jsonl", "long.env"]);
  }));

test("an empty input or prefix is refused, also with --yes", () =>
  withCommands(async ({ proa }) => {
    await proa("proa kv apply - --prefix app/", "a: 1\nb: 2\nc: 3\n");
    const refusals = [
      ...["", "# only a comment\n", "a:\n", "{}"].map((input) => ["--prefix app/", input, "has no keys"]),
      ["--prefix ''", "a: 1", "the prefix is empty"],
      ["--prefix app", "a: 1", "also covers keys such as app2/a"],
      ["", "a: 1", "--prefix is required"],
      ["--prefix app/ --exit-code", "a: 1", "needs --dry-run"],
      ["--prefix app/", "key,value,ttl\na,1,30s\n", "app/a has a ttl"],
    ];
    for (const [flags, input, reason] of refusals)
      expect(await proa(`proa kv apply - ${flags} --yes`, input)).toMatch(new RegExp(`${reason}.*exit 2$`, "s"));
  }));

test("a hotfix fails an apply and its plan with 6, a drift check with 7, and the hint overwrites it", () =>
  withCommands(async ({ node, proa }) => {
    const apply = (flags: string) => proa(`proa kv apply - --prefix app/ ${flags}`, "a: 1\nb: 2\n");
    await proa("proa kv apply - --prefix app/", "a: 1\nb: 1\n");
    await node.client.put("app/a", "7", { message: "INC-7" });
    for (const flags of ["", "-q", "--yes", "--json", "--dry-run", "--if-rev 3 --fail-on-hotfix"])
      expect([flags, await apply(flags)]).toEqual([flags, expect.stringMatching(/^(?=.*INC-7).*--if-rev 3.*exit 6$/s)]);
    expect(await apply("--dry-run")).toContain("~ app/a\n~ app/b\n");
    expect(await apply("--dry-run --exit-code")).toEndWith("exit 7");
    expect(await apply("--fail-on-hotfix --no-fail-on-hotfix")).toEndWith("exit 2");
    expect(await apply("--if-rev 3")).toMatch(/^hotfix: app\/a was written.*changed 2, deleted 0 rev=4 /s);
  }));

test("a key with a lease or a false if_rev fails an apply", () =>
  withCommands(async ({ node, proa }) => {
    await proa("proa kv apply - --prefix app/", "a: 1\n");
    await node.client.put("app/held", "1", { ttlMs: 600_000 });
    for (const [input, reason] of [
      ["a: 2\nheld: 2\n", "with a lease.*: app/held"],
      ["key,value,if_rev\na,2,9\nb,1,\n", "if_rev .*: app/a"],
    ]) {
      const apply = (flags: string) => proa(`proa kv apply - --prefix app/ ${flags}`, input);
      for (const flags of ["-q", "--dry-run", "--if-rev 3"])
        expect(await apply(flags)).toMatch(new RegExp(`${reason}.*exit 6$`, "s"));
      expect(await apply("--dry-run --exit-code")).toEndWith("exit 7");
    }
    expect(await node.client.revision()).toBe(3);
  }));

test("the plan over a key with a lease counts that key, and advises a put without the TTL", () =>
  withCommands(async ({ node, proa }) => {
    await node.client.put("app/workers", "8");
    await node.client.put("app/workers", "16", { ttlMs: 600_000 });
    const plan = await proa("proa kv apply - --prefix app/ --dry-run", "workers: 8\n");
    expect(plan).toContain("would add 0, change 0, delete 0, cannot write 1 rev=3\n");
    const hint = "put these keys again without a TTL, or remove them from the input";
    expect(plan).toContain(hint);
    expect(await node.client.apply("app/", { workers: 8 }).catch((error) => error.hint)).toBe(hint);
  }));

test("a false if_rev fails an import, unless the key has the value", () =>
  withCommands(async ({ node, proa }) => {
    await node.client.put("app/a", "1");
    for (const flags of ["", "--delete", "--dry-run"]) {
      const run = (value: number) => proa(`proa kv import --prefix app/ ${flags}`, `key,value,if_rev\na,${value},9\n`);
      expect(await run(2)).toMatch(/if_rev .*: app\/a.*exit 6$/s);
      expect(await run(1)).not.toContain("exit");
    }
  }));

test("a truncated input fails an apply, an import with --delete, and their plans", () =>
  withCommands(async ({ proa }) => {
    const settings = (count: number): string => Array.from({ length: count }, (_, at) => `K${at}=1\n`).join("");
    for (const line of ["proa kv apply - --prefix a/", "proa kv import --delete --prefix b/"]) {
      await proa(line, settings(40));
      for (const flags of ["", "--yes", "--dry-run", "--allow-empty-input"])
        expect(await proa(`${line} ${flags}`, settings(3))).toMatch(/37 of 40 keys.*--allow-shrink.*exit 6$/s);
      expect(await proa(line, settings(20))).toContain("deleted 20");
      expect(await proa(`${line} --allow-shrink`, settings(7))).toContain("deleted 13");
      expect(await proa(`${line} --allow-empty-input`, "")).toContain("deleted 7");
    }
  }));

test("the hint of each guard names an option that lifts only that guard", () =>
  withCommands(async ({ proa }) => {
    const optionFor = async (line: string, input: string) => /hint: .*add (--[a-z-]+)/.exec(await proa(line, input))[1];
    for (const [verb, prefixes] of [
      ["import --delete", ["''", "app"]], // first, because its keys would be hotfixes of a deployed prefix
      ["apply -", ["''", "app"]],
    ] as const) {
      for (const prefix of prefixes) {
        const line = `proa kv ${verb} --prefix ${prefix}`;
        const forPrefix = await optionFor(line, "a: 1\n");
        expect(await proa(`${line} ${forPrefix} -q`, "a: 1\n")).not.toContain("exit");
        const forInput = await optionFor(`${line} ${forPrefix}`, "");
        expect(await proa(`${line} ${forInput}`, "")).toEndWith("exit 2");
        expect(await proa("proa ls --count")).toBe("1\n");
        await proa(`${line} ${forPrefix} ${forInput}`, "");
        expect(await proa("proa ls --count")).toBe("0\n");
      }
    }
    expect(await proa("proa kv apply - --prefix '' --allow-unseparated-prefix", "a: 1\n")).toEndWith("exit 2");
    expect(await proa("proa kv apply - --prefix '' --yes", "")).toEndWith("exit 2");
    for (const prefix of ["''", "app"])
      expect(await proa(`proa kv import --prefix ${prefix} -y`, "a: 1")).toEndWith("exit 2");
  }));

test("a written null deletes a key, and is called skipped only if it deletes none", () =>
  withCommands(async ({ node, proa, save }) => {
    save("app.yaml", "host: db1\npassword: null\npool: ~\nunset:\nlist: [{a: ~}]\n");
    save("app.json", '{"host":"db1","password":null,"pool":null,"unset":null,"list":[{"a":null}]}');
    for (const line of ["apply app.yaml", "apply app.json", "import app.yaml --delete"]) {
      await node.client.apply("app/", { host: "db1", password: "1", pool: { size: 1 } });
      expect(await proa(`proa kv ${line} --prefix app/`)).toMatch(
        /^(?!.*warning).*no keys for 1 null values: unset\n/s,
      );
      expect(await proa("proa ls --values")).toBe('app/host\tdb1\napp/list\t[{"a":null}]\n');
    }
    expect(await proa("proa kv import app.yaml --prefix app/")).toStartWith("no keys for 3 null values");
  }));

test("a blank value or a skipped file deletes no key", () =>
  withCommands(async ({ node, proa, save, cwd }) => {
    const { revision } = await node.client.apply("app/", { host: "db1", pw: "1", db: { pw: "1" }, ".git/HEAD": "1" });
    mkdirSync(join(cwd, "tree/.git"), { recursive: true });
    save("tree/host", "db1");
    for (const verb of ["apply", "apply --dry-run", "import --delete", "import --delete --dry-run"]) {
      for (const [input, key] of [
        ["host: db1\npw:\n", "pw"],
        ["host: db1\ndb:\n  pw: # secret\n", "db/pw"],
        ["host: db1\ndb:\n", "db/pw"],
        ["host: db1\ndb: {pw: }\n", "db/pw"],
        ["host: db1\nold: &unset\npw: *unset\n", "pw"],
        ["apiVersion: v1\nkind: Secret\nstringData:\n  host: db1\n  pw:\n", "pw"],
      ])
        expect(await proa(`proa kv ${verb} - --prefix app/`, input)).toMatch(
          new RegExp(`are blank: app/${key}\n.*exit 6$`, "s"),
        );
      expect(await proa(`proa kv ${verb} tree --prefix app/`)).toMatch(/their files: app\/.git\/HEAD\n.*exit 6$/s);
    }
    expect(await node.client.revision()).toBe(revision);
    expect(await proa("proa kv apply tree --prefix new/")).toStartWith("skipped .git\n");
  }));

test("an unquoted blank of .env or INI replaces no stored value, but empty quotes do", () =>
  withCommands(async ({ node: { client }, proa }) => {
    const reset = () => client.apply("app/", { a: 1, pw: "s3cret", none: "" }, { failOnHotfix: false });
    for (const verb of ["apply", "import", "import --delete"]) {
      for (const from of ["env", "ini"]) {
        const run = (pw: string, flags = "") =>
          proa(`proa kv ${verb} - --prefix app/ --from ${from} ${flags}`, `a=2\nnone=\nnew=\npw=${pw}\n`);
        const { revision } = await reset();
        for (const refusal of [await run(""), await run(" # unset"), await run("", "--dry-run")])
          expect(refusal).toMatch(/are blank: app\/pw\n.*write "".*exit 6$/s);
        expect(await client.revision()).toBe(revision);
        expect(await run('""')).not.toContain("exit");
        expect(await proa("proa kv ls --values")).toBe("app/a\t2\napp/new\t\napp/none\t\napp/pw\t\n");
      }
    }
    const exported = await proa("proa kv export --prefix app/ --format env -q");
    await reset();
    expect(await proa("proa kv import --prefix app/ --if-absent", "pw=\n")).not.toContain("exit");
    for (const verb of ["apply", "import"])
      expect(await proa(`proa kv ${verb} - --prefix app/`, "pw=\npw=later\n")).not.toContain("exit");
    expect(await proa("proa kv import --prefix app/", exported)).not.toContain("exit");
  }));

test("a blank of properties or a table replaces no stored value, but a bare name or empty quotes do", () =>
  withCommands(async ({ node: { client }, proa }) => {
    for (const verb of ["apply", "import", "import --delete"])
      for (const [from, blank, empty] of [
        ["properties", "pw=\n", "pw\n"],
        ["properties", "pw \n", "pw"],
        ["csv", 'note,key,value\n"a,b",pw,\n', 'note,key,value\n"a,b",pw,""\n'],
        ["tsv", "key\tvalue\npw\t\n", 'key\tvalue\npw\t""\n'],
      ]) {
        await client.apply("app/", { pw: "s3cret" }, { failOnHotfix: false });
        const run = (text: string) => proa(`proa kv ${verb} - --prefix app/ --from ${from}`, text);
        expect(await run(blank)).toMatch(/are blank: app\/pw\n.*exit 6$/s);
        for (const text of [empty, blank]) expect(await run(text)).not.toContain("exit");
        expect((await client.get("app/pw")).text).toBe("");
      }
  }));

test("a YAML list with a blank replaces no other stored value, but a list with a null does", () =>
  withCommands(async ({ node, proa }) => {
    const write = (verb: string, list: string) =>
      proa(`proa kv ${verb} - --prefix app/`, `old: &unset\nhosts:\n${list}\n`);
    for (const verb of ["apply", "import", "apply"]) expect(await write(verb, "  - ping:")).not.toContain("exit");
    for (const verb of ["apply", "import"])
      for (const list of ["  -\n  - b", "  - [a, *unset]", "  - name: a\n    pw:"])
        expect(await write(verb, list)).toMatch(/are blank: app\/hosts\n.*null in a list\nexit 6$/s);
    await write("apply", '  - null\n  - ""');
    expect((await node.client.get("app/hosts")).text).toBe('[null,""]');
  }));

test("an entry of a flow mapping without a colon is an error that does not quote the entry", () =>
  withCommands(async ({ proa }) => {
    for (const entry of ["pw: ab,s3cret", "pw:s3cret", "pw: ab,s3cret,s3cret"])
      expect(await proa("proa kv apply - --prefix app/", `db: {host: a,\n  ${entry}}\n`)).toMatch(
        /^(?!.*s3cret)proa: error: Cannot import line 2: .*exit 2$/s,
      );
  }));

test("an error of the input quotes a value only with --values", () =>
  withCommands(async ({ proa }) => {
    const inputs = ["pw: *s3cret", "pw: !s3cret x", "pw: |s3cret", "key,value\npw,a,s3cret", "s3cret", "pw,s3cret"];
    for (const input of inputs) {
      const apply = `proa kv apply - --prefix app/ ${input.startsWith("pw,") ? "--from csv" : ""}`;
      expect(await proa(`${apply} --values`, input)).toContain("s3cret");
      expect(await proa(apply, input)).toMatch(/^(?!.*s3cret)proa: error: Cannot import line \d.*exit 2$/s);
    }
  }));

test("an undo that exceeds one revision changes nothing, unless it is told to take several", () =>
  withCommands(async ({ node, proa }) => {
    for (const name of ["a", "b"]) await node.client.put(`app/${name}`, "x".repeat(4_000_000), { large: true });
    const { undo } = JSON.parse(await proa("proa kv apply - --prefix app/ --if-rev 3 --json", "a: 1\nb: 1\n"));
    expect(await proa(undo)).toMatch(/--no-atomic.*exit \d+$/s);
    expect(await node.client.revision()).toBe(4);
    expect(await proa(`${undo} --no-atomic`)).toContain("restored 2 keys");
  }));
