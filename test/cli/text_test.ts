/** Human-readable output: tables, escaped bytes, help pages and errors. */
import { describe, expect, test } from "bun:test";
import { commands } from "../../cli/commands/index.ts";
import { promptHelp } from "../../cli/commands/demo/prompt_help.ts";
import { errorReport } from "../../cli/output/error_report.ts";
import { escapeBytes, unescapeText } from "../../cli/output/escape.ts";
import { helpPage, subjectSummaries } from "../../cli/parser/help.ts";
import { exitOfCode } from "../../src/lib/errors.ts";
import { commandProblem } from "../helpers/command_problem.ts";
import { parseBound, parseKey } from "../../cli/input/key_encoding.ts";
import { rightAligned, table } from "../../cli/output/table.ts";
import { readValueArgument } from "../../cli/commands/kv/put.ts";
import { splitWords } from "../../cli/input/shell_words.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { jsonError } from "./proa.ts";

const utf8 = new TextEncoder();

test("a table aligns its columns and has no trailing whitespace", () => {
  const columns = ["ID", ...rightAligned("COUNT"), "STATE"];
  expect(
    table(columns, [
      ["1", "7", "\u001b[31mgone\u001b[0m"],
      ["22", "123456", ""],
    ]),
  ).toBe("ID   COUNT  STATE\n1        7  \u001b[31mgone\u001b[0m\n22  123456\n");
  expect(table(columns, [])).toBe("ID  COUNT  STATE\n");
});

test.each([
  ["\u001b[1m–\u001b[0m", 1],
  ["設定", 4],
  ["e\u0301", 1],
  ["🇩🇪", 2],
  ["👍🏽", 2],
  ["ｶﾞ", 2],
])("a table gives the cell %j a width of %d", (cell, width) => {
  expect(table(["NAME", "N"], [[cell, "1"]])).toBe(`NAME  N\n${cell}${" ".repeat(6 - width)}1\n`);
});

test("a table has a row for each of the million leases that a space may hold", () => {
  const rows = Array.from({ length: 1_000_000 }, (_, at) => [String(at)]);
  expect(table(rightAligned("LEASE"), rows)).toHaveLength(7 * 1_000_001);
});

test("a very wide cell does not widen the other rows of a table", () => {
  const key = "k".repeat(8192);
  const rows = [key, "short"].map((name) => [name, "held"]);
  expect(table(["LOCK", "STATE"], rows)).toBe(`LOCK   STATE\n${key}  held\nshort  held\n`);
});

test("a cell that is far wider than the others of its column shifts only its own row", () => {
  const lines = (...hosts: string[]): string =>
    table(
      ["HOST", "PID"],
      hosts.map((host) => [host, "1"]),
    );
  const [long, longer] = ["h".repeat(60), "h".repeat(64)];
  expect(lines("web-1", long)).toBe(`HOST   PID\nweb-1  1\n${long}  1\n`);
  expect(lines(long, longer)).toBe(`${"HOST".padEnd(64)}  PID\n${long}      1\n${longer}  1\n`);
  expect(lines("", "", long, long)).toBe(
    `${"HOST".padEnd(60)}  PID\n${`${" ".repeat(60)}  1\n`.repeat(2)}${`${long}  1\n`.repeat(2)}`,
  );
});

describe("byte escaping", () => {
  for (const [name, bytes, line] of [
    ["leaves plain text unchanged", utf8.encode("grüße/日本 x"), "grüße/日本 x"],
    ["escapes control characters", utf8.encode("a\n\t\u001b[31m\0"), "a\\x0a\\x09\\x1b[31m\\x00"],
    [
      "escapes bidirectional and invisible characters",
      utf8.encode("a\u202eb\u200b\u2028"),
      "a\\xe2\\x80\\xaeb\\xe2\\x80\\x8b\\xe2\\x80\\xa8",
    ],
    ["escapes a backslash", utf8.encode("\\x00"), "\\\\x00"],
    ["escapes invalid UTF-8", Uint8Array.of(0x61, 0xff, 0x5c, 0x0a), "a\\xff\\\\\\x0a"],
    ["handles empty input", new Uint8Array(), ""],
  ] as const) {
    test(name, () => {
      expect(escapeBytes(bytes)).toBe(line);
      expect(unescapeText(line)).toEqual(new Uint8Array(bytes));
    });
  }
});

test("an invalid escape sequence is rejected", () => {
  expect(unescapeText(String.raw`a\tb\n\r`)).toEqual(utf8.encode("a\tb\n\r"));
  for (const text of ["\\", String.raw`\q`, String.raw`\x1`, String.raw`\xgg`]) expect(unescapeText(text)).toBeNull();
});

describe("help", () => {
  const firstWords = new Set(commands.map(({ path }) => path[0]));

  test("fits one and a half screens, leads with valid daily commands, and names all others", () => {
    const page = helpPage([], commands, 80) ?? "";
    expect(page.trimEnd().split("\n").length).toBeLessThanOrEqual(36);
    const [, , daily = "", all = ""] = page.split("\n\n");
    const lines = [...daily.matchAll(/^  (.+?)  /gm)].map(([, line]) => line);
    expect(lines.map(commandProblem)).toEqual(Array(13).fill(null));
    expect([...firstWords].filter((word) => !all.split(/[\s,]+/).includes(word))).toEqual([]);
  });

  test("has a page for the purpose of each command, and one for the global options", () => {
    for (const word of firstWords) expect(helpPage(["commands"], commands)).toMatch(new RegExp(`\\n  ${word} +[A-Z]`));
    for (const option of ["--endpoints", "--help"]) expect(helpPage(["options"], commands)).toContain(`${option} `);
  });

  test("explains the exit status of every error code", () => {
    const page = helpPage(["exit-status"], commands);
    for (const status of new Set(Object.values(exitOfCode))) expect(page).toMatch(new RegExp(`^  ${status}\\b`, "m"));
  });

  test("lists the subcommands of a group", () => {
    const page = helpPage(["kv"], commands) ?? "";
    for (const verb of ["put", "get", "del", "ls"]) expect(page).toContain(`\n  ${verb} `);
  });

  test("shows a subcommand with arguments, options and examples", () => {
    const page = helpPage(["kv", "put"], commands) ?? "";
    for (const part of [
      "proa kv put <key> <value> [options]",
      "  key ",
      "--if-absent ",
      "--if-rev <revision>",
      "proa kv put greeting hello",
    ]) {
      expect(page).toContain(part);
    }
  });

  test("exists for every command and fits a terminal", () => {
    for (const { path } of commands) {
      const page = helpPage(path, commands) ?? "";
      expect(page.startsWith("proa")).toBe(false);
      for (const line of page.split("\n").filter((text) => !text.startsWith("  proa "))) {
        expect([line, line.length <= 100]).toEqual([line, true]);
      }
    }
  });

  test("wraps to a narrow terminal without breaking example commands", () => {
    const subjects = Object.keys(subjectSummaries).map((subject) => [subject]);
    for (const path of [[], ["kv"], ...subjects, ...commands.map((command) => command.path)]) {
      const long = (helpPage(path, commands, 40) ?? "").split("\n").filter((line) => line.length > 40);
      expect([path, long]).toEqual([path, []]);
    }
    const [line = ""] = /  printf[^]*?txn\n/.exec(helpPage(["kv", "txn"], commands, 40) ?? "") ?? [];
    const [example] = commands.find(({ path }) => path.join(" ") === "kv txn")?.examples ?? [];
    expect(splitWords(line.replaceAll("\\\n", ""))).toEqual(splitWords(example?.command ?? ""));
  });

  test("has no page for an unknown command", () => {
    expect(helpPage(["kv", "gte"], commands)).toBe(null);
    expect(helpPage(["kv", "get", "x"], commands)).toBe(null);
  });
});

test("the help of the demo prompt fits the terminal", () => {
  for (const columns of [30, 60, 80, 100]) {
    const lines = promptHelp(columns).split("\n");
    expect([columns, lines.filter((line) => line.length > columns)]).toEqual([columns, []]);
    expect(lines.join(" ")).toContain("partition 1/2,3");
  }
});

describe("an error", () => {
  const error = new ProaError("NO_LEADER", "Cannot put a: no leader", {
    hint: "wait:\n  proa wait leader",
    tried: ["h:1: no leader", "h:2: refused"],
  });

  test("is printed as one line with the attempts and a hint", () => {
    expect(errorReport(error, false)).toEqual({
      text: "proa: error: Cannot put a: no leader (h:1: no leader; h:2: refused)\nhint: wait:; proa wait leader\n",
      exit: 3,
    });
    expect(errorReport(new ProaError("USAGE", "Cannot"), false)).toEqual({ text: "proa: error: Cannot\n", exit: 2 });
  });

  test("that refuses a change of members is printed once, although every endpoint has passed it on", () => {
    const message = (seconds: number): string => `Cannot change the members: a disk has been stalled for ${seconds}s`;
    const attempts = [
      { endpoint: "h:1", cause: "rejected", message: message(8) },
      { endpoint: "h:2", cause: "connection_refused", message: "refused" },
      { endpoint: "h:3", cause: "rejected", message: message(9) },
    ];
    const refusal = new ProaError("MEMBERSHIP_REFUSED", message(9), { attempts });
    expect(errorReport(refusal, false).text).toBe(`proa: error: ${message(9)}\n`);
    expect(JSON.parse(errorReport(refusal, true).text).error.tried).toHaveLength(3);
  });

  test("is printed as a single object in JSON mode", () => {
    const { text, exit } = errorReport(error, true);
    expect(exit).toBe(3);
    expect(text.endsWith("\n")).toBe(true);
    expect(JSON.parse(text)).toEqual({
      error: {
        code: "NO_LEADER",
        exit: 3,
        message: "Cannot put a: no leader",
        hint: "wait:\n  proa wait leader",
        applied: "no",
        tried: ["h:1: no leader", "h:2: refused"],
      },
    });
  });

  test("from the operating system exits with 9 and a hint, and is not reported as a bug", () => {
    const thrown = Object.assign(new Error("EACCES: mkdir"), { code: "EACCES", path: "/", syscall: "mkdir" });
    expect(errorReport(thrown, false)).toEqual({
      text: "proa: error: Cannot use /: permission denied\nhint: give this user write permission, or use another path\n",
      exit: 9,
    });
    const full = Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC" });
    expect(errorReport(full, false)).toEqual({
      text: "proa: error: Cannot use a file: the disk is full\nhint: free disk space, or use a path on another disk\n",
      exit: 9,
    });
  });

  test("that is unexpected is reported as a bug, with its stack trace", () => {
    const { text, exit } = errorReport(new RangeError("odd"), false);
    expect(exit).toBe(1);
    expect(text).toContain("proa: error: Cannot continue: odd\nhint: this is a bug");
    expect(text).toContain("text_test.ts");
    expect(jsonError(errorReport("thrown text", true).text)["code"]).toBe("INTERNAL");
  });
});

test("a non-UTF-8 argument is rejected, because the runtime has already lost its bytes", () => {
  for (const typed of [
    () => readValueArgument({ kind: "text", text: "\uFFFD" }, { key: "k" }),
    () => parseKey({ text: "a\uFFFD", encoding: "text", verb: "put" }),
    () => parseBound({ text: "\uFFFD", encoding: "text", verb: "list" }),
  ])
    expect(typed).toThrow("not valid UTF-8");
  expect(parseKey({ text: "%FF", encoding: "percent", verb: "put" })).toEqual(Uint8Array.of(0xff));
  expect(readValueArgument({ kind: "text", text: "é" }, { key: "k" })).toEqual(Uint8Array.of(0xc3, 0xa9));
});
