/** The text that reports a failure, and its exit status. Every failure of every command ends here. */
import {
  errorCode,
  fileErrors,
  isMissingDenoPermission,
  readPermissionHint,
  writePermissionHint,
} from "../../src/lib/system_errors.ts";
import { jsonLine } from "./output.ts";
import { otherPermissionHint } from "./permission_hint.ts";
import type { Command } from "../parser/command.ts";
import { hintText, ProaError } from "../../src/lib/errors.ts";
import { shownPath } from "../../src/lib/files/shown_path.ts";

export interface ErrorReport {
  /** For stderr. */
  readonly text: string;
  readonly exit: number;
}

/**
 * The report for any thrown value. The human-readable form has one line with the failure and what was tried, the line
 * `hosts`, and one with a hint. Anything other than a `ProaError` or a local system error is a bug, and its stack is printed too.
 */
export function errorReport(thrown: unknown, json: boolean, hosts: string | null = null): ErrorReport {
  const error = expectedErrorOf(thrown) ?? internalError(thrown);
  if (json) return { text: jsonLine(error.toJSON()), exit: error.exit };
  // Only the leader refuses a change of members, so the endpoints would repeat its reason.
  const hasDetails = error.tried.length > 0 && error.code !== "MEMBERSHIP_REFUSED";
  const tried = hasDetails ? ` (${error.tried.map(oneLine).join("; ")})` : "";
  const hint = error.hint === undefined ? "" : `hint: ${oneLine(hintText(error.hintParts))}\n`;
  const stack = thrown !== error && error.code === "INTERNAL" ? stackOf(thrown) : "";
  const below = hosts === null ? "" : `${hosts}\n`;
  return { text: `proa: error: ${oneLine(error.message)}${tried}\n${below}${hint}${stack}`, exit: error.exit };
}

/** The error that is reported for `thrown`; null for a bug. */
export function expectedErrorOf(thrown: unknown): ProaError | null {
  if (thrown instanceof ProaError) return withExactPermission(thrown);
  return denoPermissionError(thrown) ?? fileSystemError(thrown);
}

/** Whether `--quiet` leaves the outcome of the command to its exit status. */
export function isNegativeAnswer(error: ProaError, { negativeAnswers = [] }: Command): boolean {
  if (typeof negativeAnswers === "function") return negativeAnswers(error);
  return error.reason === undefined && negativeAnswers.includes(error.code);
}

/** A read or a write can also fail because it cannot reach its file, and a write because it cannot read a directory. */
function withExactPermission(error: ProaError): ProaError {
  const isWriting = error.hint === writePermissionHint;
  if (!isWriting && error.hint !== readPermissionHint) return error;
  const hint = otherPermissionHint(error.cause, { isWriting });
  return hint === null ? error : error.with({ hint });
}

function denoPermissionError(thrown: unknown): ProaError | null {
  if (!isMissingDenoPermission(thrown)) return null;
  return new ProaError("LOCAL_RESOURCE", `Deno has denied a permission: ${thrown.message}`, {
    hint: "pass that flag to deno run; a node, and a command that starts processes, need --allow-all",
    applied: "unknown",
    cause: thrown,
  });
}

/** Codes that never indicate a bug. A write that fails with one of them does not report its path. */
const resourceErrorCodes = new Set(["ENOSPC", "EDQUOT", "EIO", "EMFILE", "ENFILE"]);

/** Converts a file system error to a `ProaError`; null for any other error. */
function fileSystemError(thrown: unknown): ProaError | null {
  const code = errorCode(thrown) ?? "";
  const [reason, hint] = fileErrors[code] ?? [];
  const path = thrown instanceof Error && "path" in thrown ? String(thrown.path) : null;
  if (reason === undefined || (path === null && !resourceErrorCodes.has(code))) return null;
  return new ProaError("LOCAL_RESOURCE", `Cannot use ${path === null ? "a file" : shownPath(path)}: ${reason}`, {
    hint: otherPermissionHint(thrown, { isWriting: false }) ?? hint,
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
