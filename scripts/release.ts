/**
 * Builds the release files in `dist/release`: one executable per platform (gzipped except for Windows),
 * the licences, the installer, and SHA256SUMS, which is also the installer's index. Publishes nothing.
 *
 *     bun scripts/release.ts [--only host] [--out DIRECTORY]
 */
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { compile, packageVersion } from "./build.ts";
import { pageIsCurrent, pagePackages } from "./build_page.ts";

/** The platforms of a release, as its file names spell them. */
const platforms = ["linux-x64", "linux-arm64", "linux-x64-musl", "darwin-arm64", "darwin-x64", "windows-x64"] as const;
type Platform = (typeof platforms)[number];

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const defaultDirectory = join(root, "dist", "release");

/** Writes a whole release to `directory` and returns the names of its executables. */
function buildRelease(directory: string, wanted: readonly Platform[]): readonly string[] {
  mkdirSync(directory, { recursive: true });
  const names = wanted.map((platform) => buildPlatform(directory, platform));
  writeFileSync(join(directory, "THIRD_PARTY_NOTICES"), thirdPartyNotices());
  for (const name of ["LICENSE", "install.sh"]) cpSync(join(root, name), join(directory, name));
  const sums = names.map((name) => `${sha256(join(directory, name))}  ${name}\n`);
  writeFileSync(join(directory, "SHA256SUMS"), sums.join(""));
  return names;
}

/** Leaves one executable in `directory` and returns the name of its file. */
function buildPlatform(directory: string, platform: Platform): string {
  const isWindows = platform.startsWith("windows");
  const name = `proa-${packageVersion}-${platform}${isWindows ? ".exe" : ""}`;
  const outfile = join(directory, name);
  // Bun uses its own executable for this platform, and downloads the others from the package registry.
  compile({ target: platform === hostPlatform() ? null : `bun-${platform}`, outfile });
  if (isWindows) return name;
  const compressed = Bun.gzipSync(readFileSync(outfile), { library: "libdeflate", level: 6 });
  writeFileSync(`${outfile}.gz`, compressed);
  rmSync(outfile);
  return `${name}.gz`;
}

/** This machine's platform; throws where no release is made for it. */
function hostPlatform(): Platform {
  const system = process.platform === "win32" ? "windows" : process.platform;
  const name = `${system}-${process.arch}${system === "linux" && !hasGlibc() ? "-musl" : ""}`;
  const host = platforms.find((platform) => platform === name);
  if (host !== undefined) return host;
  throw new Error(`Cannot build for this machine: ${name} is not among ${platforms.join(", ")}`);
}

/** Whether this machine uses glibc. Executables for glibc do not run on musl. */
function hasGlibc(): boolean {
  const report: unknown = process.report.getReport();
  const header = typeof report === "object" && report !== null && "header" in report ? report.header : null;
  return typeof header === "object" && header !== null && "glibcVersionRuntime" in header;
}

/** The licences of all bundled packages, including transitive dependencies. */
function thirdPartyNotices(): string {
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as Lockfile; // written by npm
  const sameLicence = "The package has no licence file. The text of its licence is given for other packages here.";
  const inPage = new Set(pagePackages.map((name) => `node_modules/${name}`));
  const parts = Object.entries(packages)
    .filter(([path, { dev }]) => path !== "" && (dev !== true || inPage.has(path)) && existsSync(join(root, path)))
    .map(([path, { version, license = "see below" }]) => {
      const files = readdirSync(join(root, path)).filter((name) => /^(licen[cs]e|copying|notice)/i.test(name));
      if (files.length === 0 && !["Apache-2.0", "MIT"].includes(license))
        throw new Error(`Cannot release: ${path} has no licence file`);
      const texts = files.map((name) => readFileSync(join(root, path, name), "utf8").trim());
      return `${path.replace(/.*node_modules\//, "")} ${version} (${license})\n\n${texts.join("\n\n") || sameLicence}\n`;
    });
  const runtime = `Bun ${Bun.version} (MIT), which links JavaScriptCore (LGPL-2) and the other libraries listed at
https://github.com/oven-sh/bun/blob/main/LICENSE.md\n`;
  return ["The executable contains:\n", runtime, ...parts].join(`\n${"-".repeat(80)}\n\n`);
}

interface Lockfile {
  readonly packages: Readonly<Record<string, { version: string; license?: string; dev?: boolean }>>;
}

function sha256(file: string): string {
  return createHash("sha256").update(readFileSync(file)).digest("hex");
}

/** The default directory is emptied. Any other must be empty, so that no unrelated file is deleted or released. */
function prepareDirectory(out: string | undefined): string {
  if (out === undefined) rmSync(defaultDirectory, { recursive: true, force: true });
  else if (existsSync(out) && readdirSync(out).length > 0) throw new Error(`Cannot release to ${out}: it is not empty`);
  return out ?? defaultDirectory;
}

function main(): void {
  const { values } = parseArgs({ options: { only: { type: "string" }, out: { type: "string" } } });
  if (values.only !== undefined && values.only !== "host") throw new Error("Cannot release: --only takes host");
  const wanted = values.only === "host" ? [hostPlatform()] : platforms;
  const directory = prepareDirectory(values.out);
  if (!pageIsCurrent()) throw new Error("Cannot release: the dashboard bundle is out of date; run npm run release");
  for (const name of buildRelease(directory, wanted)) console.log(join(directory, name));
}

if (import.meta.main) {
  try {
    main();
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exitCode = 1;
  }
}
