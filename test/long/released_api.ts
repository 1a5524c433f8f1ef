/** Compares the declarations of the npm package with those of the releases, which come from this clone's history. */
import { expect } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { exportProblems } from "../../scripts/generate_library_docs/exports.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { allReleases, latestRelease, type Release, releasedFiles } from "../helpers/released_build.ts";
import { run } from "../helpers/run.ts";
import { breakingChanges, programOf } from "./api_changes.ts";
import { root, sourceOfEntry } from "./project.ts";

const releases: readonly Release[] = runsAllSetups ? allReleases : [latestRelease];

/** `Client.run` takes an encoder for the wire protocol. No release exported its type or a function that creates one. */
const renamedInternalField = /\.run\(operation\)\.doing: was removed$/;

/** A member that the latest release requires must stay so, even if an older release did not have it. */
const releasedAddition = new RegExp(String.raw`^(?!${latestRelease}).*\.\w+: is now required$`);

/** A new option can change which overload a call selects, or collide with a field of the program. This compiles with 0.6.0. */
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
    await expectExamplesToCompile(directory, current);
    const pairs = [];
    for (const release of releases) {
      for (const [entry, released] of await declarationsOf(releasedFiles(release), join(directory, release)))
        pairs.push({ name: `${release} ${entry}`, released, current: current.get(entry) ?? "" });
    }
    expect(pairs.map(({ name }) => name)).toContain(`${latestRelease} proa/raft/testing`);
    const program = programOf(
      root,
      pairs.flatMap(({ released, current }) => [released, current]),
    );
    const changes = pairs.flatMap((pair) => breakingChanges(program, pair).map((change) => `${pair.name}: ${change}`));
    expect(changes.filter((change) => !renamedInternalField.test(change) && !releasedAddition.test(change))).toEqual(
      [],
    );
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

async function expectExamplesToCompile(directory: string, declarations: ReadonlyMap<string, string>): Promise<void> {
  const files = releases.flatMap((release) => [
    ...guideExamples(release).map(({ language, code }, at) => {
      const path = join(directory, `${release}_${at}.${language}`);
      writeFileSync(path, code.replace("let next = {};", "let next;")); // 0.5.0 assigns null to it, which JavaScript allows
      return path;
    }),
    ...filesIn(join(releasedFiles(release), "examples")).filter((path) => path.endsWith(".ts")),
  ]);
  files.push(join(directory, "passed_options.ts"));
  writeFileSync(join(directory, "passed_options.ts"), passedOptions);
  expect(files.length).toBeGreaterThan(11 * releases.length);
  const paths = Object.fromEntries([...declarations].map(([entry, path]) => [entry, [path]]));
  // The guides use JavaScript, which was not written for the additional checks of this project.
  const relaxed = {
    noImplicitAny: false,
    noUnusedLocals: false,
    noUnusedParameters: false,
    noUncheckedIndexedAccess: false,
  };
  const options = { paths, allowJs: true, checkJs: true, ...relaxed };
  expect(await compile(directory, files, options)).toEqual({ status: 0, stdout: "", stderr: "" });
}

/** Writes the declarations of the sources in `tree` to `outDir`. Returns their paths by entry point. */
async function declarationsOf(tree: string, outDir: string): Promise<ReadonlyMap<string, string>> {
  const entries = Object.entries(sourceOfEntry).filter(([, source]) => existsSync(join(tree, source)));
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

/** The examples of the library's guides, in the order in which the release's own tests ran them. */
export function guideExamples(release: Release): readonly { readonly language: string; readonly code: string }[] {
  const pages = [
    "docs/library.md",
    "docs/directories.md",
    "docs/guides/library.md",
    "docs/guides/directories.md",
    "README.md",
  ];
  const paths = pages.map((page) => join(releasedFiles(release), page)).filter((path) => existsSync(path));
  const text = paths.map((path) => readFileSync(path, "utf8")).join("\n");
  return [...text.matchAll(/^```(js|ts)\n([^]*?)^```$/gm)].map(([, language = "", code = ""]) => ({ language, code }));
}

function filesIn(directory: string): readonly string[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).map((name) => join(directory, name));
}
