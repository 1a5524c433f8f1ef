/** How many clients a process can serve and still have file descriptors for its own files. Queries the system once. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";

/** How many more files and connections this process may open now; infinite if the limit is unknown. */
export function spareDescriptors(): number {
  return process.platform === "win32" ? Infinity : descriptorsMax() - openDescriptors();
}

/** How many files and connections this process may have open; infinite if the limit is unknown. */
export function descriptorsMax(): number {
  const text = process.platform === "linux" ? readLimitFromProc() : readLimitFromShell();
  return /^\d+$/.test(text) ? Number(text) : Infinity;
}

function readLimitFromProc(): string {
  try {
    return /^Max open files +(\S+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? "";
  } catch {
    return ""; // a system without /proc
  }
}

function readLimitFromShell(): string {
  try {
    return execFileSync("/bin/sh", ["-c", "ulimit -n"], { encoding: "utf8" }).trim();
  } catch {
    return "";
  }
}

function openDescriptors(): number {
  try {
    return readdirSync("/dev/fd").length;
  } catch {
    return 0;
  }
}
