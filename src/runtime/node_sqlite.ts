/** The SQLite adapter for `node:sqlite`, used on Deno and Node.js. */
import process from "node:process";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { SqliteDatabase, SqliteRow, SqliteParameter, SqliteStatement } from "./runtime.ts";
import { copyRow, sqliteError } from "./sqlite_driver.ts";
import { isError } from "../lib/system_errors.ts";

/** Opens the database at `path`, creating it if there is none. Throws {@link SqliteError}. */
export function openNodeSqlite(path: string): SqliteDatabase {
  return new NodeDatabase(path);
}

class NodeDatabase implements SqliteDatabase {
  private readonly database: DatabaseSync;

  constructor(path: string) {
    const { DatabaseSync: Database } = process.getBuiltinModule("node:sqlite"); // most commands need no database
    this.database = translateErrors(() => new Database(path));
  }

  exec(sql: string): void {
    translateErrors(() => this.database.exec(sql));
  }

  prepare(sql: string): SqliteStatement {
    return new NodeStatement(translateErrors(() => this.database.prepare(sql)));
  }

  close(): void {
    translateErrors(() => this.database.close());
  }
}

class NodeStatement implements SqliteStatement {
  constructor(private readonly statement: StatementSync) {}

  run(...parameters: readonly SqliteParameter[]): void {
    translateErrors(() => this.statement.run(...parameters));
  }

  get(...parameters: readonly SqliteParameter[]): SqliteRow | null {
    const row = translateErrors(() => this.statement.get(...parameters));
    return row === undefined ? null : copyRow(row);
  }

  all(...parameters: readonly SqliteParameter[]): readonly SqliteRow[] {
    return translateErrors(() => this.statement.all(...parameters)).map(copyRow);
  }
}

/** Runs `operation` and translates SQLite errors to `SqliteError`. Any other error is a bug and propagates. */
function translateErrors<T>(operation: () => T): T {
  try {
    return operation();
  } catch (error) {
    if (!isError(error) || !("code" in error) || error.code !== "ERR_SQLITE_ERROR") throw error;
    throw sqliteError(error, "errcode" in error && typeof error.errcode === "number" ? error.errcode : codeOf(error));
  }
}

/** SQLite's messages for the failures that callers distinguish, with their codes. */
const codeOfText: readonly (readonly [text: string, code: number])[] = [
  ["database is locked", 5],
  ["disk I/O error", 10],
  ["database disk image is malformed", 11],
  ["database or disk is full", 13],
  ["unable to open database file", 14],
  ["file is not a database", 26],
];

/** Deno reports a code only for failures in a step. Opening, preparing and `exec` give only the message. */
function codeOf(error: Error): number {
  return codeOfText.find(([text]) => error.message.startsWith(text))?.[1] ?? 1;
}
