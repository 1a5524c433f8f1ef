/** Ends a command when `--timeout` is over, as timeout(1) does: like SIGTERM, which every command obeys in order, but with 124. */
import type { Context } from "../context.ts";
import { limitBlocking } from "./descriptors.ts";
import { errorReport } from "../output/error_report.ts";
import { err } from "../output/output.ts";
import { durationText } from "../../src/lib/duration.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { ownTime } from "../../src/lib/own_time.ts";

/** For commands that end by themselves at that time: they can say how far they came. Our own time, in milliseconds. */
const graceMs = 300;
/** How long an orderly end may take. Milliseconds. */
const endMs = 10_000;

/** Begins to watch the clock, where a time was given. */
export function limitTime({ globals, deadline }: Context, json: boolean): void {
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
    setTimeout(() => process.exit(exit), endMs);
    process.emit("SIGTERM", "SIGTERM");
  };
  // The grace begins when the loop comes to it, however busy it was.
  setTimeout(() => void ownTime(graceMs).then(end), Math.max(0, deadline - performance.now()));
}
