/** The store reuses what the checks of a start have read. */
import { expect, test } from "bun:test";
import { storeRules } from "../../src/server/checks/store_rules.ts";
import { HeldDirectory } from "../../src/storage/mod.ts";
import { writeTenPuts } from "../cli/ten_puts.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { testIdentity } from "./identities.ts";
import { group, threeVoters } from "./writes.ts";

test("a group that is dropped before its first load starts again with an empty log", () =>
  inTempDirectory((directory) => {
    writeTenPuts(directory);
    const held = new HeldDirectory({ runtime: { openSqlite }, directory, expected: testIdentity, rules: storeRules });
    const { storage } = held.open();
    try {
      storage.drop([group], 1, () => undefined);
      expect(storage.load(group, threeVoters).lastIndex).toBe(0);
    } finally {
      storage.close();
    }
  }));
