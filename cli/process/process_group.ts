/** Helpers for starting and awaiting programs that a shell runs. */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { constants } from "node:os";
import { errorCode } from "../../src/lib/system_errors.ts";
import { assert } from "../../src/lib/assert.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";

/** The process id, once the process has started. Throws LOCAL_RESOURCE if /bin/sh cannot be started. */
export async function startedPid(child: ChildProcess): Promise<number> {
  await once(child, "spawn").catch((cause: unknown) => {
    throw shellError(cause);
  });
  assert(child.pid !== undefined, "started process without an id");
  return child.pid;
}

/** Converts the system error with which /bin/sh failed to start. */
export function shellError(cause: unknown): unknown {
  const code = errorCode(cause);
  if (code === null) return cause;
  return new ProaError("LOCAL_RESOURCE", `Cannot run the command: its shell does not start (${code})`, {
    hint: "check that /bin/sh is executable, and check the process limit",
    cause,
  });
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
