/** Command lines for the system's shell, and the error when that shell does not start. */
import { errorCode } from "../../src/lib/system_errors.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";

/** Converts the system error with which /bin/sh failed to start. */
export function shellError(cause: unknown): unknown {
  const code = errorCode(cause);
  if (code === null) return cause;
  return new ProaError("LOCAL_RESOURCE", `Cannot run the command: its shell does not start (${code})`, {
    hint: "check that /bin/sh is executable, and check the process limit",
    cause,
  });
}

/** `words` as a command line for the system's shell. */
export function shellLine(words: readonly string[]): string {
  return process.platform === "win32"
    ? words.map((word) => `"${word.replaceAll('"', '""')}"`).join(" ")
    : quoteLine(words);
}
