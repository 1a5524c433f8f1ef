import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { runSql } from "../storage/sqlite_world.ts";
import { writeTenPuts } from "../cli/ten_puts.ts";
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
