/**
 * Ends a command when `--timeout` expires, as timeout(1) does: like SIGTERM, which every command handles gracefully,
 * but with exit status 124.
 */
import type { Context } from "../context.ts";
import { limitBlocking } from "./descriptors.ts";
import { errorReport } from "../output/error_report.ts";
import { err } from "../output/output.ts";
import { durationText } from "../../src/lib/duration.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { stallAwareTimeout } from "../../src/lib/sleep.ts";

/**
 * A grace period in which commands that stop at the deadline by themselves can report their progress. Milliseconds, as
 * measured by {@link stallAwareTimeout}.
 */
const graceMs = 300;
/** How long a graceful stop may take. Milliseconds. */
const shutdownTimeoutMs = 10_000;

/** Starts the timer if a timeout was given. */
export function enforceTimeout({ globals, deadline }: Context, json: boolean): void {
  const { timeoutMs } = globals;
  if (timeoutMs === null) return;
  const error = new ProaError("WAIT_TIMEOUT", `Timed out after ${durationText(timeoutMs)} (--timeout)`, {
    hint: "raise or omit --timeout",
    applied: "unknown",
  });
  limitBlocking(deadline, error);
  const end = (): void => {
    const { text, exit } = errorReport(error, json);
    err(text);
    process.on("exit", () => {
      process.exitCode = exit;
    });
    setTimeout(() => process.exit(exit), shutdownTimeoutMs);
    const hasListener = process.emit("SIGTERM", "SIGTERM");
    if (!hasListener) process.exit(exit);
  };
  // The grace period starts when the event loop runs this timer, however busy the loop was.
  setTimeout(() => void stallAwareTimeout(graceMs).then(end), Math.max(0, deadline - performance.now()));
}
