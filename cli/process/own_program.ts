/** Runs proa itself as a child process, to parallelize or isolate work, and collects its output. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Context } from "../context.ts";
import type { RunEnd } from "./run_end.ts";
import { assert } from "../../src/lib/assert.ts";

export interface Printed {
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Resolves when the process has exited. If `end` comes first, the process is interrupted and prints its partial
 * results.
 */
export async function runProa(
  args: readonly string[],
  { runtime, end, env }: { readonly end: RunEnd; readonly env?: NodeJS.ProcessEnv } & Pick<Context, "runtime">,
): Promise<Printed> {
  const [program, ...words] = runtime.self;
  assert(program !== undefined, "runtime names no program");
  const child = spawn(program, [...words, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    detached: true, // a terminal interrupts the whole group, and we forward the interrupt ourselves
    windowsHide: true,
    ...(env !== undefined && { env }),
  });
  let [stdout, stderr] = ["", ""];
  child.stdout.setEncoding("utf8").on("data", (piece: string) => (stdout += piece));
  child.stderr.setEncoding("utf8").on("data", (piece: string) => (stderr += piece));
  const closed = once(child, "close");
  if ((await end.before(closed)) === null) child.kill("SIGINT");
  await closed;
  return { stdout, stderr };
}
