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
    await proa("proa kv apply - --prefix app/", "db/host: db1\nport: 80\nsame: 1\n");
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
    expect(await proa(`${apply} --if-rev 2`)).toBe(`${lines}added 1, changed 1, deleted 1 rev=3\nundo: ${undo}\n`);
    expect(await proa(`${apply} --dry-run --exit-code`)).toBe("no changes rev=3\n");
    expect(JSON.parse(await proa(`${apply} --json`))).not.toHaveProperty("undo");
    expect(await proa(undo)).toBe("restored 2 keys, deleted 1 rev=4\n");
    expect(JSON.parse(await proa(`${apply} --json`))).toEqual({
      ...{ dry_run: false, from: "yaml", revision: 5, added: 1, changed: 1, deleted: 1, unchanged: 1, skipped: [] },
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
  "a.ini": "[db]\nname = Order #5\n",
  "a.properties": "a.b = 1\\\n  2\n",
  "sheet.csv": "Prices\n\nkey;value;if_absent\nseed;new;true\nfresh;007;true\n",
  "lock.jsonl":
    '{"key":"a","value":"1","lease":5}\n{"key":"e/694d7c8f1a2b3c4d","value":"","lease":7587857847432395853}\n',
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
        await proa("proa kv apply - --prefix app/ -q", "seed: old\nstale: 1\n");
        const output = await proa(`proa kv ${verb} ${name} --prefix app/ ${flags}`);
        const error = /proa: error: .*exit \d+$/s.exec(output)?.[0].replaceAll("kv apply", "kv import");
        return [name, error, await proa("proa ls --values")];
      };
      const applied = await outcomeOf("apply", "");
      expect(applied).toEqual(await outcomeOf("import", "--delete"));
      if (applied[1] !== undefined) refused.push(name);
    }
    expect(refused).toEqual(["nested.json", "merge.yaml", "cut.json", "cut.jsonl", "long.env"]);
  }));

test("an empty input or prefix is refused, and a prefix that shrinks is reported even with --quiet", () =>
  withCommands(async ({ node, proa }) => {
    await proa("proa kv apply - --prefix app/", "a: 1\nb: 2\nc: 3\n");
    const refusals = [
      ...["", "# only a comment\n", "a:\n", "{}"].map((input) => ["--prefix app/", input, "has no keys"]),
      ["--prefix ''", "a: 1", "the prefix is empty"],
      ["--prefix app", "a: 1", "would delete keys such as app2/a"],
      ["", "a: 1", "--prefix is required"],
      ["--prefix app/ --exit-code", "a: 1", "needs --dry-run"],
      ["--prefix app/", "key,value,ttl\na,1,30s\n", "app/a has a ttl"],
    ];
    for (const [flags, input, reason] of refusals)
      expect(await proa(`proa kv apply - ${flags}`, input)).toMatch(new RegExp(`${reason}.*exit 2$`, "s"));
    expect(await proa("proa kv apply - --prefix app/ -q", "a: 1\n")).toBe(
      "proa: warning: the number of keys has fallen from 3 to 1; if the input was incomplete, " +
        `undo: proa kv revert --prefix app/ --rev 2 --until 3 ${targetFlags}\n`,
    );
    await node.client.put("app/held", "1", { ttlMs: 600_000 });
    expect(await proa("proa kv apply - --prefix app/ -q", "a: 1\nheld: 2\n")).toEndWith("have a lease: app/held\n");
    expect(await proa("proa kv apply - --prefix app/ --dry-run --exit-code", "a: 1\nheld: 2\n")).toEndWith("exit 7");
    const conditional = await proa("proa kv apply - --prefix app/ -q", "key,value,if_rev\na,2,9\n");
    expect(conditional).toEndWith("their if_rev does not hold: app/a\n");
    expect(await proa("proa kv apply - --prefix app/ --yes", "")).toContain("added 0, changed 0, deleted 1 rev=5\n");
  }));

test("the hint of each guard names an option that lifts only that guard", () =>
  withCommands(async ({ proa }) => {
    const optionFor = async (line: string, input: string) => /hint: .*add (--[a-z-]+)/.exec(await proa(line, input))[1];
    for (const [verb, prefixes] of [
      ["apply -", ["''", "app"]],
      ["import --delete", ["app"]],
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
    expect(await proa("proa kv apply - --prefix '' --yes", "")).toStartWith("no changes");
  }));

test("a null or a skipped file is called skipped only if no key is deleted for it", () =>
  withCommands(async ({ node, proa, save, cwd }) => {
    save("app.yaml", "host: db1\npassword:\npool:\nunset:\n");
    save("app.json", '{"host":"db1","password":null,"pool":null,"unset":null}');
    mkdirSync(join(cwd, "tree/.git"), { recursive: true });
    save("tree/host", "db1");
    for (const line of ["apply app.yaml", "apply app.json", "import app.yaml --delete"]) {
      for (const key of ["host", "password", "pool/size"]) await node.client.put(`app/${key}`, "db1");
      const run = (flags: string): Promise<string> => proa(`proa kv ${line} --prefix app/ ${flags}`);
      const reason = "deleted, because the input has null for them: app/password, app/pool/size";
      expect(await run("--dry-run --json")).toContain(`{"warning":"these keys would be ${reason}"}`);
      const output = await run("");
      expect(output).toContain(`proa: warning: these keys were ${reason}\n`);
      expect(output).toContain("skipped 1 null values: unset\n");
    }
    await node.client.put("app/password", "1");
    expect(await proa("proa kv import app.yaml --prefix app/")).toStartWith("skipped 3 null values");
    expect(await proa("proa kv apply tree --prefix app/")).toStartWith("skipped .git\n");
    await node.client.put("app/.git/HEAD", "1");
    expect(await proa("proa kv apply tree --prefix app/")).toStartWith(
      "proa: warning: these keys were deleted, because proa does not read their files: app/.git/HEAD\n",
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

test("an apply warns if its undo exceeds one request", () =>
  withCommands(async ({ node, proa }) => {
    for (const name of ["a", "b"]) await node.client.put(`app/${name}`, "x".repeat(4_000_000), { large: true });
    expect(await proa("proa kv apply - --prefix app/ -q", "a: 1\nb: 1\n")).toContain("an undo takes several revisions");
    const undo = "proa kv revert --prefix app/ --rev 3 --until 4";
    expect(await proa(`${undo} --dry-run`)).toContain("would take several revisions");
    const [warning, result] = (await proa(`${undo} --json`))
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect([warning, result]).toMatchObject([
      { warning: "the revert was too large for one revision, and took 2 revisions" },
      { restored: 2, revision: 6, revisions: 2 },
    ]);
    expect(await (await node.client.apply("app/", { a: "1" })).undo()).toEqual({ skipped: [], revisions: 2 });
  }));
