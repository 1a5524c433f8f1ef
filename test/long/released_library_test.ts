/**
 * Programs written for a released library compile and run with this one. The declarations and examples of each release
 * come from this clone's history. test/long/examples_test.ts runs the released programs of examples/ that use the client.
 */
import { describe, expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { nightlyTest, runsAllSetups } from "../helpers/all_setups.ts";
import { freePorts } from "../helpers/free_port.ts";
import { expectDocumentedOutput } from "../helpers/guide_examples.ts";
import {
  allReleases,
  latestRelease,
  obstacleToReleasedBuilds,
  release020,
  type Release,
  releasedFiles,
} from "../helpers/released_build.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { breakingChanges, programOf } from "./api_changes.ts";
import { root, sourceOfEntry } from "./project.ts";

const obstacle = obstacleToReleasedBuilds();

const releases: readonly Release[] = runsAllSetups ? allReleases : [latestRelease];

/** `Client.run` takes an encoder for the wire protocol. No release exported its type or a function that creates one. */
const renamedInternalField = /\.run\(operation\)\.(doing: was removed|operationName: is now required)$/;

describe.skipIf(obstacle !== null)(`the released libraries${leftOut(obstacle)}`, () => {
  test("the released examples compile, and no released declaration has disappeared or narrowed", () =>
    inBuildDirectory(async (directory) => {
      const current = await declarationsOf(root, join(directory, "current"));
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
      const changes = pairs.flatMap((pair) =>
        breakingChanges(program, pair).map((change) => `${pair.name}: ${change}`),
      );
      expect(changes.filter((change) => !renamedInternalField.test(change))).toEqual([]);
    }));

  // released_step_test.ts runs the guide of the newest release in every run.
  nightlyTest("the examples in the released guides print their documented output", async () => {
    const guides = new Map(
      releases.map((release) => guideExamples(release).map(({ code }) => code)).map((all) => [all.join(), all]),
    );
    for (const examples of guides.values()) await expectDocumentedOutput(examples);
  });

  // raft_examples_test.ts runs the current examples in every run.
  for (const release of allReleases.slice(allReleases.indexOf(release020)))
    nightlyTest(`the examples of proa/raft in ${release} run`, () =>
      inTempDirectory(async (cwd) => {
        const example = (name: string): string => join(releasedFiles(release), "examples", "raft", name);
        const [replicate, service, http] = await freePorts(3);
        const servers = `1,127.0.0.1:${replicate},127.0.0.1:${service}`;
        const simulated = await run(process.execPath, [example("ledger_simulation.ts")]);
        expect([simulated.stderr, JSON.parse(simulated.stdout).rejected > 0]).toEqual(["", true]);

        const stdin = "deposit alice 100\ntransfer alice bob 70\nbalance bob\n";
        const ledger = await run(process.execPath, [example("ledger_replica.ts"), "1", servers], { cwd, stdin });
        expect(ledger.stdout).toEndWith("\n70\n");

        const counter = spawn(process.execPath, [example("counter.ts"), "1", String(http), servers], {
          cwd,
          stdio: "ignore",
        });
        const exited = once(counter, "exit");
        try {
          const call = async (method: string): Promise<unknown> =>
            (await fetch(`http://127.0.0.1:${http}`, { method })).json();
          await until("the counter serves", async () => (await call("GET").catch(() => null)) === 0);
          expect(await call("POST")).toMatchObject({ status: "applied", result: 1 });
        } finally {
          counter.kill("SIGKILL");
          await exited;
        }
      }),
    );
});

test("the comparison of declarations reports breaking changes and accepts additions", () =>
  inTempDirectory((directory) => {
    const api = `
      export interface Options { limit?: number; mode?: "a" | "b"; keys?: readonly string[] }
      export declare class Client {
        private secret;
        get(key: string | Uint8Array, options?: Options): Promise<{ text: string; code: "x" | "y" }>;
        close(): void;
      }
      export declare function connect(): Client;`;
    const cases = [
      ["export declare function connect(): Client;", "", "connect: was removed"],
      ["declare class Client", "declare class Other {} export interface Client //", "Client: is no longer a value"],
      ["close(): void;", "", "connect().close: was removed"],
      ["string | Uint8Array", "string", "connect().get(key): no longer includes Uint8Array<ArrayBufferLike>"],
      [", options?: Options", "", "connect().get(options): was removed"],
      ["close()", "close(force: boolean)", "connect().close(force): is now required"],
      ["limit?: number;", "", "Options.limit: was removed"],
      ["limit?: number;", "limit?: number; space: string;", "connect().get(options).space: is now required"],
      ['"a" | "b"', '"a"', 'connect().get(options).mode: no longer includes "b"'],
      ["readonly string[]", "string[]", "Options.keys: no longer includes readonly string[]"],
      ["text: string", "text: string | null", "connect().get()<0>.text: may now be null"],
      ["limit?: number;", 'limit?: import("./gone").Limit;', "Options.limit: has a type that cannot be resolved"],
      ["limit?: number;", "limit?: number | bigint; space?: string;", null],
      ['"x" | "y"', '"x" | "y" | "z"; more: number', null],
      ["private secret;", "open(): void;", null],
    ] as const;
    const write = (name: string, text: string): string => {
      writeFileSync(join(directory, `${name}.d.ts`), text);
      return join(directory, `${name}.d.ts`);
    };
    const released = write("released", api);
    const changed = cases.map(([find, replacement], at) => write(String(at), api.replace(find, replacement)));
    const program = programOf(root, [released, ...changed]);
    for (const [at, [, , expected]] of cases.entries()) {
      const changes = breakingChanges(program, { released, current: changed[at] ?? "" });
      if (expected === null) expect(changes).toEqual([]);
      else expect(changes).toContain(expected);
    }
  }));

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
  return new Map(entries.map(([entry, source]) => [entry, join(outDir, source.replace(/\.ts$/, ".d.ts"))]));
}

function compile(directory: string, files: readonly string[], compilerOptions: object): ReturnType<typeof run> {
  const config = { extends: join(root, "tsconfig.json"), compilerOptions, include: [], files };
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(config));
  return run(process.execPath, [join(root, "node_modules", "@typescript", "native", "bin", "tsc"), "-p", directory]);
}

/** The examples of the library's guides, in the order in which the release's own tests ran them. */
function guideExamples(release: Release): readonly { readonly language: string; readonly code: string }[] {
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
