/** A backup that replaces an earlier backup, for every combination of failed spaces. */
import { expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CorruptError, ProaError } from "../../src/lib/errors.ts";
import { saveToDirectory, saveToFile } from "../../src/recovery/backup.ts";
import { BackupFile, fileOfBytes } from "../../src/storage/mod.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { combinations } from "../storage/combinations.ts";
import { sourceOf } from "./saved_spaces.ts";

const recipient = "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";
const note = (): void => undefined;
const toFile = (directory: string, source) =>
  saveToFile(join(directory, "backup"), source, { space: null, stream: null, note });
const toDirectory = (directory: string, source) => saveToDirectory(directory, source, note);
const savedIn = (outcomes): string[] => [
  ...Object.keys(outcomes).filter((name) => outcomes[name] === "saved"),
  "default",
];

/** "space index" for each space in the current files, or in the files that were kept. */
function spacesIn(directory: string, { isOld }): readonly string[] {
  const names = readdirSync(directory).filter((name) => name.includes(".old") === isOld);
  return names
    .flatMap((name) => {
      const backup = new BackupFile(fileOfBytes(readFileSync(join(directory, name))));
      backup.verify();
      return [backup.main, ...backup.others.values()].map(({ facts }) => `${facts.space} ${facts.index}`);
    })
    .sort();
}

for (const [target, save] of Object.entries({ file: toFile, directory: toDirectory })) {
  test(`a backup to a ${target} never mixes two runs, and never destroys the last copy of a space`, () =>
    inTempDirectory(async (root) => {
      for (const row of combinations({
        earlier: combinations({ a: ["saved", "NO_LEADER"], b: ["saved"] }),
        later: combinations({ a: ["saved", "NO_LEADER"], b: ["saved", "NO_LEADER", "DATA_CORRUPT", "LOCAL_RESOURCE"] }),
      })) {
        const directory = mkdtempSync(join(root, "run"));
        await save(directory, sourceOf(row.earlier, 1));
        const outcome = await save(directory, sourceOf(row.later, 2)).catch((error) => error);
        const fails = ["DATA_CORRUPT", "LOCAL_RESOURCE"].includes(row.later.b);
        const [current, index] = fails ? [savedIn(row.earlier), 1] : [savedIn(row.later), 2];
        expect([row, spacesIn(directory, { isOld: false })]).toEqual([row, current.map((name) => `${name} ${index}`)]);
        for (const name of savedIn(row.earlier))
          if (!current.includes(name)) expect(spacesIn(directory, { isOld: true })).toContain(`${name} 1`);
        const missing = ["a", "b"].filter((name) => !current.includes(name)).map((space) => ({ space }));
        expect(outcome).toMatchObject(fails ? { code: row.later.b } : { missing });
      }
    }));
}

test("an encrypted backup to a directory names the unencrypted file of a removed space", () =>
  inTempDirectory(async (directory) => {
    await toDirectory(directory, sourceOf({ a: "saved", removed: "saved" }));
    await toFile(directory, sourceOf({}));
    renameSync(join(directory, "backup"), join(directory, "whole.snapshot"));
    const notes: string[] = [];
    const source = { ...sourceOf({ a: "saved" }), recipients: () => [recipient] };
    await saveToDirectory(directory, source, (text) => notes.push(text));
    expect(notes).toEqual([expect.stringMatching(/removed\.snapshot is left .* not encrypted$/)]);
  }));

test("a backup from an outdated node fails, and keeps the earlier files", () =>
  inTempDirectory(async (directory) => {
    await toDirectory(directory, sourceOf({ a: "saved" }));
    const otherSpaces = () => Promise.reject(new ProaError("UPGRADE_NEEDED", "Cannot use node 1"));
    const error = await toDirectory(directory, { ...sourceOf({ a: "saved" }, 2), otherSpaces }).catch((error) => error);
    expect([error.code, spacesIn(directory, { isOld: false }).toSorted()]).toEqual([
      "UPGRADE_NEEDED",
      ["a 1", "default 1"],
    ]);
  }));

test("a backup to a directory sets the earlier files aside if it cannot list the spaces", () =>
  inTempDirectory(async (directory) => {
    await toDirectory(directory, sourceOf({ a: "saved" }));
    const otherSpaces = () => Promise.reject(new ProaError("NO_LEADER", "Cannot list spaces"));
    await toDirectory(directory, { ...sourceOf({ a: "saved" }, 2), otherSpaces });
    expect([false, true].map((isOld) => spacesIn(directory, { isOld }))).toEqual([["default 2"], ["a 1"]]);
  }));

test("a partial backup keeps each encrypted file that it replaces", () =>
  inTempDirectory(async (directory) => {
    const [texts, kept] = [[1, 2].map((run) => `age-encryption.org/v1\n${run}`), []];
    for (const text of texts) {
      writeFileSync(join(directory, "backup"), text);
      const source = { ...sourceOf({ a: "NO_LEADER" }), recipients: () => [recipient] };
      kept.push(...(await toFile(directory, source)).previous);
    }
    expect(kept.map((path) => readFileSync(path, "utf8"))).toEqual(texts);
  }));

test("a backup destroys only an earlier backup that it covers, with and without encryption", () =>
  inTempDirectory(async (root) => {
    const whole = { outcomes: { a: "saved" }, index: 5, space: null, facts: { lineage: "one" } };
    const [partial, onlyDefault, onlyA] = [{ outcomes: { a: "NO_LEADER" } }, { space: "default" }, { space: "a" }];
    for (const recipients of [[], [recipient]])
      for (const [earlier, later, fate] of [
        [{}, {}, "replaced"],
        [{}, { index: 6 }, "replaced"],
        [{}, { outcomes: {} }, "replaced"],
        [partial, {}, "replaced"],
        [onlyA, {}, "replaced"],
        [onlyA, onlyA, "replaced"],
        [onlyDefault, partial, "replaced"],
        [{}, partial, "kept"],
        [{}, onlyA, "kept"],
        [{}, onlyDefault, "kept"],
        [onlyA, onlyDefault, "kept"],
        [onlyA, { outcomes: {} }, "kept"],
        [{}, { index: 4 }, "kept"],
        [{}, { facts: { lineage: "one", clusterId: "f".repeat(32) } }, "kept"],
        [{}, { facts: { lineage: "two" } }, "DATA_FOREIGN"],
      ]) {
        const file = join(mkdtempSync(join(root, "run")), "backup");
        const save = ({ outcomes, index, space, facts }) =>
          saveToFile(
            file,
            { ...sourceOf(outcomes, index, facts), recipients: () => recipients },
            { space, stream: null, note },
          );
        await save({ ...whole, ...earlier });
        const before = readFileSync(file);
        const { code, previous = [file] } = await save({ ...whole, ...later }).catch((error) => error);
        const row = { recipients, earlier, later };
        expect([row, code ?? (previous.length === 0 ? "replaced" : "kept")]).toEqual([row, fate]);
        for (const path of previous) expect(readFileSync(path)).toEqual(before);
      }
  }));

test("an encrypted file without a label is kept once", () =>
  inTempDirectory(async (directory) => {
    const source = { ...sourceOf({ a: "saved" }), recipients: () => [recipient] };
    for (const name of ["backup", "a.snapshot"]) writeFileSync(join(directory, name), "age-encryption.org/v1\n");
    for (const save of [toFile, toDirectory, toFile, toDirectory]) await save(directory, source);
    expect(
      readdirSync(directory)
        .filter((name) => name.includes(".old"))
        .sort(),
    ).toEqual(["a.snapshot.old", "backup.old"]);
  }));

test("a backup to a directory keeps a whole backup that has the name of a space's file", () =>
  inTempDirectory(async (directory) => {
    await toFile(directory, sourceOf({ a: "saved" }));
    renameSync(join(directory, "backup"), join(directory, "default.snapshot"));
    await toDirectory(directory, sourceOf({ a: "NO_LEADER" }, 2));
    expect(spacesIn(directory, { isOld: true })).toEqual(["a 1", "default 1"]);
  }));

test("corruption is detected in every part of a backup with several spaces", async () => {
  for (const outcomes of [{ a: "saved" }, { a: "NO_LEADER" }]) {
    const chunks: Uint8Array[] = [];
    await saveToFile("", sourceOf(outcomes), { space: null, stream: { append: (bytes) => chunks.push(bytes) }, note });
    for (let at = Buffer.concat(chunks).length - 1; at >= 0; at -= 3) {
      const bytes = Buffer.concat(chunks);
      bytes[at] ^= 1;
      expect(() => new BackupFile(fileOfBytes(bytes)).verify(), `byte ${at}`).toThrow(CorruptError);
    }
  }
});
