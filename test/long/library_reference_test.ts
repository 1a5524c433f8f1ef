/** docs/reference/library matches the declarations. TypeDoc loads the whole program, which is too slow for `npm test`. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { entryPoints } from "../../scripts/generate_library_docs/entry_points.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { root, sourceOfEntry } from "./project.ts";

test("the reference has a page for every entry point of the package", () => {
  expect(Object.fromEntries(entryPoints.map(({ name, source }) => [name, source]))).toEqual({ ...sourceOfEntry });
});

test("docs/reference/library is complete and up to date (regenerate with npm run docs)", () =>
  inTempDirectory(async (fresh) => {
    const committed = join(root, "docs", "reference", "library");
    const generated = await run(process.execPath, [join(root, "scripts/generate_library_docs.ts"), fresh], {
      cwd: root,
    });
    expect(generated).toEqual({ status: 0, stdout: "", stderr: "" });
    const pages = readdirSync(fresh).sort();
    expect(readdirSync(committed).sort()).toEqual(pages);
    for (const page of pages)
      expect(readFileSync(join(committed, page), "utf8")).toBe(readFileSync(join(fresh, page), "utf8"));
  }));
