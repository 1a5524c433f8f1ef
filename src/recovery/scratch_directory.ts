/** Chooses the directory for large temporary files. */
import { accessSync, constants, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { orNull } from "../lib/system_errors.ts";

/** The `type` of tmpfs, whose files take memory. */
const tmpfsType = 0x01021994;

/** TMPDIR if it is set, else the first candidate that is a writable disk. */
export function scratchDirectory(...preferred: readonly string[]): string {
  const isUsable = (path: string): boolean => {
    accessSync(path, constants.W_OK);
    return statfsSync(path).type !== tmpfsType;
  };
  const candidates = process.env["TMPDIR"] ? [] : [...preferred, tmpdir(), "/var/tmp"];
  return candidates.find((path) => orNull(() => isUsable(path))) ?? tmpdir();
}
