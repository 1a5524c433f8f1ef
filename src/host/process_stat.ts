/** The status of a Linux process. Every command loads this file, so it avoids `node:child_process`. */
import { readFileSync } from "node:fs";

/** The fields of /proc/PID/stat from the state on, which is the third in proc(5). Throws a system error. */
export function readProcessStat(pid: number): readonly string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  return stat.slice(stat.lastIndexOf(")") + 2).split(" "); // the preceding name may contain spaces and parentheses
}
