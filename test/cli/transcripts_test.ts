/** Every subcommand and every route is covered end to end, by a transcript in test/e2e or by a test that is listed here. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { commands } from "../../cli/commands/index.ts";
import { stepsOf } from "../e2e/transcript.ts";
import { routesWith } from "../../src/protocols/rest/routes.ts";

const folder = join(dirname(dirname(fileURLToPath(import.meta.url))), "e2e");

/** The commands of a transcript, all in one text. */
const commandsIn = (name: string): string =>
  stepsOf(readFileSync(join(folder, name), "utf8"))
    .map(({ command }) => command)
    .join("\n");

/** Verbs that have end-to-end tests of their own: the file, and how it names the verb. */
const elsewhere: Readonly<Record<string, readonly [file: string, words: string]>> = {
  demo: ["local_demo.ts", 'spawn(proaBinary(), ["demo"'],
  etcd: ["as_etcd_test.ts", '[proa, "etcd"]'],
  "demo up": ["demo_test.ts", "demo up"],
  "demo status": ["local_demo.ts", "demo status"],
  "demo env": ["demo_test.ts", "demo env"],
  "demo logs": ["demo_test.ts", "demo logs"],
  "demo kill": ["demo_test.ts", "demo kill"],
  "demo restart": ["demo_test.ts", "demo restart"],
  "demo pause": ["../long/faults_test.ts", "demo pause"],
  "demo resume": ["../long/faults_test.ts", "demo resume"],
  "demo partition": ["../long/faults_test.ts", "demo partition"],
  "demo delay": ["../long/faults_test.ts", "demo delay"],
  "demo drop": ["../long/faults_test.ts", "demo drop"],
  "demo heal": ["../long/faults_test.ts", "demo heal"],
  "lab run": ["lab_test.ts", "lab run"],
  ui: ["ui_test.ts", 'json("ui'],
  "demo down": ["local_demo.ts", "demo down"],
  "node repair": ["../long/alarms_test.ts", "proa node repair"],
  "node recover": ["recover_test.ts", "proa node recover"],
  "node reset-password": ["provisioning_test.ts", "proa node reset-password"],
  "cert rotate": ["ca_rotation_test.ts", "proa cert rotate"],
  "token create": ["provisioning_test.ts", "proa token create"],
  "token ls": ["provisioning_test.ts", "proa token ls"],
  "token revoke": ["provisioning_test.ts", "proa token revoke"],
  "kv edit": ["keys_test.ts", "proa kv edit"],
  "kv diff": ["keys_test.ts", "proa kv diff"],
  "kv revert": ["keys_test.ts", "proa kv revert"],
  run: ["keys_test.ts", "proa run"],
  shell: ["keys_test.ts", "proa shell"],
  bench: ["bench_test.ts", '"bench"'],
  probe: ["probe_test.ts", '"probe"'],
  sim: ["../long/sim/command_test.ts", '"sim"'],
};

test("every subcommand is covered by test/e2e/verbs.txt or by another end-to-end test", () => {
  const walked = commandsIn("verbs.txt");
  const missing = commands
    .map(({ path }) => path.join(" "))
    .filter((verb) => !new RegExp(`\\bproa ${verb}\\b`).test(walked) && !Object.hasOwn(elsewhere, verb));
  expect(
    missing.map((verb) => `proa ${verb} is not walked: add lines to test/e2e/verbs.txt with what it prints`),
  ).toEqual([]);
});

test("every subcommand listed as tested elsewhere appears in that test file", () => {
  for (const [verb, [file, words]] of Object.entries(elsewhere))
    expect([verb, readFileSync(join(folder, file), "utf8").includes(words)]).toEqual([verb, true]);
});

test("every method of every route is covered by test/e2e/routes.txt", () => {
  const lines = commandsIn("routes.txt").split(/\n|; | \| /);
  const served = routesWith().flatMap(({ path, methods }) => Object.keys(methods).map((method) => ({ path, method })));
  const missing = served.filter(({ path, method }) => !lines.some((line) => asks(line, method, path)));
  expect(
    missing.map(
      ({ path, method }) => `${method} ${path} is not walked: add lines to test/e2e/routes.txt with what it answers`,
    ),
  ).toEqual([]);
});

/** Whether a command of the shell sends such a request by curl. */
function asks(line: string, method: string, path: string): boolean {
  const [, target = ""] = /"\$URL(\/[^"?]*)/.exec(line) ?? [];
  const pattern = path.split(/\{[^}]*\}/).map((part) => part.replaceAll(".", "\\."));
  const isThere = new RegExp(`^${pattern.join("[^?]+")}$`).test(target);
  const typed = / -X ([A-Z]+)( |$)/.exec(line)?.[1];
  return isThere && (typed ?? (/ -d | --data/.test(line) ? "POST" : "GET")) === method;
}
