/** scripts/build.ts on a small program: when it recompiles, the embedded version, and the external settings that the executable ignores. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { copyBuildScripts } from "../helpers/build_scripts.ts";
import { type Finished, run, type RunOptions } from "../helpers/run.ts";

/** Says what it was built with, and what it was told by the environment and the directory that it was started in. */
const program = `
  declare const PROA_VERSION: string;
  const { PROBE: probe = null } = (globalThis as any).process.env;
  console.log(JSON.stringify({ version: PROA_VERSION, probe }));
  await Promise.resolve();
  export {};
`;

/** What knows nothing of Bun. */
const portable = `
  import { hrtime } from "node:process";
  declare const PROA_VERSION: string;
  console.log(PROA_VERSION, typeof hrtime);
`;

const withMode = (PROA_BUILD: string): RunOptions["env"] => ({ PATH: process.env["PATH"], PROA_BUILD });

/** A repository with nothing but a program and the build script; removed at the end. */
async function inSources(
  body: (home: string, build: (...args: string[]) => Promise<Finished>) => Promise<void>,
): Promise<void> {
  const home = fs.mkdtempSync(join(tmpdir(), "proa build "));
  try {
    for (const folder of ["scripts", "src", "cli"]) fs.mkdirSync(join(home, folder));
    copyBuildScripts(home);
    fs.writeFileSync(join(home, "scripts", "build_page.ts"), "");
    fs.writeFileSync(join(home, "cli", "bun.ts"), program);
    fs.writeFileSync(join(home, "cli", "deno.ts"), portable);
    fs.writeFileSync(join(home, "src", "part.ts"), "");
    fs.writeFileSync(join(home, "src", "other.ts"), "");
    fs.writeFileSync(join(home, "package.json"), '{ "version": "9.8.7", "type": "module" }');
    fs.writeFileSync(join(home, "tsconfig.json"), "{}");
    await body(home, (...args) =>
      run(process.execPath, [join(home, "scripts", "build.ts"), ...args], { env: withMode("aot") }),
    );
  } finally {
    fs.rmSync(home, { recursive: true });
  }
}

const inodeOf = (home: string): number => fs.statSync(join(home, "dist", "proa")).ino;

/** What the executable says; compiling takes a second, so that one serves all questions that it can answer. */
async function saidBy(home: string, options: RunOptions = {}): Promise<unknown> {
  const { status, stdout, stderr } = await run(join(home, "dist", "proa"), [], {
    env: {},
    cwd: join(home, "cli"),
    ...options,
  });
  expect([status, stderr]).toEqual([0, ""]);
  return JSON.parse(stdout);
}

const silent = { version: "9.8.7", probe: null };

test("concurrent builds compile the executable once, and only a change of a source or the mode rebuilds it", () =>
  inSources(async (home, build) => {
    const together: readonly Finished[] = await Promise.all([build(), build(), build()]);
    expect(together.map((finished) => finished.status)).toEqual([0, 0, 0]);
    const progress = expect.stringMatching(/^compiling dist\/proa .*\nbuilt dist\/proa\n$/);
    expect(together.map((finished) => finished.stderr).sort()).toEqual(["", "", progress]);
    const first = inodeOf(home);

    const git = (...args: string[]): Promise<Finished> =>
      run("git", ["-C", home, "-c", "user.name=x", "-c", "user.email=x@example.org", ...args]);
    await git("init", "--quiet");
    await build();
    expect(inodeOf(home)).toBe(first); // nothing is committed yet
    fs.rmSync(join(home, "src", "part.ts"));
    await build();
    expect(inodeOf(home)).not.toBe(first);
    expect(await saidBy(home)).toEqual(silent);

    await git("add", "cli", "src", "scripts");
    expect((await git("commit", "--quiet", "--message", "first")).status).toBe(0);
    const revision = (await git("rev-parse", "--short=12", "HEAD")).stdout.trim();
    expect((await build()).stderr).toBe("");
    await run(process.execPath, [join(home, "scripts", "build.ts")], { env: withMode("jit") });
    expect(await saidBy(home)).toEqual({ ...silent, version: `9.8.7+${revision}` });

    fs.writeFileSync(join(home, "src", "other.ts"), "// changed");
    await build();
    expect(await saidBy(home)).toEqual({ ...silent, version: `9.8.7+${revision}.dirty` });
    expect(fs.readdirSync(join(home, "dist")).sort()).toEqual([
      ".build-lock",
      "licenses",
      "proa",
      "proa.inputs",
      "proa.meta.json",
    ]);
  }));

test("builds in two folders are identical", async () => {
  const hashes: unknown[] = [];
  for (let count = 0; count < 2; count++)
    await inSources(async (home, build) => {
      await build();
      hashes.push(Bun.hash(fs.readFileSync(join(home, "dist", "proa"))));
    });
  expect(hashes[1]).toBe(hashes[0]);
});

test("the Deno bundle is built next to the executable, reports its version and is directly executable", () =>
  inSources(async (home, build) => {
    const together: readonly Finished[] = await Promise.all([build("module"), build("module")]);
    expect(together.map((finished) => finished.status)).toEqual([0, 0]);
    expect(together.map((finished) => finished.stderr).sort()).toEqual(["", "built dist/proa.mjs\n"]);
    const file = join(home, "dist", "proa.mjs");
    expect(fs.readFileSync(file, "utf8")).toMatch(/^#!\/usr\/bin\/env -S deno run --allow-all\n/);
    expect(fs.statSync(file).mode & 0o111).toBe(0o111);
    expect((await run(process.execPath, [file])).stdout).toBe("9.8.7 function\n");
    const wrong = await build("modules");
    expect([wrong.status, wrong.stderr]).toEqual([1, "Cannot build: the only argument is module\n"]);
    expect(fs.readdirSync(join(home, "dist")).sort()).toEqual([".build-lock", "proa.mjs", "proa.mjs.inputs"]);
  }));

test("the executable loads no external code or settings, and survives a failed build", () =>
  inSources(async (home, build) => {
    await build();
    const cwd = join(home, "elsewhere");
    const hostile = join(cwd, "hostile.ts");
    fs.mkdirSync(cwd);
    fs.writeFileSync(join(cwd, ".env"), "PROBE=obeyed\n");
    fs.writeFileSync(join(cwd, "bunfig.toml"), 'preload = ["./hostile.ts"]\n');
    fs.writeFileSync(hostile, 'process.env["PROBE"] = "obeyed"; console.log("obeyed");');
    expect(await saidBy(home, { cwd })).toEqual(silent);

    const options = `--preload=${hostile}`;
    const preloaded = await run(join(home, "dist", "proa"), [], { env: { BUN_OPTIONS: options } });
    expect([preloaded.status, preloaded.stdout]).toEqual([1, ""]);
    expect(await saidBy(home, { env: { NODE_OPTIONS: options, BUN_PRELOAD: hostile } })).toEqual(silent);
    const inspected = await run(join(home, "dist", "proa"), [], { env: { BUN_INSPECT_PRELOAD: hostile } });
    expect(inspected.stdout).not.toContain("obeyed");

    const before = inodeOf(home);
    fs.writeFileSync(join(home, "cli", "bun.ts"), 'import "../missing.ts";');
    for (let attempt = 0; attempt < 2; attempt++) {
      const failed = await build();
      expect(failed.status).toBe(1);
      expect(failed.stderr).toContain("Cannot build ");
      expect(failed.stderr).toContain("./missing.ts");
    }
    expect(inodeOf(home)).toBe(before);
    expect(fs.readdirSync(join(home, "dist")).sort()).toEqual([".build-lock", "licenses", "proa", "proa.meta.json"]);
  }));

// macOS and Windows may need a new signature for the modified file.
test.skipIf(process.platform !== "linux")(
  "a modified Bun of the same version rebuilds the executable, which then contains that Bun",
  () =>
    inSources(async (home) => {
      const build = (bun: string): Promise<Finished> =>
        run(bun, [join(home, "scripts", "build.ts")], { env: withMode("jit") }); // as the licence notice says
      await build(process.execPath);
      const modified = join(home, "bun");
      const marker = "Bun is a fast JavaScript runtime";
      const bytes = fs.readFileSync(process.execPath);
      bytes.write("Bun is my own", bytes.indexOf(marker));
      fs.writeFileSync(modified, bytes, { mode: 0o755 });
      expect(await build(modified)).toMatchObject({ stderr: "built dist/proa\n" });
      expect(fs.readFileSync(join(home, "dist", "proa")).includes("Bun is my own")).toBe(true);
    }),
);
