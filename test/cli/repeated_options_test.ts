/** No command ignores an option, a repeated option or an empty value. The cases come from the command table. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { readFlags } from "../../cli/commands/etcd/sources.ts";
import { commands } from "../../cli/commands/index.ts";
import { type Command, kebabCase } from "../../cli/parser/command.ts";
import { parseCommandLine } from "../../cli/parser/command_line.ts";
import { globalOptions } from "../../cli/parser/global_options.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";

const sampleArguments = { links: "1-2", delay: "1s", share: "1%", ttl: "1s" };
const proa = commandsWith({});

/** Parses the command with an option that is given once for each value. */
function parseWith({ path, args }: Command, name: string, values: readonly string[]) {
  const required = Object.entries(args)
    .filter(([, { arity }]) => arity === "required")
    .map(([argument, { words }]) => words[0] ?? sampleArguments[argument] ?? "1");
  return parseCommandLine([...path, ...required, ...values.map((value) => `--${kebabCase(name)}=${value}`)], commands);
}

const get = commands.find(({ path }) => path.join(" ") === "kv get");
const options = [
  ...commands.flatMap((command) => Object.entries(command.options).map(([name, spec]) => ({ command, name, spec }))),
  ...Object.entries(globalOptions).map(([name, spec]) => ({ command: get, name, spec })),
].filter(({ command, spec }) => spec.placeholder !== null && command.hasOwnParser !== true);

test("every option with different values accumulates or is rejected", () => {
  for (const { command, name, spec } of options.filter(({ spec }) => spec.accumulates !== true))
    expect(() => parseWith(command, name, ["1", "2"]), `${command.path.join(" ")} ${spec.description}`).toThrow(
      `--${kebabCase(name)} was given more than once`,
    );
  const optionsOf = (line: string) => parseCommandLine(line.split(" "), commands).input.options;
  expect(optionsOf("user add ada --role a,b --role c").role).toEqual(["a", "b", "c"]);
  expect(optionsOf("node start --tls-san a --tls-san b;c").tlsSan).toEqual(["a", "b", "c"]);
  expect(optionsOf("run --prefix a/ --prefix b/").prefix).toEqual(["a/", "b/"]);
  expect(optionsOf("del --prefix a --prefix a -q -q --space s --space s").prefix).toBe("a");
});

test("an empty value never selects a default", async () => {
  const meaningful = [
    "prefix",
    "start",
    "end",
    "key",
    "search",
    "value",
    "default",
    "keyColumn",
    "valueColumn",
    "message",
  ];
  for (const { command, name } of options.filter(({ name, spec }) => !meaningful.includes(name) && !spec.valueOptional))
    expect(() => parseWith(command, name, [""]), `${command.path.join(" ")} ${name}`).toThrow("empty");
  for (const line of ["lock '' -- true", "locks ''", "context use ''", "backup ls ''", "get a --context ''"])
    expect(await proa(`proa ${line}`)).toMatch(/it is empty.*exit 2$/s);
});

test("a command that does not connect rejects the options of a connection, but not their variables", async () => {
  for (const flag of ["-e a:1", "--context a", "--cluster-id aaaaaa", "--ca a", "--cert a", "--key a", "--user a"])
    for (const command of ["backup restore file", "backup ls .", "log verify .", "demo status", "node stop"])
      expect(await proa(`proa ${command} ${flag}`)).toMatch(/connects to no cluster.*exit 2$/s);
  expect(await proa("proa node start -e a:1")).toMatch(/connects to no cluster.*exit 2$/s);
  expect(await proa("PROA_ENDPOINTS=a:1 proa version")).not.toContain("exit 2");
  for (const line of [
    "context add a -e a:1 --user a --cert a",
    "node start --user a --cert a",
    "cert show --context a",
  ])
    expect(parseCommandLine(line.split(" "), commands).kind).toBe("run");
});

test("a carriage return from a script with CRLF is rejected, except in the words of a program", async () => {
  const parse = (line: string) => parseCommandLine(line.split(" "), commands);
  for (const line of ["put k v\r", "put app\r/k v", "ls --json\r", "status\r", "lock a\r -- true", "put k -- -v\r"])
    expect(() => parse(line), line).toThrow("contains a carriage return");
  expect(parse("put k a\r\nb\r").input.args.value.text).toBe("a\r\nb\r");
  expect(parse("lock a printf b\r").input.args.cmd).toEqual(["printf", "b\r"]);
  for (const name of ["PROA_DATA", "PROA_USER", "PROA_PASSWORD"])
    expect(await commandsWith({ env: { [name]: "a\r" } })("proa version")).toMatch(/carriage return.*CRLF.*exit 2$/s);
});

test("an import rejects a path together with stdin", async () => {
  expect(await commandsWith({})("proa kv import a.yaml -f -")).toMatch(/either a path or --file.*exit 2$/s);
});

test("proa etcd notes a configuration file that a later one replaces", () =>
  inTempDirectory(async (directory) => {
    const path = join(directory, "etcd.yaml");
    writeFileSync(path, "name: a\n");
    expect((await readFlags(["--config-file", path], { ETCD_CONFIG_FILE: "other" })).notes).toEqual([]);
    expect((await readFlags(["--config-file", "other", "--config-file", path], {})).notes.join()).toContain(
      "more than once",
    );
  }));
