/** Projects outside of the checkout that install the npm package. Needs the package registry for the tools beside it. */
import { expect } from "bun:test";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import denoManifest from "../../deno.json" with { type: "json" };
import { packedManifest } from "../../scripts/package/manifest.mjs";
import { installerEnvironment, nodeFlags } from "../helpers/child_process.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

export const root = fileURLToPath(new URL("../..", import.meta.url));
export const quiet = ["--no-audit", "--no-fund", "--loglevel=error", "--fetch-retries=0", "--prefer-offline"];
export const npm = (args: readonly string[], cwd = root) => run("npm", args, { cwd, env: installerEnvironment });

/** The source file of each entry point in package.json, such as `proa/client`. */
export const sourceOfEntry: Readonly<Record<string, string>> = Object.fromEntries(
  Object.entries(denoManifest.exports).map(([path, source]) => [join("proa", path), join(source)]),
);

/** The package.json that users install. */
export const packed = JSON.parse(packedManifest(readFileSync(join(root, "package.json"), "utf8")));

/** Why the package cannot be tested; null where it can. */
export async function obstacleToRegistry(): Promise<string | null> {
  const { status } = await npm(["view", "ws", "version", "--fetch-retries=0", "--fetch-timeout=10000"]);
  return status === 0 ? null : "the package registry cannot be reached";
}

/** Builds the package into `folder`. `npm pack` would replace the package.json that other tests are reading. */
async function layOutPackage(folder: string): Promise<void> {
  const built = await run("node", [...nodeFlags, "scripts/package.mjs"], { cwd: root, env: installerEnvironment });
  expect(built).toMatchObject({ status: 0 });
  for (const path of ["README.md", "LICENSE", ...packed.files])
    cpSync(join(root, path), join(folder, path), { recursive: true });
  writeFileSync(join(folder, "package.json"), JSON.stringify({ ...packed, scripts: {} }));
}

/** Builds the package, and runs `use` with the path of its tarball. */
export function withPackedPackage(use: (tarball: string) => Promise<void>): Promise<void> {
  return inTempDirectory(async (target) => {
    await layOutPackage(join(target, "package"));
    const { status, stdout } = await npm(["pack", "./package"], target);
    expect(status).toBe(0);
    await use(join(target, stdout.trim()));
  });
}

/** An empty project with the package from `source` and with `others`, deleted afterwards. */
export async function inProject(
  source: string,
  use: (project: string) => Promise<void>,
  others: readonly string[] = [],
): Promise<void> {
  const project = mkdtempSync(join(tmpdir(), "proa-project-"));
  try {
    writeFileSync(join(project, "package.json"), '{ "private": true, "type": "module" }');
    expect(await npm(["install", ...quiet, source, "@types/node@26", ...others], project)).toMatchObject({ status: 0 });
    await use(project);
  } finally {
    rmSync(project, { recursive: true, force: true });
  }
}

/**
 * Builds the package, and lays out a project as npm would, in a fraction of the time of `npm pack` and `npm install`.
 * No other package resolves there.
 */
export function inLinkedProject(use: (project: string) => Promise<void>): Promise<void> {
  return inTempDirectory(async (project) => {
    const modules = join(project, "node_modules");
    await layOutPackage(join(modules, "proa"));
    writeFileSync(join(project, "package.json"), JSON.stringify({ dependencies: { proa: packed.version } })); // for Deno
    mkdirSync(join(modules, ".bin"));
    symlinkSync(join(modules, "proa", packed.bin), join(modules, ".bin", "proa"));
    await use(project);
  });
}

/** The chunks that Node.js may load: all but the adapters for other runtimes. */
export function modulesIn(directory: string): readonly string[] {
  const names = readdirSync(join(directory, "chunks")).filter((name) => !/^(bun|deno)/.test(name));
  expect(names.length).toBeGreaterThan(20);
  return names.map((name) => join(directory, "chunks", name));
}
