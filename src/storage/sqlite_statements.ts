/** The prepared statements of the log. */
import type { SqliteDatabase, SqliteStatement } from "../runtime/runtime.ts";
import {
  deleteEntries,
  insertEntry,
  replaceGroup,
  selectEntries,
  selectFirst,
  selectGroup,
  selectLast,
  selectNote,
} from "./rows.ts";

/** The first entry in a range of row keys at which the total payload size exceeds a limit. Reads no payload. */
const selectExceeding = `
  SELECT idx FROM (
    SELECT idx, sum(length(payload)) OVER (ORDER BY place ROWS UNBOUNDED PRECEDING) AS bytes
    FROM entries WHERE place BETWEEN ? AND ?
  ) WHERE bytes > ? LIMIT 1`;

export type Statements = ReturnType<typeof prepareAll>;

export function prepareAll(database: SqliteDatabase) {
  const prepare = (sql: string): SqliteStatement => database.prepare(sql);
  return {
    begin: prepare("BEGIN IMMEDIATE"),
    commit: prepare("COMMIT"),
    selectOwner: prepare("SELECT value FROM meta WHERE name = 'owner'"),
    replaceOwner: prepare("INSERT OR REPLACE INTO meta (name, value) VALUES ('owner', ?)"),
    selectAnyGroup: prepare("SELECT 1 FROM groups LIMIT 1"),
    selectGroups: prepare("SELECT group_id FROM groups ORDER BY group_id"),
    selectGroup: prepare(selectGroup),
    deleteGroup: prepare("DELETE FROM groups WHERE group_id = ?"),
    selectDroppedAt: prepare("SELECT value FROM meta WHERE name = 'dropped_at'"),
    replaceDroppedAt: prepare("INSERT OR REPLACE INTO meta (name, value) VALUES ('dropped_at', ?)"),
    replaceGroup: prepare(replaceGroup),
    firstEntry: prepare(selectFirst),
    lastEntry: prepare(selectLast),
    selectEntries: prepare(selectEntries),
    selectExceeding: prepare(selectExceeding),
    selectNote: prepare(selectNote),
    insertEntry: prepare(insertEntry),
    deleteEntries: prepare(deleteEntries),
    pages: prepare(
      "SELECT page_count * page_size AS total, freelist_count * page_size AS free " +
        "FROM pragma_page_count, pragma_freelist_count, pragma_page_size",
    ),
    checkpoint: prepare("PRAGMA wal_checkpoint(PASSIVE)"),
  };
}
