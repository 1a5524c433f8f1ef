/** The mutants in scripts/mutants must match the sources: an outdated search text would inject no bug. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { mutants } from "../../scripts/mutants/list.ts";
import { occurrences } from "../../scripts/mutants/mutant.ts";

const root = join(import.meta.dirname, "..", "..");

test("every mutant's search text occurs exactly once in its file", () => {
  const stale = mutants.flatMap(({ name, edits }) =>
    edits.flatMap((edit) => {
      const places = occurrences(edit, readFileSync(join(root, edit.file), "utf8"));
      return places === 1 ? [] : [`${name}: ${places} places in ${edit.file} read ${JSON.stringify(edit.find)}`];
    }),
  );
  expect(stale).toEqual([]);
});

test("every mutant has a unique name and changes the source", () => {
  const names = mutants.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  const idle = mutants.filter(({ edits }) => edits.length === 0 || edits.some(({ find, replace }) => find === replace));
  expect(idle).toEqual([]);
});

test("every scenario that a mutant names exists", () => {
  const scenarios = mutants.flatMap(({ scenario }) => scenario ?? []);
  expect(scenarios.filter(({ file, title }) => !readFileSync(join(root, file), "utf8").includes(title))).toEqual([]);
});
