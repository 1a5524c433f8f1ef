/** The periodic checks of the disk must not end a node whose open files still work. */
import { expect, test } from "bun:test";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DiskSpace } from "../../src/storage/mod.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

test("files that cannot be examined count as empty", () =>
  inTempDirectory((directory) => {
    // Unlike a missing permission, a link to itself also fails for root.
    for (const name of ["raft.db-wal", "raft.db-reserve"]) symlinkSync(name, join(directory, name));
    for (const name of ["raft.db", "snapshots"]) writeFileSync(join(directory, name), "12345");
    const disk = new DiskSpace(directory);
    expect(() => disk.shrinkReserveIfFull()).not.toThrow();
    expect(disk.usage()).toEqual({ log: 5, snapshots: 0, partialSnapshots: 0 });
  }));
