import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { readSurvivor } from "../../cli/commands/snapshot/survivor.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { runSql } from "../storage/sqlite_world.ts";
import { writeTenPuts } from "./ten_puts.ts";

const runtime = { openSqlite };

test("a surviving node yields its whole log and the last index known to be committed", () =>
  inTempDirectory((directory) => {
    writeTenPuts(directory);
    const { store, last, certain, leftOut, identity } = readSurvivor(runtime, directory);
    expect([store.keyCount, last, certain, leftOut]).toEqual([
      10,
      { index: 10, term: 1 },
      { index: 7, revision: 8 },
      [],
    ]);
    writeFileSync(join(directory, "identity.json"), "damaged");
    expect(readSurvivor(runtime, directory).identity).toEqual(identity);
  }));

test("corrupt entries are reported, and all earlier entries are kept", () =>
  inTempDirectory((directory) => {
    writeTenPuts(directory);
    runSql(directory, "UPDATE entries SET payload = zeroblob(3) WHERE idx = 6");
    const { store, certain, leftOut } = readSurvivor(runtime, directory);
    expect([store.keyCount, certain.index]).toEqual([5, 5]);
    expect(leftOut).toEqual(["entries 6 to 10 (6: checksum mismatch)"]);
  }));
