/** Runs proa itself as a child process, to parallelize or isolate work, and collects its output. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Context } from "../context.ts";
import type { StopCondition } from "./stop_condition.ts";
import { assert } from "../../src/lib/assert.ts";

export interface ProcessOutput {
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Resolves when the process has exited. If `end` comes first, the process is interrupted and prints its partial
 * results.
 */
export async function runProa(
  args: readonly string[],
  { runtime, end, env }: { readonly end: StopCondition; readonly env?: NodeJS.ProcessEnv } & Pick<Context, "runtime">,
): Promise<ProcessOutput> {
  const [program, ...words] = runtime.self;
  assert(program !== undefined, "runtime names no program");
  const child = spawn(program, [...words, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    detached: true, // a terminal interrupts the whole group, and we forward the interrupt ourselves
    windowsHide: true,
    ...(env !== undefined && { env }),
  });
  let [stdout, stderr] = ["", ""];
  child.stdout.setEncoding("utf8").on("data", (chunk: string) => (stdout += chunk));
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => (stderr += chunk));
  const closed = once(child, "close");
  if ((await end.before(closed)) === null) child.kill("SIGINT");
  await closed;
  return { stdout, stderr };
}
