/** A restore and a recovery create their cluster at the level of epochs, whatever the level of their source. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { readSurvivors } from "../../src/recovery/survivor.ts";
import { closingAfter } from "../../src/storage/mod.ts";
import { featureLevels, floorLevel } from "../../src/wire/mod.ts";
import { jsonObject, proa } from "../cli/proa.ts";
import { execFileSync } from "../helpers/child_process.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const released = join(import.meta.dirname, "../released");
const servers = "1,127.0.0.1:1;2,127.0.0.1:3";

async function succeed(...args: string[]) {
  const { status, stdout, stderr } = await proa([...args, "--json"]);
  expect(status, stderr).toBe(0);
  return jsonObject(stdout);
}

const restore = (sample: string, data: string) =>
  succeed("backup", "restore", join(released, sample), "--data", data, "--id", "1", "--servers", servers);

function stateIn(data: string) {
  const { survivor, segments } = readSurvivors({ openSqlite }, data);
  const { store, leftOut } = survivor;
  return closingAfter(segments, () => ({ level: store.level, keys: store.keyCount, leftOut }));
}

// The ids are those that 0.7.0 gives to the same restores.
for (const [sample, previousId] of [
  ["f3a0b72/store.snapshot", "53e5e0d63e0b6601f8a2acd7325d9899"],
  ["level_6/store.snapshot", "3fe75439bd1070ebf5516ce7efc80cf5"],
  ["space_level_7.snapshot", "a1e485e01fca05725b3953b0862b5ca4"],
  ["level_9/store.snapshot", "a32d30d2d944097ca75a72bddd3daf65"],
]) {
  test(`a restore raises ${sample} to the level of epochs, and cannot join a restore by the previous release`, () =>
    inTempDirectory(async (data) => {
      const { cluster_id: clusterId, keys } = await restore(sample, data);
      expect(stateIn(data)).toEqual({ level: featureLevels.epochs, keys, leftOut: [] });
      expect(clusterId).not.toBe(previousId);
    }));
}

test("a restore of a replica can join a restore by the previous release", () =>
  inTempDirectory(async (data) =>
    expect((await restore("replica_backup.snapshot", data)).cluster_id).toBe("e58296d3a3400466ddaa8b7f816b2524"),
  ));

for (const sample of ["f3a0b72", "level_6"]) {
  test(`a recovery raises the directory of ${sample} to the level of epochs`, () =>
    inTempDirectory(async (directory) => {
      execFileSync("tar", ["xzf", join(released, sample, "nodes.tar.gz"), "-C", directory]);
      const data = join(directory, "n1");
      const before = stateIn(data);
      expect(before.level).toBeLessThan(floorLevel);
      await succeed("node", "recover", "--yes", "--data", data, "--servers", "1,127.0.0.1:1");
      expect(stateIn(data)).toEqual({ ...before, level: featureLevels.epochs });
    }));
}
