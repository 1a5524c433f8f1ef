/** What `kv import` rejects before it writes: expanding directories, and dry runs of an import that would fail. */
import { expect, test } from "bun:test";
import { mkdirSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { directorySource } from "../../cli/import/directory.ts";
import { rejection } from "../helpers/errors.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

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
  [30, 0, "500000 files"],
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
