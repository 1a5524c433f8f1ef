/** Distinguishes a command that a person typed from one in a script. Under `ssh -t` or `docker run -t`, both have a terminal. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { readProcessStat } from "../../src/host/process_stat.ts";

/** proa's own prompt passes its process id to its commands in this variable. */
export const promptVariable = "PROA_PROMPT_PID";

interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The foreground process group of its terminal. */
  readonly foreground: number;
  readonly words: readonly string[];
}

/** Programs that stay as the parent of the one command that they run. npx starts it through `sh -c`. */
const wrapper = /^(?:\S*\/)?(?:sudo|doas|time|timeout|bunx|npm exec|sh -c ["']?proa["']?) [^;&|\n]*$/;
const shellName = /(?:^-?|\/)(?:[a-z]{0,4}sh|nu)[\d.-]*$/;
/** The options with a value that terminals and editors pass to an interactive shell. */
const takesValue = /^(?:--(?:rcfile|init-file|init-command)|[-+][oOC])$/;

/** Whether this process is the foreground job of an interactive shell. Windows has no jobs, so there it always counts as one. */
export function isTypedCommand(): boolean {
  if (process.platform === "win32" || process.env[promptVariable] === String(process.ppid)) return true;
  try {
    let job = inspect(process.pid);
    let parent = inspect(job.parent);
    while (wrapper.test(parent.words.join(" "))) [job, parent] = [parent, inspect(parent.parent)];
    // sudo, a container's init and `set -m` create foreground groups too, so the parent must be checked as well.
    return job.group === job.pid && parent.foreground === job.group && isInteractiveShell(parent.words);
  } catch {
    return false; // the parent has exited, is outside the container, or may not be inspected
  }
}

/** Whether the terminal was opened for this command alone, as by `ssh -t HOST proa …`. A person or a script may be at its end. */
export function isOnlyCommandOfTerminal(): boolean {
  if (process.ppid === 0) return true; // the parent is outside the container
  try {
    let parent = inspect(process.ppid);
    if (/^\S*sh -c [^;&|\n]*$/.test(parent.words.join(" "))) parent = inspect(parent.parent);
    return parent.foreground !== inspect(process.pid).foreground;
  } catch {
    return false;
  }
}

/** A shell is interactive unless it was given a script or a command. */
function isInteractiveShell([program = "", ...args]: readonly string[]): boolean {
  return shellName.test(program) && args.every((word, at) => /^[-+]/.test(word) || takesValue.test(args[at - 1] ?? ""));
}

function inspect(pid: number): ProcessInfo {
  const [parent, group, foreground, ...words] = process.platform === "linux" ? fieldsInProc(pid) : fieldsOfPs(pid);
  return { pid, parent: Number(parent), group: Number(group), foreground: Number(foreground), words };
}

function fieldsInProc(pid: number): readonly string[] {
  const [, parent = "", group = "", , , foreground = ""] = readProcessStat(pid);
  return [parent, group, foreground, ...readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").filter(Boolean)];
}

function fieldsOfPs(pid: number): readonly string[] {
  const args = ["-p", String(pid), ...["ppid=", "pgid=", "tpgid=", "args="].flatMap((field) => ["-o", field])];
  return execFileSync("ps", args, { encoding: "utf8", stdio: "pipe" }).trim().split(/\s+/);
}
