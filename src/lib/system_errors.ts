/** Operating system errors, identified by codes such as `ENOENT`. */
import { ProaError } from "./errors.ts";

/** Unlike `instanceof`, accepts an error of another realm. In Jest, that is every error that Node.js itself throws. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || /^\[object (Error|DOMException)\]$/.test(Object.prototype.toString.call(value));
}

/** The failure that came first. `using` and `AsyncDisposableStack` wrap it once for each cleanup that also fails. */
export function firstError(error: unknown): unknown {
  return error instanceof SuppressedError ? firstError(error.suppressed) : error;
}

/** The code of a system error; null for anything else, including a `ProaError`. */
export function errorCode(error: unknown): string | null {
  if (error instanceof ProaError) return null;
  return isError(error) && "code" in error && typeof error.code === "string" ? error.code : null;
}

/** Whether `error` carries `code`. */
export function hasCode(error: unknown, code: string): boolean {
  return errorCode(error) === code;
}

/** Whether Deno has denied an access. The message of such an error names the flag that grants the permission. */
export function isMissingDenoPermission(error: unknown): error is Error {
  return isError(error) && error.name === "NotCapable";
}

/**
 * The result of `work`; null if it fails with one of `codes`. Without `codes`, any system error counts, and so does a
 * missing permission of Deno, which has no code.
 */
export function orNull<T>(work: () => T, ...codes: readonly string[]): T | null {
  try {
    return work();
  } catch (error) {
    const code = isMissingDenoPermission(error) ? error.name : errorCode(error);
    if (code === null || (codes.length > 0 && !codes.includes(code))) throw error;
    return null;
  }
}

/** Whether `work` raises no system error. Its result is ignored: on Bun, a successful `accessSync` returns null. */
export function succeeds(work: () => unknown): boolean {
  return orNull(() => void work()) !== null;
}

/** The usual hint for EACCES. The command line replaces it if another permission is missing. */
export const writePermissionHint = "give this user write permission, or use another path";

/** The hint for an EACCES of a read. */
export const readPermissionHint = "give this user read permission, or use another path";

/** File system errors, with the reason and a hint. */
export const fileErrors: Readonly<Record<string, readonly [reason: string, hint: string]>> = {
  EACCES: ["permission denied", writePermissionHint],
  EPERM: ["operation not permitted", "check this user's permissions, or use another path"],
  EROFS: ["the file system is read-only", "use a writable path"],
  ENOSPC: ["the disk is full", "free disk space, or use a path on another disk"],
  EDQUOT: ["the disk quota is exceeded", "free disk space, or use a path on another disk"],
  ENOENT: ["no such file or directory", "create the directory, or use another path"],
  ENOTDIR: ["a part of the path is not a directory", "use another path"],
  EISDIR: ["it is a directory", "specify a file"],
  ELOOP: ["it is a broken symbolic link", "use another path"],
  ENAMETOOLONG: ["the path is too long", "use another path"],
  EBUSY: ["it is a mount point", "mount its directory instead, or write to stdout"],
  EMFILE: ["this process has too many open files", "raise the limit, for example: ulimit -n 4096"],
  ENFILE: ["this machine has too many files open", "stop processes that hold many files open"],
  EIO: ["disk I/O error", "check the system log"],
};

/** Why a file cannot be read, to follow "Cannot read FILE: ". Throws `error` again unless it is a system error. */
export function readFailure(error: unknown): string {
  const code = errorCode(error);
  if (code === null) throw error;
  return code === "ENOENT" ? "there is no such file" : (fileErrors[code]?.[0] ?? code);
}

/** Converts a system error to LOCAL_RESOURCE, and returns any other error unchanged. `what` is usually a path. */
export function writeError(cause: unknown, what: string, hint?: string): unknown {
  const code = errorCode(cause);
  if (code === null) return cause;
  const [reason, usualHint] = fileErrors[code] ?? [];
  const message = `Cannot write ${what}: ${code}${reason === undefined ? "" : ` (${reason})`}`;
  return new ProaError("LOCAL_RESOURCE", message, { hint: hint ?? usualHint, cause });
}

/** Runs `work`, and converts its errors with {@link writeError}. */
export function wrapWriteErrors<T>(what: string, work: () => T, hint?: string): T {
  try {
    return work();
  } catch (cause) {
    throw writeError(cause, what, hint);
  }
}

/** Like {@link writeError}, for a file in the system's temporary `directory`. */
export function temporaryFileError(cause: unknown, directory: string): unknown {
  const code = errorCode(cause);
  if (code === null) return cause;
  const message = `Cannot write a temporary file in ${directory}: ${fileErrors[code]?.[0] ?? code}`;
  return new ProaError("LOCAL_RESOURCE", message, {
    hint: "set TMPDIR to a writable directory with enough room",
    cause,
  });
}

/** Runs `work`, and converts its errors with {@link temporaryFileError}. */
export function wrapTemporaryFileErrors<T>(directory: string, work: () => T): T {
  try {
    return work();
  } catch (cause) {
    throw temporaryFileError(cause, directory);
  }
}
