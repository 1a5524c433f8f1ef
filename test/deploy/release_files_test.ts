/** The code signature and the archives of a release, on small made-up files. */
import { expect, test } from "bun:test";
import { chmodSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { packageVersion } from "../../scripts/build.ts";
import { signatureFault } from "../../scripts/code_signature.ts";
import { archived, writeArchive, zipOf } from "../../scripts/release.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { codeBytes, signatureCommand, signedFile } from "./mach_o.ts";

test("a change in any page of a signed file is detected", () => {
  expect(signatureFault(signedFile())).toBeNull();
  for (const offset of [4095, 4096, 2 * 4096 + 7, codeBytes - 1]) {
    const file = signedFile().fill(0, offset, offset + 1);
    expect(signatureFault(file)).toBe("1 of 4 page hashes are wrong");
  }
});

test("bytes that the signature does not cover are detected", () => {
  const file = signedFile();
  expect(signatureFault(Buffer.concat([file, Buffer.of(0)]))).toBe("the signature does not end with the file");
  const grown = Buffer.concat([file.subarray(0, codeBytes), Buffer.alloc(16), file.subarray(codeBytes)]);
  grown.writeUInt32LE(codeBytes + 16, signatureCommand + 8);
  expect(signatureFault(grown)).toContain(`the signature covers ${codeBytes} of ${codeBytes + 16} bytes`);
});

test("another program verifies and unpacks the zip file", () =>
  inTempDirectory(async (cwd) => {
    writeFileSync(join(cwd, "a.zip"), zipOf("proa.exe", Buffer.alloc(5000, "code")));
    const unpacked = await run("unzip", ["-p", "a.zip", "proa.exe"], { cwd });
    expect(unpacked).toEqual({ status: 0, stdout: "code".repeat(1250), stderr: "" });
  }));

test("a release takes the downloads of other machines unchanged, and refuses one of another version", () =>
  inTempDirectory(async (cwd) => {
    const unix = ["linux-x64", "linux-arm64", "linux-x64-musl", "linux-arm64-musl", "darwin-arm64", "darwin-x64"];
    const names = [...unix.map((name) => `${name}.gz`), "windows-x64.zip"].map(
      (end) => `proa-${packageVersion}-${end}`,
    );
    mkdirSync(join(cwd, "given"));
    for (const name of names) writeFileSync(join(cwd, "given", name), name);
    const script = join(import.meta.dirname, "../../scripts/release.ts");
    const release = (out: string) => run(process.execPath, [script, "--with", "given", "--out", out], { cwd });
    expect(await release("first")).toMatchObject({ status: 0, stderr: "" });
    for (const name of names) {
      expect(readFileSync(join(cwd, "first", name), "utf8")).toBe(name);
      expect(readFileSync(join(cwd, "first/SHA256SUMS"), "utf8")).toContain(`  ${name}\n`);
    }
    writeFileSync(join(cwd, "given/proa-0.0.1-linux-x64.gz"), "");
    const refused = await release("second");
    expect([refused.status, refused.stderr]).toEqual([
      1,
      expect.stringContaining("0.0.1-linux-x64.gz is not a download"),
    ]);
  }));

const folder = `proa-${packageVersion}`;
const testPosix = test.skipIf(process.platform === "win32");

/** Archives a tree with these files and modes in `cwd`, and unpacks it there with the system's tar. Returns tar's listing. */
async function archiveAndUnpack(cwd: string, files: Readonly<Record<string, number>>): Promise<readonly string[]> {
  for (const name of archived) mkdirSync(join(cwd, "source", name), { recursive: true });
  for (const [name, mode] of Object.entries(files)) {
    writeFileSync(join(cwd, "source", name), `import "made-up-package"; // ${name}`);
    chmodSync(join(cwd, "source", name), mode);
  }
  writeArchive(cwd, join(cwd, "source"));
  expect(await run("tar", ["-xpzf", `${folder}-files.tar.gz`], { cwd })).toEqual({ status: 0, stdout: "", stderr: "" });
  return (await run("tar", ["-tvzf", `${folder}-files.tar.gz`], { cwd })).stdout.trimEnd().split("\n");
}

testPosix("only root can change the files of the archive, and scripts stay executable", () =>
  inTempDirectory(async (cwd) => {
    const listing = await archiveAndUnpack(cwd, { "docs/a.md": 0o666, "docs/b.md": 0o600, "deploy/c.sh": 0o777 });
    for (const line of listing) expect(line).toMatch(/^[d-]rw[x-]r-[x-]r-[x-] +(0 +)?(0|root)[ /]+(0|root) /);
    expect(statSync(join(cwd, folder, "deploy/c.sh")).mode & 0o777).toBe(0o755);
    expect(statSync(join(cwd, folder, "docs/b.md")).mode & 0o777).toBe(0o644);
    expect(readFileSync(join(cwd, folder, "docs/a.md"), "utf8")).toEndWith("// docs/a.md");
  }),
);

testPosix("the archive omits the hidden files of a Mac, and the token of Compose", () =>
  inTempDirectory(async (cwd) => {
    const names = ["docs/.DS_Store", "docs/._a.md", "deploy/.env", "deploy/.gitignore"];
    const listing = await archiveAndUnpack(cwd, Object.fromEntries(names.map((name) => [name, 0o644])));
    expect(names.filter((name) => listing.some((line) => line.endsWith(name)))).toEqual(["deploy/.gitignore"]);
  }),
);

testPosix("Bun asks no registry for the imports of an unpacked example", () =>
  inTempDirectory(async (cwd) => {
    await archiveAndUnpack(cwd, { "examples/a.ts": 0o644 });
    const asked: string[] = [];
    const fetch = ({ url }: Request): Response => (asked.push(url), new Response("", { status: 404 }));
    await using registry = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
    const env = { HOME: cwd, BUN_CONFIG_REGISTRY: registry.url.href };
    const { stderr } = await run(process.execPath, [join(folder, "examples/a.ts")], { cwd, env });
    expect([stderr, asked]).toEqual([expect.stringContaining("Cannot find package 'made-up-package'"), []]);
  }),
);
