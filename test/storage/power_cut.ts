/** A power cut as real disks have it: of what was not synced any 4 KiB block may be on the disk, and any other not. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Random } from "../../src/lib/random.ts";
import { databaseName, walName } from "./sqlite_world.ts";

const blockBytes = 4096;
/** SQLite syncs the header of a write-ahead log that begins anew before it writes the first frame. */
const walHeaderBytes = 32;

/**
 * Writes to `to` what a power cut leaves of a store whose last write took it from the directory `synced` to `written`. A write that
 * moved pages into the database had synced the write-ahead log before, so then the database alone is torn.
 */
export function cutPower(
  { synced, written, to }: { readonly synced: string; readonly written: string; readonly to: string },
  random: Random,
): void {
  mkdirSync(to);
  const [database, wal] = [databaseName, walName].map((name) => ({
    before: contentOf(join(synced, name)),
    after: contentOf(join(written, name)),
  })) as [Change, Change];
  const checkpointed = !database.before.equals(database.after);
  // The write-ahead log is truncated only after the database was synced.
  const wasTruncated = wal.after.length === 0;
  writeFileSync(join(to, databaseName), wasTruncated ? database.after : torn(database, random));
  const header = wal.after.subarray(0, walHeaderBytes);
  const before = Buffer.concat([header, wal.before.subarray(header.length)]);
  writeFileSync(join(to, walName), checkpointed ? wal.after : torn({ before, after: wal.after }, random));
}

interface Change {
  readonly before: Buffer;
  readonly after: Buffer;
}

function contentOf(path: string): Buffer {
  return existsSync(path) ? readFileSync(path) : Buffer.alloc(0);
}

/** `before` with some of the blocks of `after`, as few or as many as may be. What neither wrote is zeros. */
function torn({ before, after }: Change, random: Random): Buffer {
  const isLonger = random.integer(0, 1) === 1;
  const bytes = Buffer.alloc(isLonger ? Math.max(before.length, after.length) : before.length);
  before.copy(bytes);
  const arrives = random.integer(0, 10);
  for (let start = 0; start < bytes.length; start += blockBytes)
    if (random.integer(1, 10) <= arrives) after.copy(bytes, start, start, start + blockBytes);
  return bytes;
}
