/** Replaces the contents of a data directory and keeps the old files. Works on a mount point too. */
import { existsSync, mkdirSync, renameSync, rmdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { errorCode } from "../lib/system_errors.ts";
import { lockFile } from "./directory_lock.ts";
import { copyDurably, wrapFileErrors, namesIn, syncDirectory } from "./files.ts";
import { identityFile } from "./identity.ts";
import { copyOwner, isStoreFile } from "./restored_directory.ts";
import { databaseFile } from "./sqlite_database.ts";

/** Subdirectories of the data directory. Their presence records how far a replacement in place has come. */
const buildingDirectory = "recovery.new";
const readyDirectory = "recovery.ready";
const outgoingDirectory = "recovery.outgoing";
const oldDirectory = "recovery.old";

/**
 * Builds the new directory with `create` and exchanges the two. The entries named in `preserved` stay with the node.
 * Returns where the old files are: beside `directory`, or inside it if it is a mount point or its parent is read-only.
 * Throws what `create` throws, LOCAL_RESOURCE or DISK_FAILED.
 */
export function replaceDirectory(
  directory: string,
  create: (path: string) => void,
  preserved: readonly string[] = [],
): string {
  return wrapFileErrors(`replace ${directory}`, () => {
    const innerPath = join(directory, buildingDirectory);
    const siblingPath = unusedPath(`${directory}.new`);
    rmSync(innerPath, { recursive: true, force: true });
    create(innerPath);
    try {
      renameSync(innerPath, siblingPath);
    } catch (error) {
      if (!["EXDEV", "EACCES", "EPERM", "EROFS"].includes(errorCode(error) ?? "")) throw error;
      mkdirSync(join(directory, outgoingDirectory), { recursive: true, mode: 0o700 });
      // The root of a volume often belongs to root even if the node runs as another user.
      for (const name of [buildingDirectory, outgoingDirectory])
        copyOwner(join(directory, databaseFile), join(directory, name));
      syncDirectory(directory);
      renameSync(innerPath, join(directory, readyDirectory));
      syncDirectory(directory);
      return exchangeInPlace(directory);
    }
    try {
      copyDurably(directory, siblingPath, preserved);
      copyOwner(directory, siblingPath);
      return exchange(directory, siblingPath);
    } finally {
      rmSync(siblingPath, { recursive: true, force: true });
    }
  });
}

/** Completes a replacement in place that a crash interrupted, if there is one. The caller holds the lock. */
export function resumeReplacement(directory: string): void {
  if (existsSync(join(directory, readyDirectory)))
    wrapFileErrors(`replace ${directory}`, () => exchangeInPlace(directory));
}

function exchange(directory: string, fresh: string): string {
  const backupPath = unusedPath(`${directory}.old`);
  renameSync(directory, backupPath);
  try {
    renameSync(fresh, directory);
  } catch (error) {
    renameSync(backupPath, directory);
    throw error;
  }
  syncDirectory(dirname(directory));
  return backupPath;
}

/** The old identity leaves first and the new one arrives last, so no node starts on a mixture. Idempotent. */
function exchangeInPlace(directory: string): string {
  const backupPath = unusedPath(join(directory, oldDirectory));
  const [from, to] = [join(directory, readyDirectory), join(directory, outgoingDirectory)];
  if (existsSync(to)) {
    moveFiles(directory, to, (name) => name === identityFile);
    moveFiles(directory, to, isStoreFile);
    renameSync(to, backupPath);
    syncDirectory(directory);
  }
  rmSync(join(from, lockFile), { force: true }); // the lock that the caller holds must stay in place
  moveFiles(from, directory, (name) => name !== identityFile);
  moveFiles(from, directory, () => true);
  rmdirSync(from);
  return backupPath;
}

function moveFiles(from: string, to: string, isMoved: (name: string) => boolean): void {
  for (const name of namesIn(from).filter(isMoved)) renameSync(join(from, name), join(to, name));
  syncDirectory(to);
  syncDirectory(from);
}

/** The first of `path`, `path2`, `path3`, … that does not exist. */
export function unusedPath(path: string): string {
  for (let number = 1; ; number++) {
    const candidate = number === 1 ? path : `${path}${number}`;
    if (!existsSync(candidate)) return candidate;
  }
}
