/** What `kv import` rejects before it writes: expanding directories, and dry runs of an import that would fail. */
import { expect, test } from "bun:test";
import { mkdirSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { directorySource } from "../../cli/import/directory.ts";
import { desertedEndpoint } from "../client/foreign_server.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";

/** Each folder has two links to the previous folder, so the contents of `d0` double with each level. */
function writeDoublingFolders(directory: string, levels: number): void {
  for (let level = 0; level <= levels; level++) {
    mkdirSync(join(directory, `d${level}`));
    for (const name of level === 0 ? [] : ["a", "b"])
      symlinkSync(`../d${level - 1}`, join(directory, `d${level}`, name));
  }
}

async function keysIn(directory: string): Promise<readonly string[]> {
  const batches = await Array.fromAsync((await directorySource(directory)).pairs());
  return batches.flat().map(({ command }) => String(command.key));
}

test("each link to a folder repeats the files of that folder", () =>
  inTempDirectory(async (directory) => {
    writeDoublingFolders(directory, 2);
    writeFileSync(join(directory, "d0/f"), "");
    expect((await keysIn(directory)).join(" ")).toBe("d0/f d1/a/f d1/b/f d2/a/a/f d2/a/b/f d2/b/a/f d2/b/b/f");
    symlinkSync("../d2", join(directory, "d0/up"));
    expect((await rejection(keysIn(directory))).message).toBe(
      "Cannot import d0/up/a/a: the symbolic link forms a loop",
    );
  }));

for (const [levels, bytes, limit] of [
  [30, 0, "500000 additional entries"],
  [12, 2 ** 20, "4294967296 bytes"],
] as const)
  test(`the links of a directory may add at most ${limit}`, () =>
    inTempDirectory(async (directory) => {
      writeDoublingFolders(directory, levels);
      expect(await keysIn(directory)).toEqual([]);
      writeFileSync(join(directory, "d0/f"), "");
      truncateSync(join(directory, "d0/f"), bytes);
      const { code, message } = await rejection(directorySource(directory));
      expect([code, message]).toEqual(["TOO_LARGE", expect.stringContaining(limit)]);
    }));

test("signal handlers can run while the files of a directory are read", () =>
  inTempDirectory(async (directory) => {
    writeDoublingFolders(directory, 7);
    writeFileSync(join(directory, "d0/f"), "");
    let turns = 0;
    const seen = await Array.fromAsync((await directorySource(directory)).pairs(), () => {
      setImmediate(() => turns++);
      return turns;
    });
    expect(seen).toEqual([0, 1, 2, 3]);
  }));

test("a dry run skips the comparison only if the cluster is unavailable or the user may not read", () =>
  withSingleNode({ hasFastPasswords: true }, async ({ endpoint, client: { admin } }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    const dryRun = (flags: string): Promise<string> => proa(`proa kv import --dry-run ${flags}`, "a: 1\n");
    const uncompared = /^warning: not compared with the store.*\nwould import 1 keys from yaml\na\n$/;
    expect(await dryRun("--space none")).toEndWith("exit 2");
    expect(await commandsWith({})(`proa kv import --dry-run -e ${await desertedEndpoint()}`, "a: 1\n")).toMatch(
      uncompared,
    );
    await admin.addRole({ name: "writer", rights: [{ access: "write", start: "" }] });
    await admin.addUser({ name: "ada", password: "secret", roles: ["writer"] });
    await admin.addUser({ name: "root", password: "secret", roles: ["root"] });
    await admin.setAuth(true);
    expect(await dryRun("--user ada:secret")).toMatch(uncompared);
    for (const flags of ["--user gone:secret", ""]) expect(await dryRun(flags)).toEndWith("exit 8");
  }));

test("a dry run with --delete rejects an empty input, as the import does", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    const line = "proa kv import --delete --dry-run --prefix";
    expect(await proa(`${line} app/`)).toMatch(/the input is empty.*exit 2$/s);
    expect(await proa(`${line} app/ --allow-empty-input`)).toMatch(/would import 0 keys from \w+\n$/);
    expect(await proa(`${line} app`, "a: 1\n")).toMatch(/does not end with a separator.*exit 2$/s);
  }));

test("an import rejects an empty input, but not an export of zero keys", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    for (const flags of ["", "--dry-run", "--from proa", "--from yaml"])
      for (const input of ["", "\n"]) {
        expect(await proa(`proa kv import ${flags}`, input)).toMatch(/is empty\n.*--allow-empty-input.*exit 2$/s);
        expect(await proa(`proa kv import ${flags} --allow-empty-input`, input)).not.toContain("exit");
      }
    for (const format of ["jsonl", "json"])
      expect(await proa("proa kv import", await proa(`proa kv export --format ${format} -q`))).toBe(
        "imported 0 keys\n",
      );
  }));
