/** Runs proa itself as a child process, to parallelize or isolate work, and collects its output. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { assert } from "../lib/assert.ts";

export interface ProcessOutput {
  readonly stdout: string;
  readonly stderr: string;
  /** Null if a signal ended the process. */
  readonly exit: number | null;
}

/** Resolves with the result of `work`, or with null as soon as the work should stop. */
type StopRace = { before<T>(work: Promise<T>): Promise<T | null> };

/**
 * Resolves when the process has exited, and rejects if it cannot be started. If `end` comes first, the process is
 * interrupted and prints its partial results. `command` is the program and its arguments.
 */
export async function runProa([program, ...args]: readonly string[], end?: StopRace): Promise<ProcessOutput> {
  assert(program !== undefined, "empty command");
  const child = spawn(program, args, {
    stdio: ["ignore", "pipe", "pipe"],
    detached: true, // a terminal interrupts the whole group, and we forward the interrupt ourselves
    windowsHide: true,
    env: withoutProaVariables(),
  });
  let [stdout, stderr] = ["", ""];
  child.stdout.setEncoding("utf8").on("data", (chunk: string) => (stdout += chunk));
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => (stderr += chunk));
  const closed = once(child, "close");
  if ((await end?.before(closed)) === null) child.kill("SIGINT");
  await closed;
  return { stdout, stderr, exit: child.exitCode };
}

/** The environment without proa's variables, because the arguments of the child specify everything. */
export function withoutProaVariables(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("PROA_")));
}
