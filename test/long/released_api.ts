/** Compares the declarations of the npm package with those of the previous release, which come from this clone's history. */
import { expect } from "bun:test";
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { exportProblems } from "../../scripts/generate_library_docs/exports.ts";
import { releasedManual, releasedSources } from "../helpers/released_build.ts";
import { run } from "../helpers/run.ts";
import { breakingChanges, programOf } from "./api_changes.ts";
import { root, sourceOfEntry } from "./project.ts";
import { expectOnlyListedBreaks } from "./upgrade_steps.ts";

/** A new option can change which overload a call selects, or collide with a field of the program. */
const passedOptions = `
import type { ApplyOptions, Client } from "proa";
type Context = { signal: AbortSignal; traceId: number | null };
export async function deploy(client: Client, options: Omit<ApplyOptions, "ifRevision">, context: Context) {
  await (await client.apply("app/", { a: 1 }, options)).undo(context);
  await (await client.prefix("app/").apply({ a: "1" }, options)).undo();
  await Promise.all([client.put("a", "1", context), client.delete("a", context), client.incr("n", 1, context)]);
  await client.update("a", () => "1", context);
}
`;

/** The released examples compile with the package in `dist/npm`, and every released type still accepts its released values. */
export function expectReleasedApi(): Promise<void> {
  const current = declarationPaths(Object.entries(sourceOfEntry), join(root, "dist", "npm"));
  return inBuildDirectory(async (directory) => {
    const errors = await compileExamples(directory, current);
    const declarations = await declarationsOf(releasedSources(), join(directory, "released"));
    const pairs = [...declarations].map(([name, released]) => ({ name, released, current: current.get(name) ?? "" }));
    const program = programOf(
      root,
      pairs.flatMap(({ released, current }) => [released, current]),
    );
    const changes = pairs.flatMap((pair) => breakingChanges(program, pair).map((change) => `${pair.name}: ${change}`));
    // Many paths lead to one member, so a break is named by the last part of its path.
    const byMember = Map.groupBy(changes, (change) => change.replace(/^\S+: (\S*\.)?/, ""));
    const found = [...byMember].map(([name, paths]) => ({ name, details: paths.at(-1) }));
    expectOnlyListedBreaks("declarations", [...errors.map((name) => ({ name })), ...found]);
    // library_reference_test.ts checks the sources. The build must not lose an export or a tag.
    expect([...current.values()].flatMap((path) => exportProblems(program, path))).toEqual([]);
  });
}

/** Runs `use` with an empty directory in which imports resolve to the packages of this clone. */
async function inBuildDirectory(use: (directory: string) => Promise<void>): Promise<void> {
  mkdirSync(join(root, "dist"), { recursive: true });
  const directory = mkdtempSync(join(root, "dist", "declarations-"));
  await use(directory).finally(() => rmSync(directory, { recursive: true, force: true }));
}

/** Returns the errors. */
async function compileExamples(
  directory: string,
  declarations: ReadonlyMap<string, string>,
): Promise<readonly string[]> {
  const files = [
    ...guideExamples().map((code, at) => {
      writeFileSync(join(directory, `guide_${at}.js`), code.replace("let next = {};", "let next;")); // JavaScript may assign null to it
      return join(directory, `guide_${at}.js`);
    }),
    ...globSync("examples/**/*.ts", { cwd: releasedManual() }).map((path) => join(releasedManual(), path)),
  ];
  files.push(join(directory, "passed_options.ts"));
  writeFileSync(join(directory, "passed_options.ts"), passedOptions);
  expect(files.length).toBeGreaterThan(25);
  const paths = Object.fromEntries([...declarations].map(([entry, path]) => [entry, [path]]));
  // The guides use JavaScript, which was not written for the additional checks of this project.
  const relaxed = {
    noImplicitAny: false,
    noUnusedLocals: false,
    noUnusedParameters: false,
    noUncheckedIndexedAccess: false,
  };
  const options = { paths, allowJs: true, checkJs: true, ...relaxed };
  const { status, stdout, stderr } = await compile(directory, files, options);
  const errors = stdout.match(/[\w.]+\(\d+,\d+\): error .*/g) ?? [];
  expect([status === 0, stderr], stdout).toEqual([errors.length === 0, ""]);
  return errors;
}

/** Writes the declarations of the sources in `tree` to `outDir`. Returns their paths by entry point. */
async function declarationsOf(tree: string, outDir: string): Promise<ReadonlyMap<string, string>> {
  const entries = Object.entries(sourceOfEntry);
  const emit = { noEmit: false, noCheck: true, declaration: true, emitDeclarationOnly: true, rootDir: tree, outDir };
  mkdirSync(outDir);
  const compiled = await compile(
    outDir,
    entries.map(([, source]) => join(tree, source)),
    emit,
  );
  expect(compiled).toEqual({ status: 0, stdout: "", stderr: "" });
  return declarationPaths(entries, outDir);
}

function declarationPaths(entries: readonly [string, string][], directory: string): ReadonlyMap<string, string> {
  return new Map(entries.map(([entry, source]) => [entry, join(directory, source.replace(/\.ts$/, ".d.ts"))]));
}

function compile(directory: string, files: readonly string[], compilerOptions: object): ReturnType<typeof run> {
  const config = { extends: join(root, "tsconfig.json"), compilerOptions, include: [], files };
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(config));
  return run(process.execPath, [
    join(root, "node_modules", "@typescript", "native", "bin", "tsc"),
    "--singleThreaded",
    "-p",
    directory,
  ]);
}

/** The examples of the released library guide, in order. */
function guideExamples(): readonly string[] {
  const guide = readFileSync(join(releasedManual(), "docs/guides/library.md"), "utf8");
  return [...guide.matchAll(/^```js\n([^]*?)^```$/gm)].map(([, code = ""]) => code);
}
