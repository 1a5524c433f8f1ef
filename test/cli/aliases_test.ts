/** Former names and synonyms run the same command as the current names, and stay hidden. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { commands } from "../../cli/commands/index.ts";
import { splitWords } from "../../cli/input/shell_words.ts";
import { configFileOf } from "../../cli/config/config_file.ts";
import { sourcedSettings, valuesOf } from "../../cli/config/resolve.ts";
import { resolveAliases } from "../../cli/parser/aliases.ts";
import { parseCommandLine } from "../../cli/parser/command_line.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const parse = (line: string) => parseCommandLine(splitWords(line), commands);

for (const [alias, current] of [
  ["snapshot save f --all", "backup save f --all"],
  ["-qe h:1 snapshot --json list", "-qe h:1 backup ls --json"],
  ["snapshot status --timeout 1s", "backup status --timeout 1s"],
  ["snapshot status --json f", "backup info f --json"],
  ["snapshot status -", "backup info -"],
  ["snapshot restore f --token=t --observers 2", "backup restore f --salt t --learners 2"],
  ["snapshot restore f --name=--token", "backup restore f --name=--token"],
  ["cluster set --plan 1 2", "cluster set-voters 1 2 --dry-run"],
  ["cluster set host-a,host-b", "cluster set-voters host-a,host-b"],
  ["cluster remove 3 --plan", "cluster remove 3 --dry-run"],
  ["demo --dir d cut --one-way 1-2", "demo partition --add --one-way 1-2 --dir d"],
  ["node start --listen-service 0.0.0.0", "node start --listen-client 0.0.0.0"],
  ["status --check", "cluster status --check"],
  ["history a", "kv history a"],
  ["edit a", "kv edit a"],
  ["kv list a", "kv ls a"],
  ["kv rm a", "kv del a"],
  ["user list", "user ls"],
  ["member list", "cluster members"],
  ["config use-context prod", "context use prod"],
  ["config get-contexts", "context ls"],
  ["config current-context", "context ls"],
  ["whoami", "auth status"],
  ["setnx a 1", "kv put a 1 --if-absent"],
  ["decr a", "kv incr a --by -1"],
  ["demo stop --wipe", "demo down --wipe"],
] as const) {
  test(`${alias} runs ${current}`, () => {
    expect(parse(alias).kind).toBe("run");
    expect(parse(alias)).toEqual(parse(current));
  });
}

test("arguments and option values that look like aliases are not rewritten", () => {
  for (const line of [
    "put snapshot status",
    "get status",
    "--context status kv ls",
    "kv put -- --plan 1",
    "node start --token t",
    "cluster set history_revisions=5",
    "cluster set",
    "lock list -- terraform --plan",
    "etcd --listen-service x",
  ])
    expect(resolveAliases(splitWords(line), commands)).toEqual(splitWords(line));
});

test("a guess that could change data does not run", () => {
  for (const line of [
    "rm a",
    "remove 3",
    "set a 1",
    "compact 3",
    "defrag",
    "undo a",
    "stop",
    "demo rm",
    "member remove 1",
  ])
    expect(() => parse(line)).toThrow(/unknown command/);
});

test("a suggested line starts a program only if the program follows --", () => {
  const hintOf = (line: string): string => {
    try {
      return parse(line).kind;
    } catch (error) {
      return error instanceof ProaError ? (error.hint ?? "") : String(error);
    }
  };
  for (const line of ["elect web me", "mutex web me", "acquire web me", "LOCK web me", "rn me"])
    expect(hintOf(line)).not.toMatch(/proa (?:lock|run) .*\bme\b/);
  expect(hintOf("elect web me")).toContain("proa lock web -- PROGRAM");
  expect(hintOf("mutex web -- make")).toEndWith("proa lock web -- make");
  expect(hintOf("rn -- make")).toEndWith("proa run -- make");
});

test("backup status takes no file", () => {
  expect(() => parse("backup status f")).toThrow("unexpected argument");
});

test("a renamed setting is read from its former variable and key, unless the current one is set", () =>
  inTempDirectory((directory) => {
    const config = join(directory, "node.toml");
    const read = (toml: string, env: Record<string, string> = {}) => {
      writeFileSync(config, toml);
      const values = valuesOf(sourcedSettings({ typed: {}, env, file: configFileOf({ config }, {}) }));
      return [values.listenClient?.host, values.learners];
    };
    expect(read('listen_service = "a"\nobservers = "4"')).toEqual(["a", [4]]);
    expect(read('listen_service = "a"\nlisten_client = "b"\nlearners = "5"')).toEqual(["b", [5]]);
    expect(read('listen_client = "b"', { PROA_LISTEN_SERVICE: "c", PROA_OBSERVERS: "6" })).toEqual(["c", [6]]);
    expect(read("", { PROA_LISTEN_SERVICE: "c", PROA_LISTEN_CLIENT: "d" })).toEqual(["d", undefined]);
  }));
