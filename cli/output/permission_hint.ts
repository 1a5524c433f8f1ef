/** Finds the permission that a denied file operation lacks. EACCES does not say which, and the same call may read or write. */
import { accessSync, constants } from "node:fs";
import { dirname, resolve } from "node:path";
import { hasCode, isError } from "../../src/lib/system_errors.ts";

const { R_OK, W_OK, X_OK } = constants;
const listingCalls = ["scandir", "opendir"];
const lookupCalls = ["stat", "lstat", "statx", "realpath", "readlink", "chdir"];

/** Null unless `error` is an EACCES that write permission would not fix. `isWriting`: the command was writing a file. */
export function otherPermissionHint(error: unknown, { isWriting }: { readonly isWriting: boolean }): string | null {
  if (!hasCode(error, "EACCES") || !isError(error) || !("path" in error)) return null;
  const call = "syscall" in error ? String(error.syscall) : "";
  const permission = missingPermission(resolve(String(error.path)), call, isWriting);
  return permission === null ? null : `give this user ${permission}, or use another path`;
}

function missingPermission(path: string, call: string, isWriting: boolean): string | null {
  const closed = directoriesAbove(path).find((directory) => isDenied(directory, X_OK));
  if (closed !== undefined) return `search permission (x) on ${closed}`;
  if (lookupCalls.includes(call)) return "search permission (x) on each directory that the path leads through";
  if (call.startsWith("spawn")) return "execute permission";
  if (listingCalls.includes(call)) return "read permission";
  const isRead = ["open", "copyfile"].includes(call) && isDenied(path, R_OK) && !(isWriting && isDenied(path, W_OK));
  return isRead ? "read permission" : null;
}

/** The root comes first. */
function directoriesAbove(path: string): readonly string[] {
  const parent = dirname(path);
  return parent === path ? [] : [...directoriesAbove(parent), parent];
}

function isDenied(path: string, mode: number): boolean {
  try {
    accessSync(path, mode);
    return false;
  } catch (error) {
    return hasCode(error, "EACCES");
  }
}
