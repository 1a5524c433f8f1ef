/** scripts/release.ts and install.sh on a real release. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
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
    expect(built.stderr).toBe("");
    expect(fs.readdirSync(release).sort()).toEqual(
      ["LICENSE", "SHA256SUMS", "THIRD_PARTY_NOTICES", "install.sh", basename(built.stdout.trim())].sort(),
    );
    const notices = fs.readFileSync(join(release, "THIRD_PARTY_NOTICES"), "utf8");
    for (const name of ["zod", "preact", "@peculiar/asn1-x509"]) expect(notices).toContain(`\n${name} `);
    const installed = await run("sh", [join(release, "install.sh"), "--dir", join(home, "bin")]);
    expect(installed.stdout).toContain("installed proa ");
    const version = await run(join(home, "bin", "proa"), ["version"], { cwd: home });
    expect(version.stdout).toContain("proa ");
    expect(version.status).toBe(0);
  } finally {
    fs.rmSync(home, { recursive: true });
  }
}, 120_000);
