/** Parsing of the groups, links, percentages and delays of `proa demo`, and the errors for invalid input. */
import { expect, test } from "bun:test";
import { parseDelay, parseGroups, parseLinks, parseLossRate } from "../../cli/commands/demo/link_arguments.ts";
import { InvalidValueError, type Parse } from "../../cli/parser/command.ts";

/** The value of each text, or why it is none. */
function readings(parse: Parse<unknown>, ...texts: readonly string[]): readonly unknown[] {
  return texts.map((text) => {
    try {
      return parse(text);
    } catch (error) {
      if (error instanceof InvalidValueError) return error.message;
      throw error;
    }
  });
}

test("parses node groups", () => {
  expect(readings(parseGroups, "1/2,3", "2,3/1", " 1 / 2, 3 ", "1/2/3", "leader", "leader/2")).toEqual([
    [[1], [2, 3]],
    [[2, 3], [1]],
    [[1], [2, 3]],
    [[1], [2], [3]],
    [["leader"]],
    [["leader"], [2]],
  ]);
  for (const wrong of readings(parseGroups, "1-2", "1 2,3", "1|2", "1:2", "1;2,3", "1/", "/2", "1,,2/3", ""))
    expect(wrong).toContain("1/2,3");
  expect(readings(parseGroups, "1/x", "0/1", "1/10")).toEqual(
    Array(3).fill("expected a node id from 1 to 9, or leader"),
  );
});

test("parses links", () => {
  expect(readings(parseLinks, "1-2", "2 - 1", "1–2", "1-2,1-3", "1-2,3", "leader-2", "all")).toEqual([
    [[[1], [2]]],
    [[[2], [1]]],
    [[[1], [2]]],
    [
      [[1], [2]],
      [[1], [3]],
    ],
    [[[1], [2, 3]]],
    [[["leader"], [2]]],
    "all",
  ]);
  for (const wrong of readings(parseLinks, "1", "1,2", "1/2", "1-2-3", "1-", "-2", "", "1-2,3-1,2"))
    expect(wrong).toMatch(/1-2|node id/);
});

test("parses percentages and fractions", () => {
  expect(readings(parseLossRate, "20%", "0.2", "50", "100%", "0", "0%", "1%", "0.5%", "12.5", ".2", "20 %")).toEqual([
    0.2, 0.2, 0.5, 1, 0, 0, 0.01, 0.005, 0.125, 0.2, 0.2,
  ]);
  expect(readings(parseLossRate, "1")).toEqual(["it may mean 1% or 100%: add the sign"]);
  for (const wrong of readings(parseLossRate, "101%", "-5%", "half", "", "20%%", "0,2")) expect(wrong).toContain("20%");
});

test("parses delays", () => {
  expect(readings(parseDelay, "50ms", "0.5s", "0", "0ms")).toEqual([50, 500, 0, 0]);
  expect(readings(parseDelay, "50", "1.5")).toEqual([
    "expected a duration with a unit, such as 50s or 50ms",
    "expected a duration with a unit, such as 1.5s or 1.5ms",
  ]);
  for (const wrong of readings(parseDelay, "-5ms", "")) expect(wrong).toContain("such as 150ms");
  for (const long of readings(parseDelay, "5 min", "2m")) expect(long).toBe("expected a duration from 0ms to 1m");
});
