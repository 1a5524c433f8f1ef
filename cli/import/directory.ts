/** Reads a directory tree: each file is a key, named by its relative path, with exactly the file's bytes. */
import type { Source } from "./formats.ts";
import { Budget } from "./expanded_size.ts";
import { LeaseMarks, marksFileName } from "./lease_marks.ts";
import type { Pair } from "./pair.ts";
import { existsSync, lstatSync, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { join, sep } from "node:path";
import { setImmediate } from "node:timers/promises";
import { fileBytes } from "../input/file_bytes.ts";
import { runInterruptibly } from "../process/stop_signals.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { commandHardLimits } from "../../src/wire/limits.ts";

const { valueBytesMax } = commandHardLimits;
const batchFiles = 64;
const batchBytesMax = 2 * 1024 * 1024;

/** A real folder. All links to a folder share this listing. */
interface Folder {
  readonly path: string;
  /** Sorted by name. Folders without files are left out. */
  readonly entries: { readonly name: string; readonly folder: Folder | null }[];
  /** The files in and below the folder, once for each path that leads to them. */
  files: number;
  bytes: number;
}

/** Metadata of git, macOS, ext4 and Kubernetes volumes (`..data`), which is not configuration. */
export function isSkippedName(name: string): boolean {
  return [".git", ".DS_Store", "lost+found"].includes(name) || name.startsWith("..");
}

/** Lists and checks all files before any is read. Throws USAGE and TOO_LARGE. */
export async function directorySource(directory: string, budget = new Budget()): Promise<Source> {
  const files: { readonly key: string; readonly path: string }[] = [];
  const skippedFiles: string[] = [];
  const marks = new LeaseMarks();
  const expand = ({ path: parent, entries }: Folder, prefix: string): void => {
    for (const { name, folder } of entries) {
      const key = prefix + name;
      const path = join(parent, name);
      if (folder !== null) expand(folder, `${key}/`);
      else if (!isSkippedName(name)) files.push({ key, path });
      else if (name === marksFileName && lstatSync(path).isFile())
        marks.readComments(readFileSync(path, "utf8"), prefix);
      else skippedFiles.push(key);
    }
  };
  await runInterruptibly(() => expand(listTree(realpathSync(directory), budget), ""));
  async function* pairs() {
    const batch: Pair[] = [];
    let bytes = 0;
    for (const { key, path } of files) {
      const value = fileBytes(path, { what: "a value", bytesMax: valueBytesMax });
      if (value === null) throw tooLarge(key);
      batch.push(marks.apply({ line: 0, command: { key: Buffer.from(key), value, ifRevision: null }, dropped: null }));
      if ((bytes += value.length) < batchBytesMax && batch.length < batchFiles) continue;
      yield batch.splice(0);
      bytes = 0;
      await setImmediate(); // the reads are synchronous, and would keep signal handlers from running
    }
    if (batch.length > 0) yield batch;
  }
  return { form: "directory", titleLines: 0, skippedFiles, pairs };
}

/** Lists each real folder once, so the time does not depend on what the links expand to. */
function listTree(root: string, budget: Budget): Folder {
  /** Null while the folder is being listed. */
  const folders = new Map<string, Folder | null>();
  const distinct = { files: 0, bytes: 0 };
  const list = (parent: string, prefix: string): Folder => {
    const listing: Folder = { path: parent, entries: [], files: 0, bytes: 0 };
    const addFile = (name: string, bytes: number): void => {
      listing.entries.push({ name, folder: null });
      for (const total of [listing, distinct]) {
        total.files++;
        total.bytes += bytes;
      }
    };
    folders.set(parent, null);
    for (const name of readdirSync(parent).sort()) {
      if (isSkippedName(name)) {
        addFile(name, 0);
        continue;
      }
      const key = prefix + name;
      const path = targetOf(join(parent, name), key);
      if (folders.get(path) === null) throw badFile(key, "the symbolic link forms a loop");
      if (!path.startsWith(join(root, sep))) throw badFile(key, "the symbolic link leads outside the directory");
      const status = statSync(path);
      if (status.isDirectory()) {
        const folder = folders.get(path) ?? list(path, `${key}/`);
        if (folder.files > 0) listing.entries.push({ name, folder });
        listing.files += folder.files;
        listing.bytes += folder.bytes;
      } else if (!status.isFile()) throw badFile(key, "it is not a regular file");
      else if (status.size > valueBytesMax) throw tooLarge(key);
      else addFile(name, status.size);
    }
    folders.set(parent, listing);
    return listing;
  };
  const tree = list(root, "");
  budget.spend("entries", tree.files - distinct.files);
  budget.spend("linkedBytes", tree.bytes - distinct.bytes);
  return tree;
}

function targetOf(path: string, key: string): string {
  if (existsSync(path)) return realpathSync(path);
  const status = lstatSync(path, { throwIfNoEntry: false });
  throw badFile(key, status === undefined ? "its name is not UTF-8, or it was deleted" : "the symbolic link is broken");
}

function badFile(key: string, reason: string): ProaError {
  return new ProaError("USAGE", `Cannot import ${key}: ${reason}`);
}

function tooLarge(key: string): ProaError {
  return new ProaError("TOO_LARGE", `Cannot import ${key}: a value has at most ${valueBytesMax} bytes`);
}
