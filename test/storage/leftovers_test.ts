/** The entries of dropped groups are deleted incrementally, and the deletion resumes after a restart. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { inspectDirectory } from "../../src/storage/mod.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { copyDirectory, databaseName, openStorage } from "./sqlite_world.ts";
import { openGroupCommit } from "./group_commit_world.ts";
import { entriesOf, entryOf, threeVoters, writeOf } from "./writes.ts";

const entryCount = 1200;

/** How many entries each group has in a directory that nobody has open. */
function rowsIn(directory: string): Readonly<Record<string, number>> {
  const database = openSqlite(join(directory, databaseName));
  const rows = database.prepare("SELECT group_id AS id, count(*) AS count FROM entries GROUP BY group_id").all();
  database.close();
  return Object.fromEntries(rows.map((row) => [String(row["id"]), Number(row["count"])]));
}

for (const [name, open] of [
  ["synchronous fsync", openStorage],
  ["group commit", openGroupCommit],
] as const) {
  test(`a dropped group's log is deleted in batches, resuming after a power cut: ${name}`, () =>
    inTempDirectory((parent) => {
      const [before, after] = [join(parent, "before"), join(parent, "after")];
      openGroupCommit(before).close(); // makes the directory
      const storage = open(before);
      storage.loadAll([0, 1, 2].map((group) => ({ group, bootstrap: threeVoters })));
      const entries = entriesOf({ from: 1, to: entryCount, term: 1 });
      storage.persist(
        [0, 1, 2].map((group) => ({ ...writeOf(1, { hardState: { term: 1, vote: 1 }, entries }), group })),
      );
      if ("flush" in storage) storage.flush();
      expect(storage.deleteLeftovers()).toBe(false);
      storage.drop([1], 7, () => undefined);
      expect(storage.deleteLeftovers()).toBe(true);
      if ("flush" in storage) storage.flush();
      copyDirectory(before, after);
      storage.close();

      const left = rowsIn(after)["1"] ?? 0;
      expect(left).toBeGreaterThan(0);
      expect(left).toBeLessThan(entryCount);
      const location = { runtime: { openSqlite }, directory: after, scratch: parent };
      expect(inspectDirectory(location, ({ groups }) => groups)).toEqual([0, 2]);
      const again = open(after);
      expect(again.storedGroups()).toEqual({ groups: [0, 2], droppedAt: 7 });
      while (again.deleteLeftovers()) if ("flush" in again) again.flush();
      again.close();
      expect(rowsIn(after)).toEqual({ 0: entryCount, 2: entryCount });
    }));
}

test("a group that is created again sees no old entry, at either limit of a batch", () =>
  inTempDirectory((directory) => {
    const storage = openStorage(directory);
    storage.load(0, threeVoters);
    storage.load(1, threeVoters);
    for (const sizes of [Array(512).fill(1), Array(513).fill(1), [2 ** 20, 1, 1]]) {
      const entries = sizes.map((size, at) => entryOf({ index: at + 1, term: 1, payload: new Uint8Array(size) }));
      storage.persist([writeOf(1, { group: 1, hardState: { term: 1, vote: 1 }, entries })]);
      storage.drop([1], 7, () => undefined);
      expect(storage.load(1, threeVoters).lastIndex).toBe(0);
    }
    storage.close();
  }));
