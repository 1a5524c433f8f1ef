/** scripts/build.ts signs what the compiler writes. A script stands in for the compiler, so nothing is downloaded. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { signatureFault } from "../../scripts/code_signature.ts";
import { copyBuildScripts } from "../helpers/build_scripts.ts";
import { type Finished, run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { signatureCommand, signedFile } from "./mach_o.ts";

const compiler = '#!/bin/sh\nfor word; do case $word in --outfile=*) cp compiled "${word#*=}" ;; esac; done\n';

/** Builds in `home`, on a system that calls itself `platform`, with a compiler that writes `compiled`. */
function build(home: string, platform: string, compiled: Buffer): Promise<Finished> {
  for (const folder of ["scripts", "src/ui", "cli"]) fs.mkdirSync(join(home, folder), { recursive: true });
  copyBuildScripts(home);
  for (const name of ["package.json", "tsconfig.json"]) fs.writeFileSync(join(home, name), '{ "version": "9.8.7" }');
  fs.writeFileSync(join(home, "src/ui/bundle.ts"), `// ${Bun.hash(compiled)}`); // another input for another output
  fs.writeFileSync(join(home, "compiled"), compiled, { mode: 0o755 });
  fs.writeFileSync(join(home, "compiler"), compiler, { mode: 0o755 });
  const system = { platform: { value: platform }, execPath: { value: join(home, "compiler") } };
  fs.writeFileSync(join(home, "system.js"), `Object.defineProperties(process, ${JSON.stringify(system)});`);
  return run(process.execPath, ["--preload", "./system.js", "scripts/build.ts"], { cwd: home });
}

const built = { status: 0, stdout: "", stderr: expect.stringMatching(/built dist\/proa\n$/) };
const testPosix = test.skipIf(process.platform === "win32");

for (const platform of ["darwin", "linux"])
  testPosix(`a build on ${platform} replaces the invalid signature of a Mach-O file`, () =>
    inTempDirectory(async (home) => {
      expect(await build(home, platform, signedFile().fill(0, 5000, 5001))).toEqual(built);
      expect(signatureFault(fs.readFileSync(join(home, "dist/proa")))).toBeNull();
      expect(fs.statSync(join(home, "dist/proa")).mode & 0o100).toBe(0o100);
    }),
  );

testPosix("a build on darwin changes neither a validly signed file nor an ELF file", () =>
  inTempDirectory(async (home) => {
    for (const compiled of [signedFile("other"), Buffer.from("\x7fELF and a program")]) {
      expect(await build(home, "darwin", compiled)).toEqual(built);
      expect(fs.readFileSync(join(home, "dist/proa")).equals(compiled)).toBe(true);
    }
  }),
);

testPosix("a build that cannot be signed fails, and keeps the previous executable", () =>
  inTempDirectory(async (home) => {
    await build(home, "darwin", signedFile());
    const failed = await build(home, "darwin", signedFile().fill(0, signatureCommand, signatureCommand + 4));
    expect(failed.stderr).toMatch(/^Cannot sign .*proa: it has no place for a signature\n$/m);
    expect(failed.status).toBe(1);
    expect(fs.readFileSync(join(home, "dist/proa")).equals(signedFile())).toBe(true);
    expect(fs.readdirSync(join(home, "dist")).sort()).toEqual([".build-lock", "licenses", "proa"]);
  }),
);
