/** Reads a directory tree: each file is a key, named by its relative path, with exactly the file's bytes. */
import type { Source } from "./formats.ts";
import { LeaseMarks, marksFileName } from "./lease_marks.ts";
import type { Pair } from "./pair.ts";
import { existsSync, lstatSync, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { join, sep } from "node:path";
import { fileBytes } from "../input/file_bytes.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { commandHardLimits } from "../../src/wire/limits.ts";

const { valueBytesMax } = commandHardLimits;
const batchFiles = 64;
const batchBytesMax = 2 * 1024 * 1024;

/** Metadata of git, macOS, ext4 and Kubernetes volumes (`..data`), which is not configuration. */
export function isSkippedName(name: string): boolean {
  return [".git", ".DS_Store", "lost+found"].includes(name) || name.startsWith("..");
}

/** Lists and checks all files before any is read. Throws USAGE and TOO_LARGE. */
export function directorySource(directory: string): Source {
  const root = realpathSync(directory);
  const keys: string[] = [];
  const skippedFiles: string[] = [];
  const marks = new LeaseMarks();
  const walk = (prefix: string, parents: readonly string[]): void => {
    for (const name of readdirSync(join(root, prefix)).sort()) {
      const key = prefix + name;
      if (isSkippedName(name)) {
        if (name === marksFileName && lstatSync(join(root, key)).isFile())
          marks.readComments(readFileSync(join(root, key), "utf8"), prefix);
        else skippedFiles.push(key);
        continue;
      }
      if (!existsSync(join(root, key))) {
        const status = lstatSync(join(root, key), { throwIfNoEntry: false });
        throw badFile(
          key,
          status === undefined ? "its name is not UTF-8, or it was deleted" : "the symbolic link is broken",
        );
      }
      const path = realpathSync(join(root, key));
      if (parents.includes(path)) throw badFile(key, "the symbolic link forms a loop");
      if (!path.startsWith(join(root, sep))) throw badFile(key, "the symbolic link leads outside the directory");
      const status = statSync(path);
      if (status.isDirectory()) walk(`${key}/`, [...parents, path]);
      else if (!status.isFile()) throw badFile(key, "it is not a regular file");
      else if (status.size > valueBytesMax) throw tooLarge(key);
      else keys.push(key);
    }
  };
  walk("", [root]);
  function* pairs() {
    const batch: Pair[] = [];
    let bytes = 0;
    for (const key of keys) {
      const value = fileBytes(join(root, key), { what: "a value", bytesMax: valueBytesMax });
      if (value === null) throw tooLarge(key);
      batch.push(marks.apply({ line: 0, command: { key: Buffer.from(key), value, ifRevision: null }, dropped: null }));
      if ((bytes += value.length) < batchBytesMax && batch.length < batchFiles) continue;
      yield batch.splice(0);
      bytes = 0;
    }
    if (batch.length > 0) yield batch;
  }
  return { form: "directory", titleLines: 0, skippedFiles, pairs };
}

function badFile(key: string, reason: string): ProaError {
  return new ProaError("USAGE", `Cannot import ${key}: ${reason}`);
}

function tooLarge(key: string): ProaError {
  return new ProaError("TOO_LARGE", `Cannot import ${key}: a value has at most ${valueBytesMax} bytes`);
}
