/** The text that reports a failure, and its exit status. Every failure of every command ends here. */
import { errorCode } from "../../src/lib/system_errors.ts";
import { jsonLine } from "./output.ts";
import { ProaError } from "../../src/lib/errors.ts";

export interface ErrorReport {
  /** For stderr. */
  readonly text: string;
  readonly exit: number;
}

/**
 * The report for any thrown value. The human-readable form has one line with the failure and what was tried, and one
 * with a hint. Anything other than a `ProaError` or a local system error is a bug, and its stack is printed too.
 */
export function errorReport(thrown: unknown, json: boolean): ErrorReport {
  const error = thrown instanceof ProaError ? thrown : (fileSystemError(thrown) ?? internalError(thrown));
  if (json) return { text: jsonLine(error.toJSON()), exit: error.exit };
  const tried = error.tried.length === 0 ? "" : ` (${error.tried.map(oneLine).join("; ")})`;
  const hint = error.hint === undefined ? "" : `hint: ${oneLine(error.hint)}\n`;
  const stack = thrown !== error && error.code === "INTERNAL" ? stackOf(thrown) : "";
  return { text: `proa: error: ${oneLine(error.message)}${tried}\n${hint}${stack}`, exit: error.exit };
}

/** File system errors, with the reason and a hint. */
const fileErrors: Readonly<Record<string, readonly [reason: string, hint: string]>> = {
  EACCES: ["permission denied", "give this user write permission, or use another path"],
  EPERM: ["operation not permitted", "check this user's permissions, or use another path"],
  EROFS: ["the file system is read-only", "use a writable path"],
  ENOSPC: ["the disk is full", "free disk space, or use a path on another disk"],
  EDQUOT: ["the disk quota is exceeded", "free disk space, or use a path on another disk"],
  ENOENT: ["no such file or directory", "create the directory, or use another path"],
  ENOTDIR: ["a part of the path is not a directory", "use another path"],
  EISDIR: ["it is a directory", "specify a file"],
  ELOOP: ["it is a broken symbolic link", "use another path"],
  ENAMETOOLONG: ["the path is too long", "use another path"],
  EMFILE: ["this process has too many open files", "raise the limit, for example: ulimit -n 4096"],
  ENFILE: ["this machine has too many files open", "stop processes that hold many files open"],
  EIO: ["disk I/O error", "check the system log"],
};

/** Codes that never indicate a bug. A write that fails with one of them does not report its path. */
const resourceErrorCodes = new Set(["ENOSPC", "EDQUOT", "EIO", "EMFILE", "ENFILE"]);

/** Converts a file system error to a `ProaError`; null for any other error. */
function fileSystemError(thrown: unknown): ProaError | null {
  const code = errorCode(thrown) ?? "";
  const [reason, hint] = fileErrors[code] ?? [];
  const path = thrown instanceof Error && "path" in thrown ? String(thrown.path) : null;
  if (reason === undefined || (path === null && !resourceErrorCodes.has(code))) return null;
  return new ProaError("LOCAL_RESOURCE", `Cannot use ${path ?? "a file"}: ${reason}`, {
    ...(hint === undefined ? {} : { hint }),
    applied: "unknown",
    cause: thrown,
  });
}

function internalError(thrown: unknown): ProaError {
  const reason = thrown instanceof Error ? thrown.message : String(thrown);
  return new ProaError("INTERNAL", `Cannot continue: ${reason}`, {
    hint: "this is a bug in proa; please report it with the output of proa version and the details below",
    applied: "unknown",
    cause: thrown,
  });
}

function stackOf(thrown: unknown): string {
  return thrown instanceof Error && thrown.stack !== undefined ? `${thrown.stack}\n` : "";
}

function oneLine(text: string): string {
  return text.replace(/\s*\n\s*/g, "; ");
}
