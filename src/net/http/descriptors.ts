/** How many clients a process can serve and still have file descriptors for its own files. Queries the system once. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";
import { orNull } from "../../lib/system_errors.ts";

/** How many more files and connections this process may open now; infinite if the limit is unknown. */
export function spareDescriptors(): number {
  if (process.platform === "win32") return Infinity;
  return descriptorsMax() - (orNull(() => readdirSync("/dev/fd"))?.length ?? 0);
}

/** How many files and connections this process may have open; infinite if the limit is unknown. */
export function descriptorsMax(): number {
  const text = process.platform === "linux" ? readLimitFromProc() : readLimitFromShell();
  return /^\d+$/.test(text) ? Number(text) : Infinity;
}

function readLimitFromProc(): string {
  return /^Max open files +(\S+)/m.exec(orNull(() => readFileSync("/proc/self/limits", "utf8")) ?? "")?.[1] ?? "";
}

function readLimitFromShell(): string {
  try {
    return execFileSync("/bin/sh", ["-c", "ulimit -n"], { encoding: "utf8" }).trim();
  } catch {
    return "";
  }
}
