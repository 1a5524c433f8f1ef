/**
 * A data directory as it lies on disk, for tools: what can be read is shown, what cannot is named, and nothing is ever
 * written there. SQLite changes what it opens (it moves its write-ahead log into the database), so it gets a copy. While
 * a node runs no copy is a moment of the log, and the directory is refused.
 */
import { constants, copyFileSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { CorruptError, ProaError } from "../lib/errors.ts";
import type { Entry, EntryId, GroupId, Index } from "../raft/mod.ts";
import { SqliteError, type SqliteDatabase, type SqliteRow } from "../runtime/runtime.ts";
import { commitFile, decodeNote, readCommitFile } from "./commit_note.ts";
import { lockUsedDirectory, type DirectoryLocation } from "./directory_lock.ts";
import { explainingFileErrors } from "./files.ts";
import { leftOverIn, selectLeftOver } from "./leftovers.ts";
import {
  decodeEntry,
  decodeGroup,
  indexIn,
  placeOf,
  placesOf,
  selectEntries,
  selectFirst,
  selectLast,
  selectNote,
  type GroupRow,
} from "./rows.ts";
import { databaseFile, upgradeTables } from "./sqlite_database.ts";
import { damagedWalFrame } from "./wal_scan.ts";

/** One place of the log: the entry, or why there is none that can be believed. */
export type InspectedEntry =
  | { readonly index: Index; readonly entry: Entry }
  | { readonly index: Index; readonly entry: null; readonly problem: string };

export interface InspectedLocation extends DirectoryLocation {
  /** Where the copy may lie while it is looked at: a directory for temporary files. */
  readonly scratch: string;
  /** Whether the caller holds the lock on the directory; default: it is taken while the log is copied. */
  readonly isLocked?: boolean;
}

/** How many entries are read at once. */
const batchMax = 256;

/** Runs `look` on a copy of the log in `directory`. Throws a `ProaError`: NOT_FOUND, DATA_LOCKED, DATA_CORRUPT or LOCAL_RESOURCE. */
export function inspectDirectory<T>(location: InspectedLocation, look: (log: StoredLog) => T): T {
  const { runtime, directory, scratch } = location;
  if (!existsSync(join(directory, databaseFile))) {
    throw new ProaError("NOT_FOUND", `Cannot read the log in ${directory}: there is no ${databaseFile}`, {
      hint: "specify the --data directory of a node",
    });
  }
  const copy = mkdtempSync(join(scratch, "proa-log-"));
  try {
    copyLog(location, copy);
    const damagedFrame = damagedWalFrame(join(copy, `${databaseFile}-wal`)); // SQLite passes over it in silence
    const database = runtime.openSqlite(join(copy, databaseFile));
    try {
      upgradeTables(database);
      return look(new StoredLog(database, { directory: copy, damagedFrame }));
    } finally {
      database.close();
    }
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    throw new ProaError("DATA_CORRUPT", `Cannot read the log in ${directory}: ${error.message}`, {
      hint:
        "the file is not a database, or too corrupt to open: keep the directory. With a quorum of other voters, " +
        "replace the node by one with a new id. Otherwise, restore a backup, or save the data of another member: " +
        "proa snapshot save FILE --data DIR",
      cause: error,
    });
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

/** Copies the log of a directory that no node writes to. */
function copyLog({ runtime, directory, isLocked = false }: InspectedLocation, copy: string): void {
  const lock = isLocked ? null : lockUsedDirectory({ runtime, directory });
  try {
    explainingFileErrors(`copy the log in ${directory} to ${copy}`, () => {
      for (const name of [databaseFile, `${databaseFile}-wal`, commitFile]) {
        const path = join(directory, name);
        if (existsSync(path)) copyFileSync(path, join(copy, name), constants.COPYFILE_FICLONE);
      }
    });
  } finally {
    lock?.release();
  }
}

/** What a database holds, without believing it. */
export class StoredLog {
  /** The first frame of the write-ahead log that has rotted: what follows it is not here. Null if there is none. */
  readonly damagedFrame: number | null;
  private readonly directory: string;

  constructor(
    private readonly database: SqliteDatabase,
    copy: { readonly directory: string; readonly damagedFrame: number | null },
  ) {
    this.directory = copy.directory;
    this.damagedFrame = copy.damagedFrame;
  }

  /** What SQLite itself finds wrong with its file; empty if nothing is. */
  damages(): readonly string[] {
    const rows = this.rows("PRAGMA integrity_check(10)");
    return rows.flatMap((row) => {
      const text = String(Object.values(row)[0]);
      return text === "ok" ? [] : [`${databaseFile}: ${text}`];
    });
  }

  /** The identity of the node that the file was written for; null if it says nothing. */
  get owner(): string | null {
    const value = this.first("SELECT value FROM meta WHERE name = 'owner'")?.["value"];
    return typeof value === "string" ? value : null;
  }

  /** The groups that have state or entries, but for those that were dropped. */
  get groups(): readonly GroupId[] {
    const rows = this.rows("SELECT group_id AS id FROM groups UNION SELECT group_id FROM entries ORDER BY id");
    const leftOver = leftOverIn(this.first(selectLeftOver));
    return rows.map((row) => Number(row["id"])).filter((group) => !leftOver.includes(group));
  }

  /** The state of a group; null if it has none. Throws {@link CorruptError} when it is damaged. */
  state(group: GroupId): GroupRow | null {
    const row = this.first("SELECT * FROM groups WHERE group_id = ?", group);
    return row === null ? null : decodeGroup(group, row);
  }

  /** Where the log must begin and end, as far as anything on disk tells. */
  bounds(group: GroupId): { readonly first: Index; readonly last: Index } {
    let row: GroupRow | null = null;
    try {
      row = this.state(group);
    } catch (error) {
      if (!(error instanceof CorruptError)) throw error; // then only the entries tell
    }
    const first = this.end(group, selectFirst) ?? 1;
    const last = this.end(group, selectLast) ?? 0;
    return {
      first: row === null ? Math.max(1, first) : row.compacted.index + 1,
      last: Math.max(row?.lastIndexMin ?? 0, row?.compacted.index ?? 0, last),
    };
  }

  /** The newest entry that was noted as committed; null if no note names one that is here. */
  committed(group: GroupId): EntryId | null {
    const { last } = this.bounds(group);
    const note = last === 0 ? null : this.first(selectNote, placeOf(group, last))?.["committed"];
    const notes = [
      typeof note === "string" ? decodeNote(this.owner, note) : null,
      readCommitFile(this.directory, this.owner, group),
    ];
    let newest: EntryId | null = null;
    for (const id of notes) if (id !== null && id.index > (newest?.index ?? 0) && this.holds(group, id)) newest = id;
    return newest;
  }

  private holds(group: GroupId, { index, term }: EntryId): boolean {
    return this.batch(group, { from: index, to: index })[0]?.entry?.term === term;
  }

  /** Null where there is no entry, or none that can be read: then {@link damages} tells why. */
  private end(group: GroupId, sql: string): Index | null {
    try {
      return indexIn(this.first(sql, ...placesOf(group)));
    } catch (error) {
      if (!(error instanceof SqliteError)) throw error;
      return null;
    }
  }

  /** Every place from `from` to `to`, both included. */
  *entries(group: GroupId, range: { readonly from: Index; readonly to: Index }): Iterable<InspectedEntry> {
    for (let from = range.from; from <= range.to; from += batchMax) {
      yield* this.batch(group, { from, to: Math.min(range.to, from + batchMax - 1) });
    }
  }

  private batch(group: GroupId, { from, to }: { readonly from: Index; readonly to: Index }): readonly InspectedEntry[] {
    try {
      const rows = new Map(
        this.rows(selectEntries, placeOf(group, from), placeOf(group, to)).map((row) => [row["idx"], row]),
      );
      return Array.from({ length: to - from + 1 }, (_, at) => inspect(group, from + at, rows.get(from + at)));
    } catch (error) {
      if (!(error instanceof SqliteError)) throw error;
      if (from === to) return [{ index: from, entry: null, problem: error.message }];
      // Which of them is it?
      return Array.from({ length: to - from + 1 }, (_, at) =>
        this.batch(group, { from: from + at, to: from + at }),
      ).flat();
    }
  }

  private first(sql: string, ...parameters: readonly (number | bigint)[]): SqliteRow | null {
    return this.database.prepare(sql).get(...parameters);
  }

  private rows(sql: string, ...parameters: readonly (number | bigint)[]): readonly SqliteRow[] {
    return this.database.prepare(sql).all(...parameters);
  }
}

function inspect(group: GroupId, index: Index, row: SqliteRow | undefined): InspectedEntry {
  try {
    return { index, entry: decodeEntry(group, index, row) };
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    return { index, entry: null, problem: error.message.replace(/^entry \d+ of group \d+: /, "") };
  }
}
