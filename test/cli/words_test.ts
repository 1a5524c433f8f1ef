/** Lines that are typed at a prompt, as words. */
import { expect, test } from "bun:test";
import { splitWords } from "../../cli/commands/shell/prompt.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";
import { run } from "../helpers/run.ts";

const lines: readonly (readonly [line: string, words: readonly string[]])[] = [
  ["", []],
  ["   ", []],
  ["kv put a 1", ["kv", "put", "a", "1"]],
  ["  kv\tget   a ", ["kv", "get", "a"]],
  ["put 'two words' \"and 'more'\"", ["put", "two words", "and 'more'"]],
  ["a'b c'd", ["ab cd"]],
  ["'' \"\"", ["", ""]],
  ["a\\ b \\'c \\\\", ["a b", "'c", "\\"]],
  ['\'a\\b\' "a\\"b"', ["a\\b", 'a"b']],
  ["end\\", ["end\\"]],
  ["$HOME *.txt # no", ["$HOME", "*.txt", "#", "no"]],
];

for (const [line, words] of lines) {
  test(`words of ${JSON.stringify(line)}`, () => {
    expect(splitWords(line)).toEqual(words);
  });
}

test("a quote must be closed", () => {
  expect(() => splitWords("put 'a")).toThrow("a ' is not closed");
  expect(() => splitWords('put "a\\"')).toThrow('a " is not closed');
});

test("a line that is printed is taken apart by a shell as it was put together", async () => {
  const words = [
    "kv",
    "put",
    "two words",
    "it's",
    "",
    "$HOME",
    "a\\b",
    "~",
    "*",
    "a=b",
    "{x}",
    "ü\n!",
    "#",
    '"',
    "a;b&c",
  ];
  const line = quoteLine(words);
  expect(line.startsWith("kv put 'two words' 'it'\\''s' '' ")).toBe(true);
  expect(splitWords(line)).toEqual(words);
  const { stdout } = await run("sh", ["-c", `printf '%s\\0' ${line}`]);
  expect(stdout.split("\0").slice(0, -1)).toEqual(words);
});
