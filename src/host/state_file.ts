/** Reads the small state files that other processes write. */
import { readFileSync, statSync } from "node:fs";
import { isRecord, parseJson } from "../lib/json.ts";
import { hasCode } from "../lib/system_errors.ts";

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
