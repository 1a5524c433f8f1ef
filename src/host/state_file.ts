/** Small state files that other processes read. They are written atomically and validated when read. */
import { randomUUID } from "node:crypto";
import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { isRecord, parseJson } from "../lib/json.ts";
import { hasCode, isError } from "../lib/system_errors.ts";

/**
 * Replaces the file atomically, even with concurrent writers. The write is not synced, so a power cut may lose it. The
 * directory must exist.
 */
export function replaceFile(path: string, text: string): void {
  const temporary = `${path}.${randomUUID()}.tmp`;
  try {
    writeFileSync(temporary, text, { mode: 0o600, flag: "wx" });
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw isError(error) ? Object.assign(error, { path }) : error; // errors of write() carry no path
  }
}

/** A larger file cannot be a state file and is not read. Bytes. */
const fileBytesMax = 1024 * 1024;

/** The JSON object in a file; null when there is no such file or its text is not a JSON object. */
export function readJsonObject(path: string): Readonly<Record<string, unknown>> | null {
  let bytes: Uint8Array;
  try {
    if (statSync(path).size > fileBytesMax) return null;
    bytes = readFileSync(path);
  } catch (error) {
    if (hasCode(error, "ENOENT") || hasCode(error, "ENOTDIR")) return null;
    throw error;
  }
  const value = parseJson(bytes);
  return isRecord(value) ? value : null;
}

/** Whether `value` can be a process id or a node id. */
export function isPositiveInteger(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0;
}
