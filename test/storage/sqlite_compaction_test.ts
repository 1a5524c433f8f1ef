/** Log compaction in SQLite storage: torn writes and bounded file sizes. */
import { describe, expect, test } from "bun:test";
import { statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import type { EntryId, Persist } from "../../src/raft/mod.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import {
  frameBytes,
  databaseName,
  flipBit,
  live,
  openStorage,
  startIn,
  walHeaderBytes,
  walName,
} from "./sqlite_world.ts";
import { entriesOf, entryOf, group, threeVoters } from "./writes.ts";

function compaction(compacted: EntryId, snapshot: EntryId = compacted): Persist["compaction"] {
  return { compacted, membership: threeVoters, snapshot };
}

/** A life with both kinds of compaction; `stages[i]` is what the disk holds after i writes. */
const writes: readonly Partial<Persist>[] = [
  { hardState: { term: 1, vote: 2 }, entries: entriesOf({ from: 1, to: 10, term: 1 }) },
  { entries: [entryOf({ index: 11, term: 1, payload: new Uint8Array(200_000) })] },
  { compaction: compaction({ index: 6, term: 1 }, { index: 9, term: 1 }) },
  { entries: entriesOf({ from: 12, to: 13, term: 1 }) },
  {
    hardState: { term: 4, vote: null },
    truncateFrom: 7,
    compaction: compaction({ index: 12, term: 3 }),
    entries: [13, 14].map((index) => entryOf({ index, term: 4, payload: new Uint8Array(50_000) })),
  },
  { compaction: compaction({ index: 14, term: 4 }) },
];
const stages = [
  "1.. snapshot 0",
  "1..10@1 snapshot 0",
  "1..11@1 snapshot 0",
  "7..11@1 snapshot 9",
  "7..13@1 snapshot 9",
  "13..14@4 snapshot 12",
  "15.. snapshot 14",
];

/** What a restart finds: the entries that are left, all of one term, and up to where the snapshot reaches. */
function foundIn(directory: string): string {
  const storage = openStorage(directory);
  try {
    const { compacted, snapshot, lastIndex } = storage.load(group, threeVoters);
    const from = compacted.index + 1;
    const left = lastIndex < from ? [] : storage.reader(group).entries({ from, to: lastIndex, bytesMax: Infinity });
    const terms = new Set(left.map((entry) => entry.term));
    return `${from}..${left.length === 0 ? "" : `${lastIndex}@${[...terms].join()}`} snapshot ${snapshot.index}`;
  } finally {
    storage.close();
  }
}

describe("SQLite storage: compaction", () => {
  test("S3: a torn write leaves either the old or the new log and snapshot, never a mix", () =>
    inTempDirectory((root) => {
      const life = live(root, writes);
      expect(stages.map((_, stage) => foundIn(life.copy(stage, `whole${stage}`)))).toEqual([...stages]);
      for (let stage = 3; stage < stages.length; stage++) {
        const [before, after] = [life.walBytes(stage - 1), life.walBytes(stage)];
        for (let bytes = before; bytes < after; bytes += 7 * 4096 + 17) {
          const torn = life.copy(stage, `torn${stage}-${bytes}`);
          truncateSync(join(torn, walName), bytes);
          expect(foundIn(torn), `write ${stage} cut at ${bytes - before} bytes`).toBe(stages[stage - 1] ?? "");
        }
      }
    }));

  test("P11: corruption before the last write is rejected, even after a later compaction", () =>
    inTempDirectory((root) => {
      const life = live(root, writes);
      const stage = stages.length - 1;
      for (let start = walHeaderBytes; start < life.walBytes(stage - 1); start += 5 * frameBytes) {
        const damaged = life.copy(stage, `bit${start}`);
        flipBit(join(damaged, walName), start + 24 + 13);
        const frame = (start - walHeaderBytes) / frameBytes + 1;
        expect(() => openStorage(damaged)).toThrow(`frame ${frame} of raft.db-wal is corrupt`);
      }
    }));

  test("compacted entries are deleted, so file sizes stay bounded under continuous writes", () =>
    inTempDirectory((directory) => {
      const { storage, writer } = startIn(directory);
      writer.write({ hardState: { term: 1, vote: null } });
      const payload = new Uint8Array(5000);
      const [perWrite, threshold, trailing] = [20, 400, 40];
      const sizes: number[] = [];
      let compacted = 0;
      for (let last = 0; last < 5000; last += perWrite) {
        const entries = Array.from({ length: perWrite }, (_, i) => entryOf({ index: last + 1 + i, term: 1, payload }));
        const isDue = last - compacted >= threshold + trailing;
        if (isDue) compacted = last - trailing;
        const snapshot = { index: last, term: 1 };
        writer.write({ entries, compaction: isDue ? compaction({ index: compacted, term: 1 }, snapshot) : null });
        if (isDue) sizes.push(statSync(join(directory, databaseName)).size);
      }
      const longest = (threshold + trailing + 2 * perWrite) * (payload.length + 500);
      for (const size of sizes) expect(size).toBeLessThan(longest * 1.15);
      expect(sizes.at(-1)).toBeLessThanOrEqual(Math.max(...sizes.slice(0, 5)));
      expect(statSync(join(directory, walName)).size).toBeLessThan(6 * 1024 * 1024);
      storage.close();
      const database = openSqlite(join(directory, databaseName));
      const rows = Number(database.prepare("SELECT count(*) AS count FROM entries").get()?.["count"]);
      database.close();
      expect(rows).toBeLessThanOrEqual(threshold + trailing + 2 * perWrite);
    }));
});
