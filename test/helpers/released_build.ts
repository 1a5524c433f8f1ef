/** The executables of released commits, built from this clone's history, for tests that run them beside this build. */
import { installerEnvironment as env, spawnSync } from "./child_process.ts";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** The builds of version 0.1.0, from the oldest to the newest. */
export const releasedCommits = ["f3a0b72", "157292b", "beb5d7d", "618c0cf", "7f61497", "92a8347", "33df7d8"] as const;

/** Version 0.2.0. */
export const release020 = "f0320a97";

/** Version 0.3.0, the last without segments. */
export const release030 = "f19bdd1e";

/** Version 0.4.0. */
export const release040 = "5222e1e4";

/** Version 0.5.0. */
export const release050 = "b4409a5a";

/** Version 0.6.0, the last at feature level 8. */
export const release060 = "14e8152c";

/** A test that needs the behaviour of one version names that version instead. */
export const latestRelease = release060;

export const allReleases = [...releasedCommits, release020, release030, release040, release050, release060] as const;

export type Release = (typeof allReleases)[number];

export function isReleased(commit: string): commit is Release {
  return (allReleases as readonly string[]).includes(commit);
}

/** Why the released builds cannot be made here; null where they can. */
export function obstacleToReleasedBuilds(): string | null {
  if (process.platform === "win32") return "tar and links are used differently on Windows";
  const isHere = (commit: string): boolean =>
    spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: root, env }).status === 0;
  const missing = allReleases.find((commit) => !isHere(commit));
  return missing === undefined ? null : `the history of this clone does not hold ${missing}`;
}

/** The path of a released executable. */
export function releasedBinary(released: Release): string {
  const sources = releasedSources(released);
  const binary = join(sources, "dist", "proa");
  // The script takes a lock, so concurrent callers share one build.
  if (!existsSync(binary)) must(join(root, "node_modules", ".bin", "bun"), ["scripts/build.ts"], sources);
  return binary;
}

/** A release that can be built or imported. It has no tests, which the runner would find there. */
export function releasedSources(released: Release): string {
  return extract(released, released, "src cli scripts package.json package-lock.json tsconfig.json", (directory) => {
    // These options take three quarters of the time of a build, and change no behaviour.
    const script = join(directory, "scripts", "build.ts");
    writeFileSync(script, readFileSync(script, "utf8").replaceAll(/"--(bytecode|sourcemap[=\w]*)",/g, ""));
    // Some builds of 0.1.0 patch the machine code of their Bun for a faster start. The pinned Bun has other code.
    const patcher = join(directory, "scripts", "executable_start.ts");
    if (existsSync(patcher)) writeFileSync(patcher, "export const adaptStart = () => false;\n");
    // The pinned Bun no longer has this engine setting, and would not start with it.
    const settings = join(directory, "src", "runtime", "bun_settings.ts");
    if (!existsSync(settings)) return;
    writeFileSync(settings, readFileSync(settings, "utf8").replace(/^ *BUN_JSC_maxNumberOfWorklistThreads:.*\n/m, ""));
  });
}

/** A directory with the sources, the manual and the examples of a release. Its imports of `proa` resolve to this clone. */
export function releasedFiles(released: Release): string {
  return extract(released, `${released}-files`, ". :!test ':(glob,exclude)*.json'");
}

function extract(released: Release, name: string, parts: string, adapt?: (directory: string) => void): string {
  const directory = join(root, "dist", "released", name);
  if (existsSync(directory)) return directory;
  mkdirSync(dirname(directory), { recursive: true });
  const temporary = mkdtempSync(`${directory}-`);
  try {
    // The development dependencies include s3mini only because version 0.2.0 needs it.
    symlinkSync(join(root, "node_modules"), join(temporary, "node_modules"));
    must("sh", ["-c", `git archive "$1" ${parts} | tar -x -C "$2"`, "sh", released, temporary], root);
    adapt?.(temporary);
    renameSync(temporary, directory);
  } catch (error) {
    if (!existsSync(directory)) throw error; // else another process was faster
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
  return directory;
}

function must(program: string, args: readonly string[], cwd: string): void {
  const { status, stderr, error } = spawnSync(program, args, { cwd, env, encoding: "utf8" });
  if (error !== undefined) throw error;
  if (status !== 0) throw new Error(`Cannot build a released commit: ${program} ended with ${status}: ${stderr}`);
}
