/** Command-line parsing, with a test command table and with the real table. */
import { describe, expect, test } from "bun:test";
import {
  command,
  flag,
  kebabCase,
  option,
  optional,
  optionOr,
  optionWithBare,
  required,
  rest,
} from "../../cli/parser/command.ts";
import type { Command } from "../../cli/parser/command.ts";
import { commands } from "../../cli/commands/index.ts";
import { parseCommandLine } from "../../cli/parser/command_line.ts";
import { firstSteps, helpPage } from "../../cli/parser/help.ts";
import { topicsOf } from "../../cli/parser/help_topics.ts";
import { keyOrPrefix } from "../../cli/parser/key_prefix.ts";
import { duration, integer, text } from "../../cli/parser/values.ts";
import { splitWords } from "../../cli/input/shell_words.ts";
import { ProaError } from "../../src/lib/errors.ts";

const table: readonly Command[] = [
  command({
    path: ["box", "put"],
    summary: "Put",
    args: { key: required(text, ""), value: optional(text, ""), more: rest(integer(0), "") },
    options: {
      ifRev: option("revision", integer(1), ""),
      force: flag("", "f"),
      level: optionOr("level", integer(1), "3", ""),
      watch: optionWithBare("interval", duration, "1s", ""),
    },
    examples: [],
  }),
  command({ path: ["box", "get"], summary: "Get", args: {}, options: {}, examples: [] }),
  command({ path: ["lab"], summary: "Lab", args: {}, options: {}, examples: [] }),
  command({ path: ["lab", "up"], summary: "Up", args: {}, options: {}, examples: [] }),
];

/** The command, arguments and options that a line means. */
function meaning(...argv: readonly string[]): unknown {
  const invocation = parseCommandLine(argv, table);
  if (invocation.kind !== "run") return invocation.kind === "version" ? "version" : [invocation.kind, invocation.path];
  const { args, options } = invocation.input;
  return { path: invocation.command.path.join(" "), args, options };
}

function globalsOf(...argv: readonly string[]): Record<string, unknown> {
  const invocation = parseCommandLine(argv, table);
  if (invocation.kind !== "run") throw new Error(invocation.kind);
  return { ...invocation.globals };
}

function mistake(...argv: readonly string[]): readonly [message: string, hint: string | undefined] {
  try {
    parseCommandLine(argv, table);
  } catch (error) {
    if (error instanceof ProaError && error.code === "USAGE" && error.exit === 2) return [error.message, error.hint];
    throw error;
  }
  throw new Error("it was accepted");
}

/** The meaning of `box put k` with other arguments and options. */
function boxPut(args: object, options: object = {}): unknown {
  return {
    path: "box put",
    args: { key: "k", value: undefined, more: [], ...args },
    options: { ifRev: undefined, force: false, level: 3, watch: undefined, ...options },
  };
}

describe("the command-line parser", () => {
  test("converts arguments and options to their types", () => {
    expect(meaning("box", "put", "k", "v", "1", "2", "--if-rev", "7", "-f", "--level=5", "--watch", "2s")).toEqual({
      path: "box put",
      args: { key: "k", value: "v", more: [1, 2] },
      options: { ifRev: 7, force: true, level: 5, watch: 2000 },
    });
  });

  test("allows optional arguments and option values to be omitted", () => {
    expect(meaning("box", "put", "k")).toEqual(boxPut({}));
    expect(meaning("box", "put", "k", "--watch")).toEqual(boxPut({}, { watch: 1000 }));
  });

  test("stops parsing options at --, wherever the options appear", () => {
    for (const argv of [
      ["box", "put", "--", "-k", "--force"],
      ["--json", "box", "put", "--", "-k", "--force"],
      ["box", "put", "--level", "3", "--", "-k", "--force"],
      ["box", "--quiet", "put", "--", "-k", "--force"],
    ]) {
      expect(meaning(...argv)).toEqual(boxPut({ key: "-k", value: "--force" }));
    }
  });

  test("accepts negative numbers and a lone dash as values", () => {
    for (const value of ["-5", "-"]) expect(meaning("box", "put", "k", value)).toEqual(boxPut({ value }));
  });

  test("accepts global flags before, between or after the command words", () => {
    for (const argv of [
      ["--timeout", "2s", "-e", "h:1,h:2", "-q", "box", "get"],
      ["box", "--timeout=2s", "-qe", "h:1,h:2", "get"],
      ["box", "get", "--timeout", "2s", "--endpoints", "h:1,h:2", "--quiet"],
    ]) {
      expect(globalsOf(...argv)).toEqual({
        endpoints: ["h:1", "h:2"],
        timeout: 2000,
        quiet: true,
        verbose: false,
        json: false,
        output: undefined,
        color: undefined,
        version: false,
      });
    }
  });

  test("recognizes help and version requests", () => {
    expect(meaning("--help")).toEqual(["help", []]);
    expect(meaning("help")).toEqual(["help", []]);
    expect(meaning("box", "-h")).toEqual(["help", ["box"]]);
    expect(meaning("box", "help", "put")).toEqual(["help", ["box", "put"]]);
    expect(meaning("box", "put", "--help")).toEqual(["help", ["box", "put"]]);
    expect(meaning("box", "put", "k", "-h")).toEqual(["help", ["box", "put"]]);
    expect(meaning("help", "box", "put")).toEqual(["help", ["box", "put"]]);
    expect(meaning("-V")).toBe("version");
    expect(meaning("box", "--version")).toBe("version");
  });

  test("detects a missing subcommand", () => {
    expect(meaning()).toEqual(["missingVerb", []]);
    expect(meaning("box")).toEqual(["missingVerb", ["box"]]);
    expect(meaning("box", "--json")).toEqual(["missingVerb", ["box"]]);
    expect(meaning("lab")).toEqual({ path: "lab", args: {}, options: {} });
    expect(meaning("lab", "up")).toEqual({ path: "lab up", args: {}, options: {} });
  });
});

describe("a usage error", () => {
  const cases: readonly (readonly [argv: readonly string[], reason: string, hint: string])[] = [
    [["bix", "put"], "unknown command 'bix'", "did you mean box? See proa help"],
    [["box", "pt"], "unknown command 'pt'", "did you mean put? See proa help box"],
    [["box", "xyzzy"], "unknown command 'xyzzy'", "see proa help box"],
    [["lab", "upp"], "unknown command 'upp'", "see proa help lab"],
    [["box", "put", "k", "--froce"], "unknown option '--froce'", "did you mean --force? See proa help box put"],
    [["box", "get", "--jsn"], "unknown option '--jsn'", "did you mean --json? See proa help box get"],
    [["box", "put", "k", "-x"], "unknown option '-x'", "see proa help box put"],
    [["box", "put", "k", "-fx"], "unknown option '-x'", "see proa help box put"],
    [["box", "get", "-qe"], "option '-e, --endpoints <list>' argument missing", "see proa help box get"],
    [["box", "pet"], "unknown command 'pet'", "did you mean one of get, put? See proa help box"],
    [["box", "a'\n(Did you mean put?)"], "unknown command in word 2 after proa", "see proa help box"],
    [["box", "put", "k", "--pasword=hunter2"], "unknown option '--pasword=…'", "see proa help box put"],
    [["box", "put", "k", "-phunter2"], "unknown option '-p…'", "see proa help box put"],
    [["--user", "ada", "hunter", "box", "get"], "unknown command in word 3 after proa", "see proa help"],
    [["box", "put"], "missing required argument 'key'", "see proa help box put"],
    [["box", "get", "k"], "unexpected argument at position 1", "see proa help box get"],
    [["box", "put", "k", "--if-rev"], "option '--if-rev <revision>' argument missing", "see proa help box put"],
  ];
  for (const [argv, reason, hint] of cases) {
    test(argv.join(" "), () => {
      expect(mistake(...argv)).toEqual([`Cannot read the command line: ${reason}`, hint]);
    });
  }

  test("says that a switch takes no value", () => {
    for (const name of ["--json", "--quiet", "--force", "--help", "--version"])
      for (const value of ["true", "1", "0", "no", ""]) {
        expect(mistake("box", "put", "k", `${name}=${value}`)).toEqual([
          `Cannot read the command line: unknown option '${name}=${value === "" ? "" : "…"}'`,
          `${name} takes no value; see proa help box put`,
        ]);
      }
  });

  test("does not correct its own correction", () => {
    expect(mistake("box", "get", "--quie=1")[1]).toBe("did you mean --quiet? See proa help box get");
  });

  test("names the option or argument that has an invalid value", () => {
    expect(mistake("box", "put", "k", "--if-rev", "x")).toEqual([
      "Cannot use --if-rev: expected an integer of at least 1",
      "see proa help box put",
    ]);
    expect(mistake("box", "put", "k", "v", "x")[0]).toBe("Cannot use <more>: expected an integer of at least 0");
    expect(mistake("box", "get", "--timeout", "5")).toEqual([
      "Cannot use --timeout: expected a duration with a unit, such as 5s or 5ms",
      "see proa help",
    ]);
  });
});

describe("shortcuts and the syntax of other tools", () => {
  test("shortcuts resolve to the kv subcommands", () => {
    for (const verb of ["get", "put", "del", "ls", "watch"]) {
      const short = parseCommandLine(["-q", verb, "a", ...(verb === "put" ? ["b"] : [])], commands);
      expect([verb, short.kind === "run" && short.command.path]).toEqual([verb, ["kv", verb]]);
      expect(parseCommandLine([verb, "-h"], commands)).toEqual({ kind: "help", path: ["kv", verb] });
    }
  });

  const hintOf = (line: string): string | undefined => {
    try {
      parseCommandLine(splitWords(line), commands);
    } catch (error) {
      if (error instanceof ProaError && error.exit === 2) return error.hint;
      throw error;
    }
    throw new Error(`${line} was accepted`);
  };
  for (const [line, meant] of [
    ["rm 'hello you'", "kv del 'hello you'"],
    ["-e h:1 rm a", "-e h:1 kv del a"],
    ["delete a", "kv del a"],
    ["rm a", "kv del a"],
    ["keys", "kv ls"],
    ["keys '*'", "kv ls"],
    ["keys 'app/*'", "kv ls app/"],
    ["psubscribe 'app/*'", "kv watch --prefix app/"],
    ["rm 'a*'", "kv del 'a*'"],
    ["kv diff --since 1m", "kv diff --at 1m"],
    ["compact 5", "cluster compact 5"],
    ["GET A", "get A"],
    ["KV Get A", "kv get A"],
    ["RM a", "kv del a"],
    ["get a -w json", "get a --output json"],
    ["get a --write-out=json", "get a --output=json"],
    ["--endpoint=h:1 get a", "--endpoints=h:1 get a"],
    ["get a --print-value-only", "get a"],
    ["watch --prefix a --rev 2", "watch --prefix a --from 2"],
    ["kv get -recurse a", "kv get --prefix a"],
  ] as const) {
    test(`${line} suggests ${meant}`, () => {
      expect(hintOf(line)).toBe(`the equivalent command is: proa ${meant}`);
    });
  }

  for (const [line, text] of [
    ["defrag", "proa needs no defragmentation"],
    ["cluster defrag", "proa needs no defragmentation"],
    ["unlock nightly", "proa locks nightly"],
    ["unlock nightly", "proa lease revoke"],
    ["logs", "journalctl -u proa"],
    ["stop", "proa node stop"],
    ["remove 3", "proa cluster remove 3"],
    ["node join host-a", "proa node start --join HOST"],
    ["expire a 10", "--ttl"],
    ["stauts", "did you mean cluster status?"],
    ["histroy a", "did you mean kv history?"],
  ] as const) {
    test(`the hint for ${line} contains ${text}`, () => expect(hintOf(line)).toContain(text));
  }

  test("no hint suggests a similar word with another meaning", () => {
    expect(hintOf("kv ls --since 1m")).toBe("see proa help kv ls");
    expect(hintOf("lease unrevoke 1")).toBe("see proa help lease");
  });

  test("a synonym whose arguments do not carry over suggests the help page", () => {
    expect(hintOf("set a 1 EX 10")).toBe("see proa help kv put");
  });
});

test("an unknown option or command is a usage error", () => {
  for (const line of ["get a --nonsense", "get a --toString", "constructor", "toString a"])
    expect(() => parseCommandLine(splitWords(line), commands)).toThrow(/unknown (?:option|command)/);
});

describe("--prefix", () => {
  const asked = (...argv: readonly string[]): unknown => {
    const invocation = parseCommandLine(argv, commands);
    if (invocation.kind !== "run") throw new Error(invocation.kind);
    const { key } = invocation.input.args as { readonly key: string | undefined };
    const { prefix } = invocation.input.options as { readonly prefix: string | true | undefined };
    return keyOrPrefix({ key, prefix }, "get");
  };

  test("is accepted before or after the key in every subcommand that selects keys", () => {
    for (const verb of ["get", "del", "watch"]) {
      for (const argv of [
        ["--prefix", "a/"],
        ["a/", "--prefix"],
        ["a/", "--prefix", "--json"],
        ["a/", "--prefix", "-q"],
        ["a/", "--prefix", "-qv"],
      ]) {
        expect([argv, asked(verb, ...argv)]).toEqual([argv, { key: undefined, prefix: "a/" }]);
      }
      for (const prefix of ["-ab", "-v2", "-5"])
        expect(asked(verb, "--prefix", prefix)).toEqual({ key: undefined, prefix });
      for (const word of ["-x", "--dry-rn"]) expect(() => asked(verb, "--prefix", word)).toThrow("unknown option");
      expect(asked(verb, "--prefix", "")).toEqual({ key: undefined, prefix: "" });
    }
  });

  test("is rejected with a missing or ambiguous value, and never selects all keys", () => {
    for (const argv of [["--prefix"], ["", "--prefix"], ["a", "--prefix", "b"]])
      expect(() => asked("del", ...argv)).toThrow("Cannot run proa kv get: ");
  });
});

describe("the command table", () => {
  test("has no duplicate commands or options", () => {
    const paths = commands.map(({ path }) => path.join(" "));
    expect(new Set(paths).size).toBe(paths.length);
    for (const { path, options } of commands) {
      const shorts = Object.values(options).flatMap(({ short }) => short ?? []);
      expect([path, new Set(shorts).size]).toEqual([path, shorts.length]);
    }
  });

  for (const { path, examples, summary, description } of commands) {
    test(`documents ${path.join(" ")} with examples that parse`, () => {
      expect(examples.length).toBeGreaterThan(0);
      expect(summary.endsWith(".")).toBe(false);
      if (description !== undefined) expect(description.endsWith(".")).toBe(true);
      const lines = examples.flatMap(({ command: line }) => commandsIn(line));
      expect(lines.some((words) => path.every((word, at) => words[at] === word))).toBe(true);
      for (const words of lines) expect([words, parseCommandLine(words, commands).kind]).toEqual([words, "run"]);
    });
  }
});

/** What an example gives to `proa`, each time that it calls it. */
function commandsIn(line: string): readonly (readonly string[])[] {
  return line
    .split(/&&|\|\||\||;(?![0-9])|\n/)
    .map((part) => splitWords(part.trim().replace(/ >>? .*$/, "")))
    .filter(([program]) => program === "proa")
    .map((words) => words.slice(1));
}

test("the overview lists every command once under a topic, and the first steps are valid commands", () => {
  const topics = topicsOf(commands);
  expect(topics.flatMap(({ words }) => words).sort()).toEqual(
    [...new Set(commands.map(({ path }) => path[0] ?? ""))].sort(),
  );
  expect(topics.at(-1)?.words).toEqual(["completion", "man", "version"]);
  const steps = [...firstSteps(100).matchAll(/^ {2}proa (.+?) {2}/gm)].map(([, line = ""]) => line);
  expect(steps.map((line) => parseCommandLine(splitWords(line), commands).kind)).toEqual([
    ...Array(5).fill("run"),
    "help",
    "help",
  ]);
});

test("the overview names the commands of the daily jobs", () => {
  const daily = helpPage([], commands).split("All commands")[0];
  for (const name of ["put", "kv apply", "kv revert", "lock", "doctor"]) expect(daily).toContain(`\n  ${name} `);
});

test("the help of node start opens with the options of --init, and lists every option once", () => {
  const flagsIn = (text) => text.match(/(?<=^ {2}(?:-\w, | {4})?)--[\w-]+/gm);
  const page = helpPage(["node", "start"], commands);
  const [opening] = page.split("Examples:");
  expect(flagsIn(opening)).toEqual(["--init", "--advertise", "--join", "--token", "--existing", "--data", "--detach"]);
  const { options } = commands.find(({ path }) => path.join(" ") === "node start");
  expect(flagsIn(page).sort()).toEqual(
    Object.keys(options)
      .map((name) => `--${kebabCase(name)}`)
      .sort(),
  );
});

test("every name in a group of options is an option of its command", () => {
  const unknown = commands.flatMap(({ options, optionGroups = {} }) =>
    Object.values(optionGroups)
      .flat()
      .filter((name) => !Object.hasOwn(options, name)),
  );
  expect(unknown).toEqual([]);
});

test("a value that begins like a global flag stays whole, or is rejected", () => {
  const messageOf = (line: string): unknown => parseCommandLine(splitWords(line), commands).input.options.message;
  expect(messageOf("put k v --message '-v2 config'")).toBe("-v2 config");
  expect(messageOf("-e h:1 kv put -m '-quick fix' k v -qv")).toBe("-quick fix");
  expect(messageOf("del -m-- -- k")).toBe("--");
  expect(messageOf("del k -m -vague")).toBe("-vague");
  expect(() => messageOf("del k -m -ehost")).toThrow("--message needs a value");
  expect(parseCommandLine(["ls", "--search", "-v1"], commands).input.options.search).toBe("-v1");
  expect(parseCommandLine(["put", "k", "--", "-v2"], commands).input.args.value.text).toBe("-v2");
  for (const value of ["-v2", "-q.5"])
    expect(() => parseCommandLine(["put", "k", value], commands)).toThrow("unknown option in place of the value");
});

test("a digit after a short flag does not become a key", () => {
  expect(() => parseCommandLine(["del", "-y5"], commands)).toThrow("unknown option");
  expect(parseCommandLine(["del", "-y", "-5"], commands).input.args.key).toBe("-5");
});
