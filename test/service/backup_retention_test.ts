/** The order of scheduled backups, their retention, and which one a restore chooses. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { ProaError } from "../../src/lib/errors.ts";
import { writeFileSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { type BackupName, type StoredBackup, backupName, listBackups } from "../../src/service/backup/listing.ts";
import { encrypt } from "../../src/service/backup/encryption.ts";
import { type Retention, expiredBackups } from "../../src/service/backup/retention.ts";
import { isIntact, writeBackup } from "../../src/service/backup/store_backup.ts";
import { savedSnapshot } from "../recovery/saved_spaces.ts";
import { noMembership } from "../../src/raft/mod.ts";
import { SavedSnapshotEncoder } from "../../src/storage/mod.ts";
import { findBackup } from "../../src/recovery/backup_location.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { DirectoryTarget } from "../../src/service/backup/directory_target.ts";

const hourMs = 3_600_000;
const monday = Date.UTC(2026, 0, 5);

function backupAt(hour: number, more: Partial<BackupName> = {}): StoredBackup {
  const parts = {
    at: monday + hour * hourMs,
    cluster: "aaaaaaaa",
    complete: true,
    encrypted: false,
    index: hour,
    ...more,
  };
  return { ...parts, name: backupName(parts), bytes: 1 };
}

function keptHours(backups: readonly StoredBackup[], retention: Partial<Retention>): readonly number[] {
  const expired = expiredBackups(backups, { keep: 2, keepDaily: 0, keepWeekly: 0, ...retention });
  return backups.filter((backup) => !expired.includes(backup)).map(({ at }) => (at - monday) / hourMs);
}

test("retention keeps the newest backups, and the last one of each day and week", () => {
  const hourly = Array.from({ length: 16 * 24 }, (_, hour) => backupAt(hour));
  const endOfDay = (day: number): number => 24 * day - 1;
  expect(keptHours(hourly, {})).toEqual([382, 383]);
  expect(keptHours(hourly, { keepDaily: 3 })).toEqual([endOfDay(14), endOfDay(15), 382, 383]);
  expect(keptHours(hourly, { keepWeekly: 9 })).toEqual([endOfDay(7), endOfDay(14), 382, 383]);
});

test("partial backups never displace complete ones", () => {
  const partial = [4, 5, 6].map((hour) => backupAt(hour, { complete: false }));
  const backups = [backupAt(1), backupAt(2), backupAt(3), ...partial];
  expect(keptHours(backups, {})).toEqual([2, 3, 5, 6]);
  for (const period of [{ keepDaily: 2 }, { keepWeekly: 2 }])
    expect(keptHours([...backups, backupAt(200), backupAt(201)], period)).toEqual([3, 200, 201]);
  expect(keptHours([...backups, backupAt(7), backupAt(8)], {})).toEqual([7, 8]);
});

test("a backup expires only when enough newer backups, days and weeks supersede it", () => {
  const step = fc.record({ hours: fc.constantFrom(1, 23, 24, 143), complete: fc.boolean() });
  const retentions = fc.record({ keep: fc.integer({ min: 1, max: 3 }), keepDaily: fc.nat(3), keepWeekly: fc.nat(3) });
  const property = fc.property(fc.array(step, { maxLength: 12 }), retentions, (steps, retention) => {
    let hour = 0;
    const backups = steps.map(({ hours, complete }) => backupAt((hour += hours), { complete }));
    const kept = backups.filter(({ index, complete }, at) => {
      const newer = backups.slice(at + 1).filter((backup) => backup.complete);
      if (!complete) return Math.max(newer.length, backups.length - at - 1 - newer.length) < retention.keep;
      const endsPeriod = (hours: number, count: number): boolean => {
        const periods = new Set(newer.map((backup) => Math.floor(backup.index / hours)));
        return periods.size < count && !periods.has(Math.floor(index / hours));
      };
      return (
        newer.length < retention.keep || endsPeriod(24, retention.keepDaily) || endsPeriod(168, retention.keepWeekly)
      );
    });
    expect(keptHours(backups, retention)).toEqual(kept.map(({ index }) => index));
  });
  return fc.assert(property, { seed: 1, numRuns: 300 });
});

test("a transient read error fails the listing, instead of making a backup look old", async () => {
  for (const code of ["FORBIDDEN", "NOT_FOUND", "UNREACHABLE", "TIMEOUT", "LOCAL_RESOURCE"]) {
    const read = () => new ReadableStream({ pull: (stream) => stream.error(new ProaError(code, "Cannot read")) });
    const outcome = await listBackups({ list: async () => [backupAt(1)], read }).catch((error) => error);
    expect(outcome).toMatchObject(["FORBIDDEN", "NOT_FOUND"].includes(code) ? [{ index: null }] : { code });
  }
});

test("only abandoned temporary files are removed", () =>
  inTempDirectory(async (directory) => {
    for (const name of ["other.tmp", "own", "own.age", "own.tmp"]) writeFileSync(join(directory, name), "");
    await new DirectoryTarget(directory).removeUnfinished((name) => name === "own");
    expect(readdirSync(directory).sort()).toEqual(["other.tmp", "own", "own.age"]);
  }));

test("a backup whose header cannot be read expires by the time in its name", () => {
  const unreadable = [1, 4].map((hour) => backupAt(hour, { index: null }));
  expect(keptHours([...unreadable, backupAt(2), backupAt(3), backupAt(5)], {})).toEqual([4, 3, 5]);
});

/** Writes a file with the header of `contents` under the name of `backup`. */
function store(directory: string, backup: StoredBackup, contents: BackupName = backup): string {
  const chunks: Uint8Array[] = [];
  const facts = {
    clusterId: contents.cluster.repeat(4),
    cluster: "proa",
    nodeId: 1,
    revision: 1,
    keys: 0,
    savedAt: "",
    version: "",
  };
  const meta = { group: 0, index: contents.index ?? 0, term: 1, membership: noMembership };
  new SavedSnapshotEncoder(facts, meta, (bytes) => chunks.push(new Uint8Array(bytes))).finish();
  writeFileSync(join(directory, backup.name), backup.encrypted ? "age" : Buffer.concat(chunks));
  return backup.name;
}

function chosenIn(
  directory: string,
  ambiguity: "reject" | "note" = "reject",
  identities: string[] = [],
): Promise<string> {
  const access = { env: {}, timeoutMs: 1000, identities, note: () => undefined };
  return findBackup(directory, access, ambiguity).then(({ path }) => basename(path), String);
}

test("the newest backup is the one with the highest log index, whatever its name says", () =>
  inTempDirectory(async (directory) => {
    writeFileSync(join(directory, "notes.txt"), "");
    const future = store(directory, backupAt(1000, { index: 5 }));
    const newer = store(directory, backupAt(6));
    expect(await chosenIn(directory, "note")).toBe(newer);
    const encrypted = store(directory, backupAt(2, { index: 7, encrypted: true }));
    expect((await listBackups(new DirectoryTarget(directory))).map(({ name }) => name)).toEqual([
      future,
      newer,
      encrypted,
    ]);
  }));

test("a restore does not choose between clusters, or past a corrupt file that may be newer", () =>
  inTempDirectory(async (directory) => {
    const own = store(directory, backupAt(2));
    writeFileSync(join(directory, backupAt(1).name), "corrupt");
    expect(await chosenIn(directory)).toBe(own);
    writeFileSync(join(directory, backupAt(3).name), "corrupt");
    expect(await chosenIn(directory)).toContain("may be the newest");
    const renamed = store(directory, backupAt(4), backupAt(4, { cluster: "bbbbbbbb" }));
    expect(await chosenIn(directory)).toContain("backups of 2 clusters");
    expect(await chosenIn(directory, "note")).toBe(renamed);
  }));

test("a restore does not choose a backup that another one with the same id follows in time", () =>
  inTempDirectory(async (directory) => {
    const first = store(directory, backupAt(1, { index: 50 }));
    const second = store(directory, backupAt(2, { index: 3, encrypted: true }));
    expect(await chosenIn(directory)).toContain("two stores with the same id");
    rmSync(join(directory, first));
    expect(await chosenIn(directory)).toBe(second);
  }));

test("a restore does not choose a partial backup", () =>
  inTempDirectory(async (directory) => {
    const [complete, partial] = [backupAt(1), backupAt(2, { complete: false })].map((each) => store(directory, each));
    expect(await chosenIn(directory)).toContain("lacks a space");
    expect(await chosenIn(directory, "note")).toBe(partial);
    rmSync(join(directory, partial));
    expect(await chosenIn(directory)).toBe(complete);
  }));

test("a restore does not take a manual backup if a scheduled one in its directory may be newer", () =>
  inTempDirectory(async (directory) => {
    const saveAll = (backup: StoredBackup): void =>
      renameSync(join(directory, store(directory, backup)), join(directory, "default.snapshot"));
    const scheduled = store(directory, backupAt(3, { index: 20 }));
    saveAll(backupAt(1, { index: 21 }));
    expect(await chosenIn(directory)).toBe(basename(directory));
    for (const other of [
      { index: 19 },
      { index: 20 },
      { index: 21, cluster: "bbbbbbbb" },
      { index: 21, encrypted: true },
    ]) {
      saveAll(backupAt(1, other));
      expect(await chosenIn(directory)).toContain("a scheduled backup that may be newer");
    }
    expect(await chosenIn(join(directory, scheduled))).toBe(scheduled);
  }));

test("a restore reads the age of an encrypted manual backup with its identity", () =>
  inTempDirectory(async (directory) => {
    const keysOf = (release: string): readonly string[] =>
      readFileSync(join(import.meta.dirname, "../released", release, "identity.txt"), "utf8").match(
        /\b(age1|AGE-)\S+/g,
      );
    const [[recipient, identity], [, otherIdentity]] = [keysOf("0.5.0"), keysOf("0.3.0")];
    const saveAll = async (index: number): Promise<void> => {
      const plain = join(directory, store(directory, backupAt(1, { index })));
      // The padding makes the file longer than the part that has the header.
      const bytes = Buffer.concat([readFileSync(plain), Buffer.alloc(1 << 20)]);
      rmSync(plain);
      writeFileSync(
        join(directory, "default.snapshot"),
        Buffer.concat(await Array.fromAsync(await encrypt(new Blob([bytes]).stream(), [recipient]))),
      );
    };
    store(directory, backupAt(3, { index: 20 }));
    await saveAll(21);
    expect(await chosenIn(directory, "reject", [identity])).toBe(basename(directory));
    expect(await chosenIn(directory, "reject", [otherIdentity])).toContain("encrypted to other keys");
    expect(await chosenIn(directory)).toContain("it is encrypted");
    await saveAll(19);
    expect(await chosenIn(directory, "reject", [identity])).toContain("a scheduled backup that may be newer");
  }));

test("a write leaves the reserve of the data disk free, and removes its unfinished file", () =>
  inTempDirectory(async (directory) => {
    const write = (reserveBytes: number): Promise<string> => {
      const target = new DirectoryTarget(directory, { dataDisk: { directory, reserveBytes: () => reserveBytes } });
      return target.write("file", new Blob(["bytes"]).stream()).then(() => "written", String);
    };
    expect(await write(2 ** 60)).toContain("disk of the data");
    expect(readdirSync(directory)).toEqual([]);
    expect([await write(0), readdirSync(directory)]).toEqual(["written", ["file"]]);
  }));

test.each([
  ["no fault", "intact"],
  ["a lost response", "intact"],
  ["a partial write", "failed"],
  ["a space that fails in the transfer", "failed"],
  ["a truncated source", "corrupt"],
  ["another valid file in its place", "corrupt"],
])("a backup with %s counts as %s", async (fault, outcome) => {
  const [files, missing] = [[], []];
  const target = {
    list: async () => files,
    read: () => [fault === "another valid file in its place" ? savedSnapshot({ index: 2 }) : files[0].content],
    async write(name, chunks) {
      const content = Buffer.concat(await Array.fromAsync(chunks)).subarray(
        0,
        fault === "a partial write" ? -1 : undefined,
      );
      files.push({ name, content, bytes: content.length });
      if (["a lost response", "a partial write"].includes(fault)) throw new ProaError("UNREACHABLE", fault);
    },
  };
  const stream = () => {
    if (fault === "a space that fails in the transfer") missing.push({ space: "team", reason: fault });
    return new Blob([savedSnapshot().subarray(0, fault === "a truncated source" ? -1 : undefined)]).stream();
  };
  const file = await writeBackup(target, { missing, stream, close() {} }, { ...backupAt(1), recipients: [] }).catch(
    () => null,
  );
  expect(file === null ? "failed" : (await isIntact(target, file)) ? "intact" : "corrupt").toBe(outcome);
});
