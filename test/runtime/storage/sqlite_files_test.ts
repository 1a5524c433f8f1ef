/** The files of a data directory: their modes, their size, and what remains of them after a disk error. */
import { expect, test } from "bun:test";
import { chmodSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SqliteDatabase } from "../../../src/runtime/runtime.ts";
import { openDataDirectory } from "../../../src/storage/mod.ts";
import { openSqlite } from "../../helpers/runtime.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { testIdentity } from "../../storage/identities.ts";
import { entryOf, group, threeVoters, Writer } from "../../storage/writes.ts";

function open(directory: string, runtime = { openSqlite }) {
  const { storage } = openDataDirectory({ runtime, directory, expected: testIdentity });
  return { storage, lastIndex: storage.load(group, threeVoters).lastIndex, writer: new Writer(storage) };
}

function filled(directory: string) {
  const opened = open(directory);
  const payload = new Uint8Array(300_000);
  const entries = Array.from({ length: 12 }, (_, at) => entryOf({ index: at + 1, term: 1, payload }));
  opened.writer.append({ term: 1, vote: null }, entries);
  return opened;
}

test("data files are private, including those that an older build created", () =>
  inTempDirectory((directory) => {
    for (let start = 0; start < 2; start++) {
      const { storage } = open(directory);
      for (const name of ["raft.db", "raft.db-wal", "lock", "identity.json"])
        expect([name, statSync(join(directory, name)).mode & 0o777]).toEqual([name, 0o600]);
      storage.close();
      chmodSync(join(directory, "raft.db"), 0o644);
    }
  }));

test("a fresh volume counts as an empty directory", () =>
  inTempDirectory((directory) => {
    mkdirSync(join(directory, "lost+found"));
    mkdirSync(join(directory, ".config", "proa"), { recursive: true });
    writeFileSync(join(directory, ".DS_Store"), "");
    const { storage, lastIndex } = open(directory);
    storage.close();
    expect(lastIndex).toBe(0);
  }));

test("closing after a failed sync keeps the write-ahead log, even if the close is interrupted", () =>
  inTempDirectory((directory) => {
    const { storage } = filled(directory);
    storage.checkpoint({ syncs: false });
    const wal = readFileSync(join(directory, "raft.db-wal"));
    expect(() => storage.fail(new Error("EIO"))).toThrow("disk I/O error");
    storage.close();
    expect(readFileSync(join(directory, "raft.db-wal")).equals(wal)).toBe(true);
    renameSync(join(directory, "raft.db"), join(directory, "raft.db-closing"));
    const again = open(directory);
    again.storage.close();
    expect(again.lastIndex).toBe(12);
  }));

test("shrinking reclaims the disk space of compacted entries", () =>
  inTempDirectory((directory) => {
    const { storage, writer } = filled(directory);
    const place = { index: 11, term: 1 };
    writer.write({ compaction: { compacted: place, snapshot: place, membership: threeVoters } });
    storage.shrink(Infinity);
    const sizeOf = (name: string): number => statSync(join(directory, name)).size;
    expect(sizeOf("raft.db") + sizeOf("raft.db-wal")).toBeLessThan(500_000);
    expect(storage.reader(group).entries({ from: 12, to: 12, bytesMax: 1 })).toHaveLength(1);
    storage.close();
  }));

test("startup reads large entries about 1 MiB at a time, although it frees their payloads", () =>
  inTempDirectory((directory) => {
    filled(directory).storage.close();
    let rowsMax = 0;
    const observed = (path: string): SqliteDatabase => {
      const database = openSqlite(path);
      const prepare = database.prepare.bind(database);
      database.prepare = (sql) => {
        const statement = prepare(sql);
        const all = statement.all.bind(statement);
        statement.all = (...parameters) => {
          const rows = all(...parameters);
          if (sql.includes("FROM entries")) rowsMax = Math.max(rowsMax, rows.length);
          return rows;
        };
        return statement;
      };
      return database;
    };
    open(directory, { openSqlite: observed }).storage.close();
    expect(rowsMax).toBe(3);
  }));
