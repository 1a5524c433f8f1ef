/** The internals explain every rule and invariant that the sources cite, and the tests and mutants in the index exist. */
import { describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { mutants } from "../scripts/mutants/list.ts";
import { ruleIndex } from "./rule_index.ts";

const root = join(import.meta.dirname, "..");
const page = readFileSync(join(root, "docs", "internals", "correctness.md"), "utf8");
const testingPage = readFileSync(join(root, "docs", "internals", "testing.md"), "utf8");

/** How many rules there are of each kind. */
const kinds = { P: 19, E: 9, L: 16, R: 10, M: 13, G: 8, T: 3, S: 11, V: 8, C: 6, D: 6, K: 7, X: 5 };

/** The rows of the table of rules: the name of a rule, and what it says. */
const rows = page
  .split("\n")
  .filter((line) => /^\| [PELRMGTSVCDKX]\d+ +\|/.test(line))
  .map((line) => line.split("|").map((cell) => cell.trim()))
  .map(([, rule = "", statement = ""]) => ({ rule, statement }));

/** What a text cites: rules, as in "rule P1" or "rules R4, R7 and X2", and the invariants of the simulator, as in "I7". */
function citedIn(text: string): readonly string[] {
  const lists = [...text.matchAll(/\brules? ((?:[A-Z]\d+(?:, | and )?)+)/g)].map(([, list = ""]) => list);
  return [...lists.flatMap((list) => list.match(/[A-Z]\d+/g) ?? []), ...(text.match(/\bI\d{1,2}\b/g) ?? [])];
}

/** Whether the title of a test in `text` names the rule. */
function hasTitle(text: string, rule: string): boolean {
  return new RegExp(`^ *(?:test|describe)(?:\\.skipIf\\(.*\\)|\\S*)\\(\\s*["'\`].*\\b${rule}\\b`, "m").test(text);
}

test("every rule has exactly one row, and a test in the index", () => {
  const expected = Object.entries(kinds).flatMap(([kind, count]) =>
    Array.from({ length: count }, (_, position) => `${kind}${position + 1}`),
  );
  expect(rows.map(({ rule }) => rule)).toEqual(expected);
  expect(Object.keys(ruleIndex)).toEqual(expected);
  expect(rows.filter(({ rule, statement }) => statement === "" || ruleIndex[rule]?.tests.length === 0)).toEqual([]);
});

test("every rule cited in the sources is documented", () => {
  const explained = new Set([...(page + testingPage).matchAll(/^\| ([A-Z]\d+) +\|/gm)].map(([, rule = ""]) => rule));
  const cited = ["src", "cli", "test", "scripts"].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
      .filter((path) => path.endsWith(".ts") && path !== join("ui", "bundle.ts")) // minified names look like citations
      .flatMap((path) => citedIn(readFileSync(join(root, folder, path), "utf8"))),
  );
  expect(cited.length).toBeGreaterThan(100);
  expect([...new Set(cited)].filter((rule) => !explained.has(rule))).toEqual([]);
});

describe("the index of rules", () => {
  test("every referenced test exists, by its title or by the rule id in a title", () => {
    const missing = Object.entries(ruleIndex).flatMap(([rule, { tests }]) =>
      tests.flatMap((reference) => {
        const [file, title] = typeof reference === "string" ? [reference] : reference;
        const isTestFile = file.endsWith("_test.ts") && existsSync(join(root, file));
        const text = isTestFile ? readFileSync(join(root, file), "utf8") : "";
        const isThere = title === undefined ? hasTitle(text, rule) : text.includes(title);
        return isThere ? [] : [`${rule}: ${String(reference)}`];
      }),
    );
    expect(missing).toEqual([]);
  });

  test("every referenced mutant exists", () => {
    const names = new Set(mutants.map(({ name }) => name));
    const claimed = Object.values(ruleIndex).flatMap((evidence) => evidence.mutants ?? []);
    expect(claimed.filter((name) => !names.has(name))).toEqual([]);
  });
});
