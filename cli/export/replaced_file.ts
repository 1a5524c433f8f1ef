/** Decides whether an export may replace a file, which may be the only copy of a backup or a key. */
import { closeSync, openSync, readSync, statSync } from "node:fs";
import { formatOfFileName } from "../import/detection.ts";
import { envName } from "../import/env_pairs.ts";
import { exportFormat } from "../import/export_frame.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { wrapWriteErrors } from "../../src/lib/system_errors.ts";

type FileFormat = "jsonl" | "json" | "yaml" | "env";

const headBytes = 64 * 1024;

/** Throws ALREADY_EXISTS unless `path` is missing, empty, named for `format`, or begins as an export in `format` does. */
export function rejectOtherFile(path: string, format: FileFormat): void {
  if (formatOfFileName(path) === format) return;
  const head = wrapWriteErrors(path, () => headOf(path));
  if (head === "" || beginsAs(format, head)) return;
  throw new ProaError("ALREADY_EXISTS", `Cannot replace ${path}: it is not an export in the format ${format}`, {
    hint: "choose another name, or remove the file",
  });
}

function headOf(path: string): string {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return "";
  const [descriptor, bytes] = [openSync(path, "r"), Buffer.alloc(headBytes)];
  try {
    return bytes.toString("utf8", 0, readSync(descriptor, bytes));
  } finally {
    closeSync(descriptor);
  }
}

function beginsAs(format: FileFormat, head: string): boolean {
  const first = head.split(/[\r\n]+/).find((line) => !/^\s*(?:#|$)/.test(line)) ?? "";
  if (format === "jsonl") return first.startsWith(JSON.stringify({ format: exportFormat.format }).slice(0, -1));
  if (format === "json") return first === "{" || first === "{}";
  return format === "yaml" ? first === "---" : envName.test(/^[^=]*(?==)/.exec(first)?.[0] ?? "");
}
