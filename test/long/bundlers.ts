/** Bundles the consumers of the npm package with the real bundlers, and runs the bundles. */
import { expect } from "bun:test";
import { build, type Plugin } from "esbuild";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { nodeFlags } from "../helpers/child_process.ts";
import { npmTools } from "../helpers/npm_tools.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { type Consumer, type ModuleFormat, type RunConsumer, sourceOf } from "./consumers.ts";
import { root, sourceOfEntry } from "./project.ts";

export const bundlers = ["esbuild", "rollup", "vite", "webpack"] as const;

export type Bundling = { readonly format: ModuleFormat; readonly minify: boolean } & (
  | { readonly bundler: (typeof bundlers)[number]; readonly project: string }
  /** The sources of this clone instead of a project that has the package installed. */
  | { readonly bundler: "esbuild"; readonly project: null }
);

/** Bundles without any workaround, and runs the bundle in a directory that has no packages. */
export function expectBundleToRun(consumer: Consumer, bundling: Bundling, runConsumer: RunConsumer): Promise<void> {
  return inTempDirectory(async (directory) => {
    const output = join(directory, bundling.format === "esm" ? "bundle.mjs" : "bundle.cjs");
    const warnings =
      bundling.bundler === "esbuild"
        ? await bundleWithEsbuild(consumer, output, bundling)
        : await bundleWithTool(consumer, output, bundling);
    const finished = await runConsumer([output], directory);
    expect({ warnings, ...finished }, JSON.stringify(bundling)).toEqual({
      warnings: "",
      status: 0,
      stdout: "done\n",
      stderr: "",
    });
  });
}

/** Returns the warnings. */
async function bundleWithEsbuild(
  consumer: Consumer,
  outfile: string,
  { project, format, minify }: Bundling,
): Promise<string> {
  const { warnings } = await build({
    stdin: { contents: programOf(consumer, format), resolveDir: project ?? root },
    ...(project === null && { plugins: [sourceEntries] }),
    ...{ bundle: true, platform: "node", format, minify, outfile, logLevel: "silent" },
  });
  return warnings.map(({ text }) => text).join("\n");
}

const sourceEntries: Plugin = {
  name: "source entries",
  setup: (bundler) =>
    bundler.onResolve({ filter: /^proa(\/|$)/ }, ({ path }) => ({ path: join(root, sourceOfEntry[path] ?? "") })),
};

/** Returns the warnings. */
async function bundleWithTool(
  consumer: Consumer,
  output: string,
  bundling: Bundling & { readonly project: string },
): Promise<string> {
  const directory = mkdtempSync(join(bundling.project, "program-"));
  try {
    const format = bundling.bundler === "vite" ? "esm" : bundling.format; // Vite expects ES modules as sources
    const input = join(directory, format === "esm" ? "program.mjs" : "program.cjs");
    writeFileSync(input, programOf(consumer, format));
    const script = join(await npmTools(), "bundle.mjs");
    const args = [...nodeFlags, script, JSON.stringify({ ...bundling, input, output })];
    const { status, stdout, stderr } = await run("node", args);
    expect(status, `${JSON.stringify(bundling)}\n${stderr}`).toBe(0);
    return stdout + stderr;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function programOf(consumer: Consumer, format: ModuleFormat): string {
  return `${sourceOf(consumer, format)}main().then(() => console.log("done"));`;
}
