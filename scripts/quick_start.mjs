/**
 * Runs a quick start as the manual prints it, and checks its output: that of the README in a clone, or on Windows that of
 * the installation page, in a folder that holds the zip file of a release. It uses this user's demo, on the default ports.
 *
 *     node scripts/quick_start.mjs [SHELL]
 *
 * With `PROA_RELEASE=FOLDER`, the README's quick start installs that release instead of building the clone.
 */
import { spawnSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const posix = { page: "README.md", heading: "Quick start", shell: "sh", flags: ["-e"], file: "start.sh" };
const windows = {
  page: "docs/start/installing.md",
  heading: "Quick start on Windows",
  shell: "powershell",
  flags: ["-NoProfile", "-NonInteractive", "-ExecutionPolicy", "Bypass", "-File"],
  file: "start.ps1",
};
/** PowerShell continues after a program has failed, so each step has a text here. */
const expected = [
  /^demo: 3 nodes/m,
  /^would add 0, change 1, delete 0/m,
  /^added 0, changed 1, deleted 0/m,
  /^app\/db\/host\s+db1\s*$/m,
  /^one at a time\s*$/m,
  /^the digest of today\s*^ok rev=/m,
  /^leader \d .+ \d, term/m,
  /^killed node/m,
  /^hello\s*CLUSTER demo/m, // outside a terminal, a value has no line break
  / 200 OK/,
  /^hello\s*stopped nodes 1, 2, 3/m,
];

const { page, heading, shell, flags, file } = process.platform === "win32" ? windows : posix;
const sections = readFileSync(new URL(`../${page}`, import.meta.url), "utf8")
  .replaceAll("\r", "")
  .split(/^## /m);
const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? "";
const blocks = [...section.matchAll(/^```(?:sh|powershell)\n([^]*?)^```$/gm)].map(([, block]) => block);
if (process.env.PROA_RELEASE !== undefined && process.platform !== "win32")
  blocks[0] = `bin=$(dirname "$0")/bin
sh "$PROA_RELEASE/install.sh" --dir "$bin"
unset PROA_RELEASE
export PATH="$bin:$PATH"
proa demo up
eval "$(proa demo env)"
`;

const directory = mkdtempSync(join(tmpdir(), "proa-quick-start-"));
writeFileSync(join(directory, file), blocks.join(""));
// A file, because the nodes of a failed run could keep a pipe open.
const log = openSync(join(directory, "output"), "w");
const { status, error } = spawnSync(process.argv[2] ?? shell, [...flags, join(directory, file)], {
  stdio: ["ignore", log, "inherit"],
});
closeSync(log);
const output = readFileSync(join(directory, "output"), "utf8");
console.log(output);
rmSync(directory, { recursive: true });

const missing = expected.find((text) => !text.test(output));
const failure = error?.message ?? (status !== 0 ? `exit status ${status}` : missing && `no output matches ${missing}`);
console.log(failure === undefined ? "The quick start passed" : `The quick start failed: ${failure}`);
process.exitCode = failure === undefined ? 0 : 1;
