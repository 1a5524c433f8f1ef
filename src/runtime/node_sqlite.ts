/** The SQLite port on `node:sqlite`, for Deno and Node.js. */
import process from "node:process";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { SqliteDatabase, SqliteRow, SqliteParameter, SqliteStatement } from "./runtime.ts";
import { copyRow, sqliteError } from "./sqlite_driver.ts";

/** Opens the database at `path`, creating it if there is none. Throws {@link SqliteError}. */
export function openNodeSqlite(path: string): SqliteDatabase {
  return new NodeDatabase(path);
}

let loaded: typeof DatabaseSync | null = null;

/** Loads SQLite without the warning of Node.js that its interface may change: what is used here is tested on each version. */
function databaseClass(): typeof DatabaseSync {
  if (loaded !== null) return loaded;
  const warn = Object.getOwnPropertyDescriptor(process, "emitWarning");
  process.emitWarning = () => undefined;
  try {
    return (loaded = process.getBuiltinModule("node:sqlite").DatabaseSync);
  } finally {
    if (warn !== undefined) Object.defineProperty(process, "emitWarning", warn);
  }
}

class NodeDatabase implements SqliteDatabase {
  private readonly database: DatabaseSync;

  constructor(path: string) {
    const Database = databaseClass();
    this.database = translated(() => new Database(path));
  }

  exec(sql: string): void {
    translated(() => {
      this.database.exec(sql);
    });
  }

  prepare(sql: string): SqliteStatement {
    return new NodeStatement(translated(() => this.database.prepare(sql)));
  }

  close(): void {
    translated(() => {
      this.database.close();
    });
  }
}

class NodeStatement implements SqliteStatement {
  constructor(private readonly statement: StatementSync) {}

  run(...parameters: readonly SqliteParameter[]): void {
    translated(() => this.statement.run(...parameters.map(bindable)));
  }

  get(...parameters: readonly SqliteParameter[]): SqliteRow | null {
    const row = translated(() => this.statement.get(...parameters));
    return row === undefined ? null : copyRow(row);
  }

  all(...parameters: readonly SqliteParameter[]): readonly SqliteRow[] {
    return translated(() => this.statement.all(...parameters)).map(copyRow);
  }
}

const emptyBlob = new Uint8Array(1).subarray(0, 0);

/** Node.js binds an empty array that has no backing memory as NULL. */
function bindable(parameter: SqliteParameter): SqliteParameter {
  return parameter instanceof Uint8Array && parameter.length === 0 ? emptyBlob : parameter;
}

/** Runs `operation`; an error of SQLite becomes the port's, any other is a bug and passes. */
function translated<T>(operation: () => T): T {
  try {
    return operation();
  } catch (error) {
    if (!(error instanceof Error) || !("code" in error) || error.code !== "ERR_SQLITE_ERROR") throw error;
    throw sqliteError(error, "errcode" in error && typeof error.errcode === "number" ? error.errcode : codeOf(error));
  }
}

/** SQLite's own texts of the failures that a caller distinguishes, with their codes. */
const codeOfText: readonly (readonly [text: string, code: number])[] = [
  ["database is locked", 5],
  ["disk I/O error", 10],
  ["database disk image is malformed", 11],
  ["database or disk is full", 13],
  ["unable to open database file", 14],
  ["file is not a database", 26],
];

/** Deno tells the code only of failures in a step; opening, preparing and `exec` leave nothing but the text. */
function codeOf(error: Error): number {
  return codeOfText.find(([text]) => error.message.startsWith(text))?.[1] ?? 1;
}
