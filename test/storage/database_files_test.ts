/** What a scrub finds in the files of a database that is open. */
import { expect, test } from "bun:test";
import { copyFileSync, readFileSync, renameSync, rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { MemoryFolder, SegmentedLog, SegmentFiles, SegmentStore } from "../../src/storage/mod.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { openGroupCommit } from "./group_commit_world.ts";
import { copyDirectory, databaseName, flipBit, frameBytes, logIn, walName } from "./sqlite_world.ts";
import { entriesOf, group, threeVoters, writeOf } from "./writes.ts";

const flipText = (text: string) => (path: string) => flipBit(path, readFileSync(path).lastIndexOf(text) + 1);

function replaceByCopy(path: string): void {
  copyFileSync(path, `${path}.copy`);
  renameSync(`${path}.copy`, path);
}

const cases: readonly (readonly [file: string, damage: string, (path: string) => void, verdict: string])[] = [
  [databaseName, "nothing", () => undefined, "intact"],
  [databaseName, "a truncation", (path) => truncateSync(path, statSync(path).size / 2), "corrupt"],
  [databaseName, "a replaced file", replaceByCopy, "corrupt"],
  [databaseName, "a flipped schema", flipText("last_index_min"), "corrupt"],
  [databaseName, "a flipped format", (path) => flipBit(path, 47), "corrupt"],
  [databaseName, "a flipped page of entries", (path) => flipBit(path, 6 * 4096), "corrupt"],
  [databaseName, "a flipped owner", flipText("the owner"), "repaired"],
  [walName, "a deletion", (path) => rmSync(path), "corrupt"],
  [walName, "a flipped last frame", (path) => flipBit(path, statSync(path).size - frameBytes + 8), "repaired"],
];

for (const [file, damage, inflict, verdict] of cases)
  test(`a scrub calls ${file} ${verdict} after ${damage}`, () =>
    inTempDirectory((root) => {
      const [directory, copy] = [join(root, "node"), join(root, "copy")];
      const storage = openGroupCommit(directory);
      const folder = new MemoryFolder();
      const { repairs } = new SegmentedLog(storage, new SegmentStore(new SegmentFiles(folder, folder)));
      storage["store"].claim("the owner");
      storage.load(group, threeVoters);
      const hardState = { term: 1, vote: 1 };
      storage.persist([writeOf(1, { hardState, entries: entriesOf({ from: 1, to: 500, term: 1 }) })]);
      storage.flush();
      storage["store"].truncateWal();
      storage.persist([writeOf(2, { entries: entriesOf({ from: 501, to: 501, term: 1 }) })]);
      storage.flush();

      inflict(join(directory, file));
      const state = repairs.verifyState(group);
      repairs.verifyStructure();
      expect(repairs.isDatabaseCorrupt ? "corrupt" : state).toBe(verdict);
      copyDirectory(directory, copy);
      if (verdict !== "corrupt") expect(logIn(copy)).toBe("t1 1×501");
      storage.close();
    }));
