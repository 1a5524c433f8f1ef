/** What can be said and done about a process of this machine by its id. Never certain: ids are reused. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { ProaError } from "../lib/errors.ts";
import { hasCode } from "../lib/system_errors.ts";
import { waitUntil } from "./wait.ts";

/** Whether a process with this id runs. One that has ended and was not collected by its parent does not. */
export function processRuns(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if (hasCode(error, "ESRCH")) return false;
    if (hasCode(error, "EPERM")) return true; // it is there, but not ours
    throw error;
  }
  return !isZombie(pid);
}

/** Throws USAGE on Windows, which has no /bin/sh, process groups or job control signals. */
export function requirePosix(command: string, needs: string): void {
  if (process.platform !== "win32") return;
  throw new ProaError("USAGE", `proa ${command} is not supported on Windows: it requires ${needs}`, {
    hint: "run the command in WSL",
  });
}

/** Sends a signal to a process, or with `-pid` to its group. False when it is gone. */
export function signalProcess(pid: number, signal: NodeJS.Signals): boolean {
  if (signal === "SIGCONT" && process.platform === "win32") return processRuns(pid); // no process is ever paused
  try {
    process.kill(pid, signal);
    return true;
  } catch (error) {
    if (hasCode(error, "ESRCH")) return false;
    throw error;
  }
}

/** Whether a process stands still because of a signal, until another one lets it go on. */
export function processIsPaused(pid: number): boolean {
  if (process.platform === "win32") return false; // Windows has no SIGSTOP
  if (process.platform === "linux") return stateOf(pid) === "T";
  return spawnSync("ps", ["-o", "state=", "-p", String(pid)])
    .stdout.toString()
    .trimStart()
    .startsWith("T");
}

/** Waits until no process with this id runs; false when `deadline` (on {@link performance.now}) came first. */
export function processEnds(pid: number, deadline: number): Promise<boolean> {
  return waitUntil(deadline, () => !processRuns(pid));
}

/** Only Linux can leave one for long: in a container whose first process reaps no children. */
function isZombie(pid: number): boolean {
  return process.platform === "linux" && ["Z", null].includes(stateOf(pid));
}

/** The letter by which Linux names the state of a process; null when it ended while we looked. */
function stateOf(pid: number): string | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    return stat.charAt(stat.lastIndexOf(")") + 2); // the name before may hold anything, spaces and brackets too
  } catch (error) {
    if (hasCode(error, "ENOENT") || hasCode(error, "ESRCH")) return null;
    throw error;
  }
}
