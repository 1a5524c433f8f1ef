/** Fails one sync, write, rename or truncate of a storage run: every third in turn, and each in the release check. */
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "../helpers/child_process.ts";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openDataDirectory, snapshotName } from "../../src/storage/mod.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { openSqlite, runFile } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { testIdentity } from "../storage/identities.ts";
import { group, threeVoters } from "../storage/writes.ts";

const absent = missing(["strace"]);
// As one file with bytecode, the child starts in a fraction of the time.
const outdir = mkdtempSync(join(tmpdir(), "proa-test-"));
const entrypoints = [fileURLToPath(new URL("../storage/fault_child.ts", import.meta.url))];
const [{ path: child }] = (await Bun.build({ entrypoints, outdir, target: "bun", bytecode: true })).outputs;
afterAll(() => rmSync(outdir, { recursive: true }));
const files = ["", "raft.db", "raft.db-wal", "raft.db-journal", "identity.json.tmp", "snapshots"];
const faults = [
  { call: "fsync", error: "EIO", entryBytes: 4_300_000 },
  { call: "fdatasync", error: "EIO", entryBytes: 4_300_000 },
  { call: "pwrite64", error: "ENOSPC", entryBytes: 3000 },
  { call: "write", error: "ENOSPC", entryBytes: 3000 },
  { call: "/^rename", error: "EIO", entryBytes: 3000 },
  { call: "ftruncate", error: "EIO", entryBytes: 3000 },
];

for (const { call, error, entryBytes } of faults) {
  test.skipIf(absent !== null)(`${error} from one ${call} loses no acknowledged entry${leftOut(absent)}`, () =>
    inTempDirectory((root) => {
      const [directory, trace] = [join(root, "data"), join(root, "trace")];
      const paths = [...files, "snapshots/0-2-1.snapshot.1.tmp"].flatMap((name) => ["-P", join(directory, name)]);
      for (let nth = 1; ; nth += runsAllSetups ? 1 : 3) {
        const inject = ["-e", `trace=${call}`, "-e", `inject=${call}:error=${error}:when=${nth}`];
        const command = [...runFile, child, directory, `${entryBytes}`];
        const run = spawnSync("strace", ["-y", "-o", trace, ...paths, ...inject, ...command], { encoding: "utf8" });
        const failed = /^.*INJECTED.*$/m.exec(readFileSync(trace, "utf8"))?.[0];
        if (failed === undefined) return expect([nth > 1, run.stdout]).toEqual([true, "5 done"]);
        expect(`${failed}: ${run.stdout}`).toMatch(/: \d (done|DISK_FAILED)$/);
        const acknowledged = parseInt(run.stdout);
        // The page cache hides what a failed sync loses, so check that the durable copy still exists.
        if (acknowledged > 0 && /sync\(.*raft\.db>/.test(failed))
          expect(statSync(join(directory, "raft.db-wal")).size).toBeGreaterThan(0);
        expect(verifiedLastIndex(directory)).toBeGreaterThanOrEqual(acknowledged);
        rmSync(directory, { recursive: true });
      }
    }),
  );
}

test.skipIf(absent !== null)(`a small entry is not acknowledged if its sync fails${leftOut(absent)}`, () =>
  inTempDirectory((root) => {
    const inject = ["-f", "-o", join(root, "trace"), "-e", "trace=fdatasync", "-e", "inject=fdatasync:error=EIO"];
    const run = spawnSync("strace", [...inject, ...runFile, child, join(root, "data"), "10"], { encoding: "utf8" });
    expect(run.stdout).toBe("0 DISK_FAILED");
  }),
);

function verifiedLastIndex(directory: string): number {
  const { storage, snapshots } = openDataDirectory({ runtime: { openSqlite }, directory, expected: testIdentity });
  try {
    const { lastIndex, snapshot } = storage.load(group, threeVoters);
    if (snapshot.index > 0) snapshots.verify(snapshotName({ group, ...snapshot }));
    return lastIndex;
  } finally {
    storage.close();
  }
}
