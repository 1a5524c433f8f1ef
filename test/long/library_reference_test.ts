/** docs/reference/library matches the declarations. TypeDoc loads the whole program, which is too slow for `npm test`. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { entryPoints } from "../../scripts/generate_library_docs/entry_points.ts";
import { exportProblems } from "../../scripts/generate_library_docs/exports.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { programOf } from "./api_changes.ts";
import { root, sourceOfEntry } from "./project.ts";

test("the reference has a page for every entry point of the package", () => {
  expect(Object.fromEntries(entryPoints.map(({ name, source }) => [name, source]))).toEqual({ ...sourceOfEntry });
});

test("every public type can be imported, and docs/reference/library is up to date (regenerate with npm run docs)", () =>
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

test("the check of the exports finds types that cannot be imported, and second names", () =>
  inTempDirectory((directory) => {
    const missing = ["A mentions Inner, which is not exported"];
    const twice = ["A and B are the same, so export only one of them"];
    const cases = [
      ["export declare function A(inner: Inner): void;", missing],
      ["export declare function A<T extends Inner>(): T;", missing],
      ["export interface A { field?: null | Promise<Inner[]> }", missing],
      ["export interface A extends Omit<Inner, 'a'> {}", missing],
      ["export declare class A { constructor(inner: Inner) }", missing],
      ["declare class A { get inner(): Inner }; export type { A };", missing],
      ["declare class A { constructor(inner: Inner) }; export type { A };", []],
      ["export declare class A { protected a: Inner;\n/** @internal */\nb: Inner }", []],
      ["export interface A { field: Inner }; export type { Inner as Renamed };", []],
      ["export interface A {}; export type { A as B };", twice],
      ["export interface A<T> {}; export type B<T> = A<T>;", twice],
      ["export interface A<T> {}; export type B = A<string>;", []],
    ] as const;
    const paths = cases.map(([source], at) => {
      const path = join(directory, `${at}.d.ts`);
      writeFileSync(path, `interface Inner { a: 1 }\n${source}\nexport {};`);
      return path;
    });
    const program = programOf(root, paths, []);
    for (const [at, [source, expected]] of cases.entries())
      expect(exportProblems(program, paths[at]), source).toEqual(expected);
  }));
