/** Replaces the contents of a data directory and keeps the old files. Works on a mount point too. */
import { existsSync, mkdirSync, renameSync, rmdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { errorCode } from "../lib/system_errors.ts";
import { lockFile } from "./directory_lock.ts";
import { copyDurably, explainingFileErrors, namesIn, syncDirectory } from "./files.ts";
import { identityFile } from "./identity.ts";
import { copyOwner, isStoreFile } from "./restored_directory.ts";
import { databaseFile } from "./sqlite_database.ts";

/** Subdirectories of the data directory. Their presence records how far a replacement in place has come. */
const building = "recovery.new";
const ready = "recovery.ready";
const outgoing = "recovery.outgoing";
const old = "recovery.old";

/**
 * Builds the new directory with `create` and exchanges the two. The entries named in `carried` stay with the node.
 * Returns where the old files are: beside `directory`, or inside it if it is a mount point or its parent is read-only.
 * Throws what `create` throws, LOCAL_RESOURCE or DISK_FAILED.
 */
export function replaceDirectory(
  directory: string,
  create: (path: string) => void,
  carried: readonly string[] = [],
): string {
  return explainingFileErrors(`replace ${directory}`, () => {
    const inside = join(directory, building);
    const beside = freePath(`${directory}.new`);
    rmSync(inside, { recursive: true, force: true });
    create(inside);
    try {
      renameSync(inside, beside);
    } catch (error) {
      if (!["EXDEV", "EACCES", "EPERM", "EROFS"].includes(errorCode(error) ?? "")) throw error;
      mkdirSync(join(directory, outgoing), { recursive: true, mode: 0o700 });
      // The root of a volume often belongs to root even if the node runs as another user.
      for (const name of [building, outgoing]) copyOwner(join(directory, databaseFile), join(directory, name));
      syncDirectory(directory);
      renameSync(inside, join(directory, ready));
      syncDirectory(directory);
      return exchangeInPlace(directory);
    }
    try {
      copyDurably(directory, beside, carried);
      copyOwner(directory, beside);
      return exchange(directory, beside);
    } finally {
      rmSync(beside, { recursive: true, force: true });
    }
  });
}

/** Completes a replacement in place that a crash interrupted, if there is one. The caller holds the lock. */
export function resumeReplacement(directory: string): void {
  if (existsSync(join(directory, ready)))
    explainingFileErrors(`replace ${directory}`, () => exchangeInPlace(directory));
}

function exchange(directory: string, fresh: string): string {
  const kept = freePath(`${directory}.old`);
  renameSync(directory, kept);
  try {
    renameSync(fresh, directory);
  } catch (error) {
    renameSync(kept, directory);
    throw error;
  }
  syncDirectory(dirname(directory));
  return kept;
}

/** The old identity leaves first and the new one arrives last, so no node starts on a mixture. Idempotent. */
function exchangeInPlace(directory: string): string {
  const kept = freePath(join(directory, old));
  const [from, to] = [join(directory, ready), join(directory, outgoing)];
  if (existsSync(to)) {
    moveFiles(directory, to, (name) => name === identityFile);
    moveFiles(directory, to, isStoreFile);
    renameSync(to, kept);
    syncDirectory(directory);
  }
  rmSync(join(from, lockFile), { force: true }); // the lock that the caller holds must stay in place
  moveFiles(from, directory, (name) => name !== identityFile);
  moveFiles(from, directory, () => true);
  rmdirSync(from);
  return kept;
}

function moveFiles(from: string, to: string, isMoved: (name: string) => boolean): void {
  for (const name of namesIn(from).filter(isMoved)) renameSync(join(from, name), join(to, name));
  syncDirectory(to);
  syncDirectory(from);
}

/** The first of `path`, `path2`, `path3`, … that does not exist. */
export function freePath(path: string): string {
  for (let number = 1; ; number++) {
    const candidate = number === 1 ? path : `${path}${number}`;
    if (!existsSync(candidate)) return candidate;
  }
}
