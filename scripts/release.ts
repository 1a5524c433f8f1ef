/**
 * Builds the release files in `dist/release`: one compressed executable per platform, an archive with the deployment
 * files and the manual, the licences, the installer, and SHA256SUMS, which is also the installer's index. Publishes
 * nothing.
 *
 *     bun scripts/release.ts [--only host] [--with DIRECTORY] [--out DIRECTORY]
 *
 * Only this machine's executable can be compiled ahead of time. `--with` names a directory with the downloads that other
 * machines have compiled. The remaining platforms get a build for the JIT.
 */
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  type Stats,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { compile, packageVersion, SigningError } from "./build.ts";
import { pageIsCurrent } from "./build_page.ts";
import { executableNotices } from "./licenses/products.ts";

/** The platforms of a release, as its file names spell them. */
const platforms = [
  "linux-x64",
  "linux-arm64",
  "linux-x64-musl",
  "linux-arm64-musl",
  "darwin-arm64",
  "darwin-x64",
  "windows-x64",
] as const;
type Platform = (typeof platforms)[number];
type Bytes = Buffer<ArrayBuffer>;

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const defaultDirectory = join(root, "dist", "release");

/** The contents of the archive: the deployment files, the manual, and the files that the manual links to. */
export const archived = [
  "deploy",
  "docs",
  "examples",
  "README.md",
  "CHANGELOG.md",
  "CONTRIBUTING.md",
  "SECURITY.md",
  "LICENSE",
];

/** Writes a whole release to `directory` and returns the names of its executables. */
function buildRelease(directory: string, wanted: readonly Platform[], given: readonly string[]): readonly string[] {
  mkdirSync(directory, { recursive: true });
  for (const file of given) cpSync(file, join(directory, basename(file)));
  const names = wanted.flatMap((platform) =>
    existsSync(join(directory, downloadName(platform)))
      ? downloadName(platform)
      : (buildPlatform(directory, platform) ?? []),
  );
  writeArchive(directory);
  writeFileSync(join(directory, "THIRD_PARTY_NOTICES"), executableNotices());
  for (const name of ["LICENSE", "install.sh"]) cpSync(join(root, name), join(directory, name));
  const files = readdirSync(directory).sort();
  const sums = files.map((name) => `${sha256(join(directory, name))}  ${name}\n`);
  writeFileSync(join(directory, "SHA256SUMS"), sums.join(""));
  return names;
}

function downloadName(platform: Platform): string {
  return `proa-${packageVersion}-${platform}.${platform.startsWith("windows") ? "zip" : "gz"}`;
}

/** The paths of the downloads in `directory`. Any other file is an error, because its platform would get the JIT unnoticed. */
function downloadsIn(directory: string): readonly string[] {
  return readdirSync(directory).map((name) => {
    if (platforms.some((platform) => downloadName(platform) === name)) return join(directory, name);
    throw new Error(`Cannot release: ${join(directory, name)} is not a download of version ${packageVersion}`);
  });
}

/** Leaves one compressed executable in `directory` and returns the name of its file, or null if it is omitted. */
function buildPlatform(directory: string, platform: Platform): string | null {
  const isWindows = platform.startsWith("windows");
  const outfile = join(directory, isWindows ? "proa.exe" : "proa");
  const name = downloadName(platform);
  const isHost = platform === hostPlatform();
  console.error(
    `${name}: ${isHost ? "compiling to machine code, which takes up to a minute" : "building for the JIT"}`,
  );
  try {
    // Bun uses its own executable for this platform, and downloads the others from the package registry.
    const fault = compile(
      isHost ? { mode: "aot", target: null, outfile } : { mode: "jit", target: `bun-${platform}`, outfile },
    );
    if (fault !== null)
      console.error(`${name}: replaced the code signature with an ad-hoc signature, because ${fault}`);
  } catch (error) {
    if (!(error instanceof SigningError)) throw error;
    console.error(`${name}: omitted from the release, because ${error.reason}`);
    return null;
  }
  const executable = readFileSync(outfile);
  rmSync(outfile);
  const compressed = isWindows ? zipOf("proa.exe", executable) : Bun.gzipSync(executable, compression);
  writeFileSync(join(directory, name), compressed);
  return name;
}

const compression = { library: "libdeflate", level: 6 } as const;

/** A zip archive of one file, with Deflate and without extensions, which is what Windows Explorer reads. */
export function zipOf(name: string, content: Bytes): Buffer {
  const data = Bun.deflateSync(content, compression);
  const path = Buffer.from(name);
  const short = (...values: number[]): Buffer => Buffer.from(Uint16Array.from(values).buffer);
  const long = (...values: number[]): Buffer => Buffer.from(Uint32Array.from(values).buffer);
  const [version, deflate, january1980] = [20, 8, 0x21];
  const entry = Buffer.concat([
    short(version, 0, deflate, 0, january1980),
    long(Bun.hash.crc32(content), data.length, content.length),
    short(path.length, 0),
  ]);
  const local = Buffer.concat([long(0x04034b50), entry, path, data]);
  const central = Buffer.concat([long(0x02014b50), short(version), entry, short(0, 0, 0), long(0, 0), path]);
  const end = [long(0x06054b50), short(0, 0, 1, 1), long(central.length, local.length), short(0)];
  return Buffer.concat([local, central, ...end]);
}

/**
 * Writes `proa-VERSION-files.tar.gz`, which unpacks to `proa-VERSION`. The system's tar is not used: its options for owners
 * and modes differ between GNU, BSD and BusyBox, and on a Mac it adds AppleDouble files and extended attributes.
 */
export function writeArchive(directory: string, source = root): void {
  const folder = `proa-${packageVersion}`;
  const entriesOf = (name: string): Buffer[] => {
    const path = join(source, name);
    const status = statSync(path);
    if (!status.isDirectory()) return [tarEntry(`${folder}/${name}`, status, readFileSync(path))];
    // Hidden files belong to the machine, as .DS_Store does, or hold a secret, as the .env of Compose does.
    const children = readdirSync(path).filter((child) => !child.startsWith(".") || child === ".gitignore");
    return [
      tarEntry(`${folder}/${name}/`, status),
      ...children.sort().flatMap((child) => entriesOf(`${name}/${child}`)),
    ];
  };
  const tar = Buffer.concat([
    tarEntry(`${folder}/`, statSync(source)),
    // Without this directory, Bun would fetch the examples' import of proa from the public registry.
    tarEntry(`${folder}/node_modules/`, statSync(source)),
    ...archived.flatMap(entriesOf),
    Buffer.alloc(2 * tarBlockBytes),
  ]);
  writeFileSync(join(directory, `${folder}-files.tar.gz`), Bun.gzipSync(tar, compression));
}

const tarBlockBytes = 512;

/** One ustar entry. Root keeps the owners and modes of an archive, so only root may be able to change the file. */
function tarEntry(name: string, status: Stats, content = Buffer.of()): Buffer {
  if (Buffer.byteLength(name) > 100) throw new Error(`Cannot archive ${name}: the path is longer than 100 bytes`);
  const entry = Buffer.alloc(tarBlockBytes * (1 + Math.ceil(content.length / tarBlockBytes)));
  const octal = (value: number, digits: number): string => `${value.toString(8).padStart(digits, "0")}\0`;
  const mode = status.isDirectory() || (status.mode & 0o100) !== 0 ? 0o755 : 0o644;
  const [owner, seconds] = [octal(0, 7), Math.floor(status.mtimeMs / 1000)];
  const [blankSum, type] = [" ".repeat(8), status.isDirectory() ? "5" : "0"];
  entry.write(name);
  entry.write(
    [octal(mode, 7), owner, owner, octal(content.length, 11), octal(seconds, 11), blankSum, type].join(""),
    100,
  );
  entry.write("ustar\u{0}00", 257);
  const sum = entry.subarray(0, tarBlockBytes).reduce((total, byte) => total + byte, 0);
  entry.write(octal(sum, 6), 148);
  content.copy(entry, tarBlockBytes);
  return entry;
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

function sha256(file: string): string {
  return createHash("sha256").update(readFileSync(file)).digest("hex");
}

/** The default directory is emptied. Any other must be empty, so that no unrelated file is deleted or released. */
function prepareDirectory(out: string | undefined): string {
  if (out === undefined) rmSync(defaultDirectory, { recursive: true, force: true });
  else if (existsSync(out) && readdirSync(out).length > 0) throw new Error(`Cannot release to ${out}: it is not empty`);
  return resolve(out ?? defaultDirectory);
}

function main(): void {
  const { values } = parseArgs({
    options: { only: { type: "string" }, with: { type: "string" }, out: { type: "string" } },
  });
  if (values.only !== undefined && values.only !== "host") throw new Error("Cannot release: --only takes host");
  const wanted = values.only === "host" ? [hostPlatform()] : platforms;
  const given = values.with === undefined ? [] : downloadsIn(values.with);
  const directory = prepareDirectory(values.out);
  if (!pageIsCurrent()) throw new Error("Cannot release: the dashboard bundle is out of date; run npm run release");
  for (const name of buildRelease(directory, wanted, given)) console.log(join(directory, name));
}

if (import.meta.main) {
  try {
    main();
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exitCode = 1;
  }
}
