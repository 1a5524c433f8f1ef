/** Checks the repository against its automated rules, and tests that each rule detects a violation. */
import { describe, expect, test } from "bun:test";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { checkCode } from "./code_rules.ts";
import { checkFiles } from "./file_rules.ts";
import { checkCircles } from "./import_circles.ts";
import { checkImports } from "./import_rules.ts";
import { checkMessages, checkRepositoryPaths } from "./message_rules.ts";
import { checkBenchIndex, checkPages } from "./page_rules.ts";
import { parseSources, readProject, type Project, type Violation } from "./project.ts";

function check(project: Project, sources = parseSources(project)): readonly Violation[] {
  return [
    ...checkImports(project, sources),
    ...sources.flatMap(checkCode),
    ...sources.flatMap(checkMessages),
    ...checkRepositoryPaths(project, sources),
    ...checkFiles(project, sources),
    ...checkPages(project),
    ...checkBenchIndex(project),
  ];
}

test("the repository is tidy", () => {
  const project = readProject(dirname(dirname(dirname(fileURLToPath(import.meta.url)))));
  expect(project.size).toBeGreaterThan(30);
  const sources = parseSources(project);
  expect(check(project, sources)).toEqual([]);
  expect(checkCircles(sources)).toEqual([]);
});

/** A project in which nothing is wrong, and one of everything is there. */
const tidy: Readonly<Record<string, string>> = {
  "cli/bun.ts":
    '/** The entry. */\nimport { bun } from "../src/runtime/bun.ts";\nimport { run } from "./main.ts";\nrun(bun);\n',
  "cli/main.ts":
    '/** Runs a command. */\nimport { node } from "../src/store/groups/mod.ts";\nimport { parse } from "./parser/command_line.ts";\n' +
    'import { serve } from "../src/service/server.ts";\nexport const run = (runtime: unknown) => [node, parse, serve, runtime];\n',
  "cli/parser/command_line.ts":
    '/** The parser. */\nimport { Command } from "commander";\nexport const parse = Command;\n',
  "src/lib/assert.ts": "/** Assertions. */\nexport const assert = 1;\n",
  "src/raft/mod.ts": 'export * from "./raft.ts";\n',
  "src/raft/raft.ts": '/** The core. */\nimport { assert } from "../lib/assert.ts";\nexport const raft = assert;\n',
  "src/store/groups/mod.ts": 'export * from "./node.ts";\n',
  "src/store/groups/node.ts":
    '/** The driver. */\nimport { raft } from "../../raft/mod.ts";\nimport type { Storage } from "../../storage/storage.ts";\n' +
    "export const node = (storage: Storage) => [raft, storage];\n",
  "src/storage/storage.ts": "/** The port. */\nexport type Storage = number;\n",
  "src/service/server.ts":
    '/** The server. */\nimport { createServer } from "node:http";\nexport const serve = createServer;\n',
  "src/runtime/bun.ts": "/** Bun. */\nexport const bun = Bun.version;\n",
  "test/raft/raft_test.ts":
    'import { expect, test } from "bun:test";\nimport { raft } from "../../src/raft/mod.ts";\ntest("", () => expect(raft).toBe(1));\n',
};

/** What the rules say about the tidy project with some files exchanged or added. */
function violations(changes: Readonly<Record<string, string>>): readonly Violation[] {
  return check(new Map(Object.entries({ ...tidy, ...changes })));
}

/** The tidy project with one line more in one of its files. */
function withLine(path: string, line: string): readonly Violation[] {
  return violations({ [path]: `${tidy[path]}${line}\n` });
}

test("the sample project is tidy", () => {
  expect(violations({})).toEqual([]);
});

const forbiddenLines: readonly (readonly [name: string, path: string, line: string, complaint: string])[] = [
  [
    "reports raft importing the node",
    "src/raft/raft.ts",
    'import { node } from "../store/groups/mod.ts";',
    "may not use src/groups",
  ],
  [
    "reports lib importing raft",
    "src/lib/assert.ts",
    'import type { raft } from "../raft/mod.ts";',
    "may not name src/raft",
  ],
  [
    "reports the node importing a value from a port",
    "src/store/groups/node.ts",
    'import { x } from "../../storage/storage.ts";',
    "may not use",
  ],
  [
    "reports a re-export from a forbidden folder",
    "src/raft/raft.ts",
    'export * from "../store/groups/mod.ts";',
    "may not use src/groups",
  ],
  [
    "reports a dynamic import from a forbidden folder",
    "src/raft/raft.ts",
    'const x = import("../store/groups/mod.ts");',
    "may not use src/groups",
  ],
  [
    "reports an inline type import from a forbidden folder",
    "src/lib/assert.ts",
    'type X = import("../raft/mod.ts").raft;',
    "may not name",
  ],
  ["reports an inherited environment", "test/raft/raft_test.ts", 'import "node:child_process";', "children get"],
  ["reports a copied environment", "test/raft/raft_test.ts", "run({ ...process.env });", "children get"],
  ["reports a computed import", "src/raft/raft.ts", "const x = import(name);", "not a package"],
  ["reports src importing cli", "src/service/server.ts", 'import { run } from "../../cli/main.ts";', "may not import"],
  [
    "reports an import that bypasses mod.ts",
    "cli/main.ts",
    'import { raft } from "../src/raft/raft.ts";',
    "import src/raft/mod.ts",
  ],
  [
    "reports a type import that bypasses mod.ts",
    "cli/main.ts",
    'import type { R } from "../src/raft/raft.ts";',
    "import src/raft/mod.ts",
  ],
  [
    "reports a runtime import outside an entry point",
    "cli/main.ts",
    'import { bun } from "../src/runtime/bun.ts";',
    "choose a runtime",
  ],
  [
    "reports a built-in module in a pure folder",
    "src/raft/raft.ts",
    'import { readFileSync } from "node:fs";',
    "built-in module",
  ],
  [
    "reports a forbidden built-in module in storage",
    "src/storage/storage.ts",
    'import { Socket } from "node:net";',
    "built-in module",
  ],
  [
    "reports node:sqlite outside src/runtime",
    "src/service/server.ts",
    'import { DatabaseSync } from "node:sqlite";',
    "only src/runtime",
  ],
  [
    "reports an import of a Bun module",
    "src/service/server.ts",
    'import { Database } from "bun:sqlite";',
    "not a package",
  ],
  ["reports an unknown package", "src/service/server.ts", 'import express from "express";', "not a package"],
  [
    "reports commander outside its allowed files",
    "cli/main.ts",
    'import { Command } from "commander";',
    "may import this package",
  ],
  ["reports zod outside its allowed files", "src/raft/raft.ts", 'import { z } from "zod";', "may import this package"],
  [
    "reports msgpack outside its allowed files",
    "src/service/server.ts",
    'import { encode } from "@msgpack/msgpack";',
    "may import this package",
  ],
  [
    "reports sorted-btree outside its allowed files",
    "src/raft/raft.ts",
    'import BTree from "sorted-btree";',
    "may import this package",
  ],
  [
    "reports an import without a file extension",
    "src/raft/raft.ts",
    'import { assert } from "../lib/assert";',
    "does not exist",
  ],
  ["reports a package import in a test", "test/raft/raft_test.ts", 'import { z } from "zod";', "a test imports only"],
  [
    "reports a lifecycle hook in a test",
    "test/raft/raft_test.ts",
    'import { beforeEach } from "bun:test";',
    "not beforeEach",
  ],
  ["reports the Bun global", "src/service/server.ts", "Bun.serve({});", "may name Bun"],
  ["reports the Deno global", "cli/main.ts", "const x = typeof Deno;", "may name Deno"],
  ["reports import.meta.main", "src/service/server.ts", "if (import.meta.main) serve();", "import.meta.main"],
  ["reports Date.now in a pure folder", "src/raft/raft.ts", "const x = Date.now();", "Date.now"],
  ["reports new Date in a pure folder", "src/raft/raft.ts", "const x = new Date();", "new Date"],
  ["reports Date() in a pure folder", "src/raft/raft.ts", "const x = Date();", "Date()"],
  ["reports performance.now in a pure folder", "src/raft/raft.ts", "const x = performance.now();", "performance.now"],
  ["reports Math.random in a pure folder", "src/store/groups/node.ts", "const x = Math.random();", "Math.random"],
  ["reports setTimeout in a pure folder", "src/store/groups/node.ts", "setTimeout(node, 1);", "setTimeout"],
  [
    "reports setTimeout taken from globalThis",
    "src/store/groups/node.ts",
    "const { setTimeout: later } = globalThis;",
    "setTimeout",
  ],
  ["reports setInterval in a pure folder", "src/store/groups/node.ts", "setInterval(node, 1);", "setInterval"],
  ["reports setImmediate in a pure folder", "src/store/groups/node.ts", "setImmediate(node);", "setImmediate"],
  ["reports queueMicrotask in a pure folder", "src/store/groups/node.ts", "queueMicrotask(node);", "queueMicrotask"],
  ["reports console in a pure folder", "src/raft/raft.ts", 'console.log("here");', "console"],
  [
    "reports a dynamic import in a pure folder",
    "src/store/groups/node.ts",
    'const x = import("./node.ts");',
    "a lazy import",
  ],
  ["reports async in a pure folder", "src/raft/raft.ts", "const x = async () => 1;", "async"],
  ["reports await in a pure folder", "src/raft/raft.ts", "await 1;", "await"],
  ["reports for await in a pure folder", "src/raft/raft.ts", "for await (const x of y) z(x);", "for await"],
  ["reports Promise in a pure folder", "src/raft/raft.ts", "let x: Promise<number>;", "Promise"],
  ["reports a list spread into push", "cli/main.ts", "all.push(...page);", "overflows the stack"],
  ["reports the any type", "src/raft/raft.ts", "let x: any;", "any"],
  ["reports an enum", "cli/main.ts", "enum X { A }", "enum"],
  ["reports a default export", "cli/main.ts", "export default run;", "default export"],
  ["reports a default function export", "cli/main.ts", "export default function f() {}", "default export"],
  ["reports an export renamed to default", "cli/main.ts", "export { run as default };", "default export"],
  ["reports a ts-ignore comment", "cli/main.ts", "// @ts-ignore", "@ts-ignore"],
  ["reports a comment that disables ESLint", "cli/main.ts", "/* eslint-disable */", "eslint-disable"],
  ["reports a compatibility note without a release", "cli/main.ts", "// Older nodes omit it.", "name the release"],
  ["reports a to-do comment", "cli/main.ts", "// TO" + "DO later", "not for product code"],
  ["reports a machine-specific path", "cli/main.ts", 'const x = "/' + 'home/me/proa";', "names a machine"],
];

describe("violations of repository rules", () => {
  for (const [name, path, line, complaint] of forbiddenLines) {
    test(name, () => {
      const found = withLine(path, line);
      expect(found.length).toBeGreaterThan(0);
      expect(found[0]).toContain(complaint);
      expect(found[0]).toContain(`${path}:${tidy[path]?.split("\n").length}: `);
    });
  }

  for (const line of [
    'const x = error.message.includes("token");',
    "const x = /^Cannot/.test(error.hint ?? y);",
    'const x = error.message.toLowerCase().startsWith("cannot");',
    'const x = error.tried.some((each) => each.endsWith("refused"));',
    'for (const each of error.tried) use(each.split(": "));',
    'const x = String(error).replace("a", "b");',
    "const x = `${error}`.match(/a/);",
    'const x = error.message === "closed";',
    'const x = event.reason !== "going away";',
    'const gone = "going away"; const x = gone === event.reason;',
    'const { message: text } = error; const x = text.indexOf("a");',
    'const text = error["message"]; const x = text.includes("a");',
    'switch (error.message) { case "closed": }',
  ]) {
    test(`reports reading a message in ${line}`, () => {
      expect(withLine("cli/main.ts", line)).toEqual([
        "cli/main.ts:6: reads the text of a message: use a field of the error",
      ]);
      expect(withLine("src/runtime/bun.ts", line)).toEqual([]);
    });
  }

  for (const line of ['const x = "run proa node repair";', "const x = `then proa ${y}`;", "const x = proa`doctor`;"]) {
    test(`reports a command in the core in ${line}`, () => {
      expect(withLine("src/raft/raft.ts", line)).toEqual(["src/raft/raft.ts:4: the core names no command of the CLI"]);
      expect(withLine("src/service/server.ts", line)).toEqual([]);
    });
  }

  test("reports a path of the repository in a text for users", () => {
    for (const line of ['const x = "see docs/etcd";', "const x = `${y}: run deploy/image.sh`;", 'const x = "tls.md";'])
      expect(withLine("cli/main.ts", line).join()).toContain("users lack ");
    expect(violations({ "deploy/proa.service": "# See docs/systemd.md." })).toEqual([
      "deploy/proa.service:1: users lack docs/systemd.md: state the fact, or name proa help",
    ]);
    expect(withLine("cli/main.ts", 'const x = "keys under bench/"; // See docs/etcd.md.')).toEqual([]);
  });

  test("reports a file that is too long", () => {
    const long = `${tidy["src/raft/raft.ts"]}${"\n".repeat(500)}`;
    expect(violations({ "src/raft/raft.ts": long })).toEqual(["src/raft/raft.ts: 503 lines, the limit is 500"]);
  });

  test("reports a file name that is not snake_case", () => {
    const found = violations({ "test/raft/raftMore_test.ts": "" });
    expect(found).toEqual(["test/raft/raftMore_test.ts: names are snake_case"]);
  });

  test("reports a file without an opening comment", () => {
    const silent = 'import { assert } from "../lib/assert.ts";\nexport const raft = assert;\n';
    expect(violations({ "src/raft/raft.ts": silent })[0]).toContain("opens with a sentence");
    expect(violations({ "src/raft/raft.ts": `/** raft */\n${silent}` })[0]).toContain("opens with a sentence");
    expect(violations({ "src/raft/raft.ts": `// The core.\n${silent}` })).toEqual([]);
  });

  test("reports an unused file", () => {
    const found = violations({ "src/raft/old.ts": "/** What was. */\nexport const old = 1;\n" });
    expect(found).toEqual(["src/raft/old.ts: nothing uses this file"]);
  });

  test("reports an import cycle", () => {
    const project: Project = new Map([
      ["cli/main.ts", 'import { a } from "../src/a.ts";'],
      ["src/a.ts", 'import type { b } from "./b.ts";'],
      ["src/b.ts", 'import { lib } from "./lib.ts";\nexport * from "./c.ts";'],
      ["src/c.ts", 'const a = import("./a.ts");'],
      ["src/lib.ts", ""],
    ]);
    expect(checkCircles(parseSources(project))).toEqual([
      "src/a.ts: imports itself: src/a.ts → src/b.ts → src/c.ts → src/a.ts",
    ]);
  });

  test("reports an import that bypasses the mod.ts of a nested folder", () => {
    const tail = (use: string) => `/** The tail. */\nimport { x } from "../../${use}";\nexport const tail = x;\n`;
    const raft = (use: string) => `/** The core. */\nimport { tail } from "./log/${use}";\nexport const raft = tail;\n`;
    const nested = {
      "src/raft/log/mod.ts": 'export * from "./tail.ts";\n',
      "src/raft/log/tail.ts": tail("lib/assert.ts"),
      "src/raft/raft.ts": raft("mod.ts"),
    };
    expect(violations(nested)).toEqual([]);
    expect(violations({ ...nested, "src/raft/raft.ts": raft("tail.ts") })).toContain(
      'src/raft/raft.ts:2: across folders, import src/raft/log/mod.ts: "./log/tail.ts"',
    );
    expect(violations({ ...nested, "src/raft/log/tail.ts": tail("store/groups/mod.ts") })[0]).toContain(
      "may not use src/groups",
    );
    const node = `${tidy["src/store/groups/node.ts"]}export * from "../../raft/log/mod.ts";\n`;
    expect(violations({ ...nested, "src/store/groups/node.ts": node })[0]).toContain(
      "across folders, import src/raft/mod.ts",
    );
  });

  test("reports an upward import, even of a type or under an exception", () => {
    const file = (from: string) => `/** A part. */\nimport type { X } from "${from}";\nexport type Y = X;\n`;
    const found = violations({
      "src/net/tls/pem.ts": file("../../runtime/runtime.ts"),
      "src/runtime/runtime.ts": "/** The port. */\nexport type X = 1;\n",
      "src/sim/whole/run.ts": file("../../mod.ts"),
      "src/mod.ts": "/** The package. */\nexport type X = 1;\n",
    });
    expect(found.filter((text) => text.includes("higher layer"))).toEqual([
      'src/net/tls/pem.ts:2: src/tls may not name src/runtime, which is in a higher layer: "../../runtime/runtime.ts"',
      'src/sim/whole/run.ts:2: src/sim may not name src/mod.ts, which is in a higher layer: "../../mod.ts"',
    ]);
  });

  test("reports two exported classes with one name", () => {
    const [core, lib] = ["src/raft/raft.ts", "src/lib/assert.ts"];
    const line = "export class Log {}\n";
    expect(violations({ [core]: tidy[core] + line, [lib]: tidy[lib] + line })).toEqual([
      `${core}: ${lib} also exports a class Log`,
    ]);
  });

  test("reports a folder that is missing from the import rules", () => {
    const found = violations({
      "src/other/x.ts": '/** What else. */\nimport { assert } from "../lib/assert.ts";\nassert;\n',
    });
    expect(found[0]).toContain("do not know this folder");
  });

  test("reports a documentation page that names a missing file", () => {
    const page = "See `src/raft/raft.ts`, src/raft and [the core](../src/raft/raft.ts#log).\n";
    expect(violations({ "docs/map.md": page })).toEqual([]);
    const moved = violations({ "docs/map.md": `${page}See \`src/raft/log.ts\` and [the log](log.md).\n` });
    expect(moved).toEqual([
      "docs/map.md:2: names a file that does not exist: docs/log.md",
      "docs/map.md:2: names a file that does not exist: src/raft/log.ts",
    ]);
  });

  test("reports a link to a missing heading", () => {
    expect(violations({ "docs/map.md": "# The `log`\n[a](#the-log) [b](map.md#log)\n" })).toEqual([
      "docs/map.md:2: links to a heading that does not exist: docs/map.md#log",
    ]);
  });

  test("reports a mod.ts comment that names a missing file", () => {
    const tour = (name: string) => `/** The core is in \`${name}\`. */\nexport * from "./raft.ts";\n`;
    expect(violations({ "src/raft/mod.ts": tour("raft.ts") })).toEqual([]);
    expect(violations({ "src/raft/mod.ts": tour("log.ts") })).toEqual([
      "src/raft/mod.ts:1: names a file that does not exist: src/raft/log.ts",
    ]);
  });

  test("reports a benchmark that the index omits", () => {
    const bench = { "bench/README.md": "[a](a.ts)", "bench/a.ts": "", "bench/b.ts": "" };
    expect(violations(bench)).toEqual(["bench/b.ts: bench/README.md does not list this file"]);
  });

  test("reports a registry URL in the lockfile or the README", () => {
    expect(violations({ "package-lock.json": '{"resolved":"https://example.org"}' })[0]).toContain("registry");
    expect(violations({ "README.md": "npm --registry https://registry." + "npmjs.org" })[0]).toContain(
      "names a machine",
    );
  });
});

test("code that only resembles a violation is not reported", () => {
  const innocent = [
    "export const counts = { Promise: 1, console: 2, setTimeout: 3 };",
    "export const sum = counts.Promise + counts.console;",
    'export const words = "await any enum Bun.serve Date.now()";',
    'export const isLost = error.reason === "other_history" && error.hint !== "" && error.code.startsWith("NO_");',
    "export const text = `Cannot use this version of proa here: ${error.message}`;",
    "export interface Clock { now(): number; readonly fetch: number }",
  ];
  expect(withLine("src/raft/raft.ts", innocent.join("\n"))).toEqual([]);
  // A file that is run as a process is used by whoever names its path.
  const child = { "test/raft/child.ts": "", "test/raft/child_test.ts": 'const path = "./child.ts";\n' };
  expect(violations(child)).toEqual([]);
});
