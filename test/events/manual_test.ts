/** The manual lists every kind of event as it is defined. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { type Facts, topics } from "../../src/events/mod.ts";
import { snakeCase } from "../../src/lib/text/snake_case.ts";

const manual = readFileSync(new URL("../../docs/internals/watching_raft.md", import.meta.url), "utf8");
const lines = new Set(manual.split("\n"));

test("docs/internals/watching_raft.md lists each kind with its facts", () => {
  const expected = Object.entries(topics).flatMap(([topic, kinds]) => [
    `### ${topic}`,
    ...Object.entries(kinds).map(([kind, { facts }]: [string, { facts: Facts }]) => {
      const names = Object.keys(facts).map((name) => `\`${snakeCase(name)}\``);
      return names.length === 0 ? `- \`${kind}\`` : `- \`${kind}\`: ${names.join(", ")}`;
    }),
  ]);
  expect(expected.filter((line) => !lines.has(line))).toEqual([]);
});
