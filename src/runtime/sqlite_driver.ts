/** Helpers shared by the two SQLite adapters: result code names and row conversion. Opens no database. */
import { assert } from "../lib/assert.ts";
import { SqliteError, type SqliteRow, type SqliteValue } from "./runtime.ts";

/** The primary result codes of SQLite, indexed by number. */
const codeNames =
  "OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH FORMAT RANGE NOTADB".split(
    " ",
  );

/** SQLITE_IOERR_SHORT_READ. The disk works, but the file was truncated. */
const shortRead = 522;

/** The error that callers of the adapters see for a failure with the (extended) result code `resultCode`. */
export function sqliteError(cause: Error, resultCode: number): SqliteError {
  const name = resultCode === shortRead ? "CORRUPT" : (codeNames[resultCode & 0xff] ?? "ERROR");
  return new SqliteError(`SQLITE_${name}`, `${cause.message} (SQLite result ${resultCode})`, { cause });
}

/** Copies a row into a plain object. Blobs are not copied, because both drivers allocate new ones for each row. */
export function copyRow(row: unknown): SqliteRow {
  assert(typeof row === "object" && row !== null, "row that is no object");
  const copy: Record<string, SqliteValue> = {};
  for (const [column, value] of Object.entries(row)) {
    assert(isSqliteValue(value), "cell that is no text, number, blob or null");
    copy[column] = value;
  }
  return copy;
}

function isSqliteValue(value: unknown): value is SqliteValue {
  return value === null || typeof value === "string" || typeof value === "number" || value instanceof Uint8Array;
}
