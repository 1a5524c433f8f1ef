/** scripts/release.ts and install.sh on a real release. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { packageVersion } from "../../scripts/build.ts";
import { run } from "../helpers/run.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

test("a release for this machine installs and runs", async () => {
  const home = fs.mkdtempSync(join(tmpdir(), "proa release "));
  try {
    const release = join(home, "release");
    const built = await run(process.execPath, [
      join(root, "scripts", "release.ts"),
      "--only",
      "host",
      "--out",
      release,
    ]);
    expect(built.stderr).toMatch(
      /^.*: compiling to machine code.*\n(.*-darwin-x64.gz: replaced the code signature .*\n)?$/,
    );
    const archive = `proa-${packageVersion}-files.tar.gz`;
    const files = ["LICENSE", "THIRD_PARTY_NOTICES", "install.sh", archive, basename(built.stdout.trim())].sort();
    expect(fs.readdirSync(release).sort()).toEqual([...files, "SHA256SUMS"].sort());
    const checked = await run("shasum", ["-a", "256", "-c", "SHA256SUMS"], { cwd: release });
    expect(checked.stdout).toBe(files.map((name) => `${name}: OK\n`).join(""));
    await run("tar", ["-xzf", join(release, archive)], { cwd: home });
    const unpacked = join(home, `proa-${packageVersion}`);
    for (const folder of ["deploy", "docs"])
      expect(await run("diff", ["-r", join(root, folder), join(unpacked, folder)])).toMatchObject({ status: 0 });
    expect((await run(join(unpacked, "deploy/container/image.sh"), ["--help"])).status).toBe(0);
    const notices = fs.readFileSync(join(release, "THIRD_PARTY_NOTICES"), "utf8");
    for (const name of ["zod", "preact", "@peculiar/asn1-x509", "BoringSSL"]) expect(notices).toContain(`\n${name} `);
    const installed = await run("sh", [join(release, "install.sh"), "--dir", join(home, "bin")]);
    expect(installed.stdout).toContain("installed proa ");
    // Compatibility (0.7.0): a copy of that installer can install this release.
    const released = await run("git", ["show", "c73734a1:install.sh"], { cwd: root });
    const byReleased = await run("sh", ["-s", "--", "--from", release, "--dir", home], { stdin: released.stdout });
    expect(byReleased.stdout).toContain("installed proa ");
    const version = await run(join(home, "bin", "proa"), ["version"], { cwd: home });
    expect(version.stdout).toContain("proa ");
    expect(version.status).toBe(0);
    expect((await run(join(home, "bin", "proa"), ["version", "--licenses"])).stdout.endsWith(notices)).toBe(true);
  } finally {
    fs.rmSync(home, { recursive: true });
  }
});
