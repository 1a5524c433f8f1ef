import { expect, test } from "bun:test";
import { rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { flipBit, runSql } from "../storage/sqlite_world.ts";
import { writeTenPuts } from "../cli/ten_puts.ts";
import { combinations } from "../storage/combinations.ts";
import { metaAt, write } from "../storage/snapshot_conformance.ts";
import { imageSlices } from "../../src/recovery/backup_reader.ts";
import { inspectDirectory, openSnapshotFiles } from "../../src/storage/mod.ts";
import { Store } from "../../src/store/mod.ts";
import { readSurvivors } from "../../src/recovery/survivor.ts";

const runtime = { openSqlite };

test("a surviving node yields its whole log and the last index known to be committed", () =>
  inTempDirectory((directory) => {
    writeTenPuts(directory);
    const { store, last, certain, leftOut, identity } = readSurvivors(runtime, directory).survivor;
    expect([store.keyCount, last, certain, leftOut]).toEqual([
      10,
      { index: 10, term: 1 },
      { index: 7, revision: 8 },
      [],
    ]);
    writeFileSync(join(directory, "identity.json"), "damaged");
    expect(readSurvivors(runtime, directory).survivor.identity).toEqual(identity);
  }));

test("corrupt entries are reported, and all earlier entries are kept", () =>
  inTempDirectory((directory) => {
    writeTenPuts(directory);
    runSql(directory, "UPDATE entries SET payload = zeroblob(3) WHERE idx = 6");
    const { store, certain, leftOut } = readSurvivors(runtime, directory).survivor;
    expect([store.keyCount, certain.index]).toEqual([5, 5]);
    expect(leftOut).toEqual(["entries 6 to 10 (6: checksum mismatch)"]);
  }));

test("a survivor continues from its newest intact snapshot, and reports every loss", () =>
  inTempDirectory((directory) => {
    writeTenPuts(directory);
    const [folder, replayed] = [join(directory, "snapshots"), new Store()];
    const images = inspectDirectory({ runtime, directory, scratch: directory }, (log) =>
      Array.from(log.entries(0, { from: 1, to: 10 }), ({ entry }) => {
        replayed.apply(entry, null);
        return Uint8Array.from(imageSlices(replayed).flatMap((slice) => slice));
      }),
    );
    const save = (index: number, term = 1): string =>
      join(folder, write(openSnapshotFiles(folder), metaAt(index, { term }), images[index - 1]));
    save(2);
    runSql(directory, "UPDATE entries SET payload = zeroblob(3) WHERE idx = 6");
    for (const row of combinations({ index: [4, 5, 6, 7, 9, 10], state: ["intact", "corrupt", "of another log"] })) {
      const { index, state } = row;
      const path = save(index, state === "of another log" ? 2 : 1);
      if (state === "corrupt") flipBit(path, statSync(path).size - 40);
      const base = state === "corrupt" ? 2 : index;
      const end = state === "of another log" && index !== 6 ? base : base < 6 ? 5 : 10;
      const losses = Number(end < 10) + Number(index > end);
      const { store, last, certain, leftOut } = readSurvivors(runtime, directory).survivor;
      expect([row, store.keyCount, last.index, certain.index, leftOut.length]).toEqual([
        row,
        end,
        end,
        Math.max(base, Math.min(7, end)),
        losses,
      ]);
      rmSync(path);
    }
  }));
