/** Helpers for starting and awaiting programs that a shell runs in their own process group. */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { constants } from "node:os";
import { errorCode } from "../../src/lib/system_errors.ts";
import { assert } from "../../src/lib/assert.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";

/**
 * The process id, once the process has started; with `detached`, also its group id. Throws LOCAL_RESOURCE if /bin/sh
 * cannot be started.
 */
export async function startedPid(child: ChildProcess): Promise<number> {
  try {
    await once(child, "spawn");
  } catch (error) {
    const code = errorCode(error);
    if (code === null) throw error;
    throw new ProaError("LOCAL_RESOURCE", `Cannot run the command: its shell does not start (${code})`, {
      hint: "check that /bin/sh is executable, and check the process limit",
      cause: error,
    });
  }
  assert(child.pid !== undefined, "started process without an id");
  return child.pid;
}

/** Resolves to the exit status: 128 + N where signal N ended it. */
export function exitStatusOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve) => {
    child.once("exit", (code, signal) => resolve(signal === null ? (code ?? 1) : 128 + constants.signals[signal]));
  });
}

/** `words` as a command line for the system's shell. */
export function shellLine(words: readonly string[]): string {
  return process.platform === "win32"
    ? words.map((word) => `"${word.replaceAll('"', '""')}"`).join(" ")
    : quoteLine(words);
}
