/** Compares files by identity, whatever links and relative parts their paths contain. */
import { realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { errorCode } from "./system_errors.ts";

/** Whether two paths lead to one file or directory, or would do so if it existed. */
export function isSameFile(one: string | null | undefined, other: string): boolean {
  return typeof one === "string" && fileIdentity(one) === fileIdentity(other);
}

/** Equal for all paths of one file, while that file is not replaced. */
export function fileIdentity(path: string): string {
  try {
    const { dev, ino } = statSync(path, { bigint: true });
    if (ino !== 0n) return `${dev}:${ino}`; // some network file systems have no inode numbers
  } catch (error) {
    if (errorCode(error) === null) throw error;
  }
  return canonicalPath(path);
}

/** The absolute path without symbolic links, as far as it exists. */
export function canonicalPath(path: string): string {
  try {
    return realpathSync(path);
  } catch (error) {
    if (errorCode(error) === null) throw error;
    const absolute = resolve(path);
    return dirname(absolute) === absolute ? absolute : join(canonicalPath(dirname(absolute)), basename(absolute));
  }
}
