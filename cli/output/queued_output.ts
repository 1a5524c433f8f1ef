/** The output of commands that must not wait for a reader: nodes, and the commands that renew a lease. */
import { err, jsonLine, outputError, outputQueues, stdoutReader, warnings } from "./output.ts";
import { errorCode } from "../../src/lib/system_errors.ts";
import { LineQueue, lostLineCounts } from "../../src/runtime/line_queue.ts";
import { nonBlockingWriter, tryWrite, type TryWrite } from "../../src/runtime/non_blocking.ts";

/** Holds about 30,000 log lines for each destination. Characters. */
const lengthMax = 4 * 1024 * 1024;

let reportLoss = (count: number, destination: string): void => {
  const warning = `${destination} did not accept all output; lost lines: ${count}`;
  err(warnings.asJson() ? jsonLine({ warning }) : `proa: warning: ${warning}\n`);
};

/** Replaces the warning that is printed when a destination accepts lines again after a loss. */
export function onLostLines(listener: typeof reportLoss): void {
  reportLoss = listener;
}

/** Makes `out` and `err` queue the text that their readers do not accept immediately. */
export function queueOutput(): void {
  outputQueues.stderr = queueFor("stderr", writerOf(2));
  // A failure ends the command at a write, and so never changes the status of an exit that has begun.
  let failure: unknown = null;
  const stdout = queueFor("stdout", writerOf(1), (error) => (failure = error));
  outputQueues.stdout = {
    write(text) {
      stdout.write(text);
      if (errorCode(failure) === "EPIPE") stdoutReader.onClosed();
      else if (failure !== null) throw outputError(failure);
    },
  };
}

/** A queue whose lost lines are counted and reported. */
export function queueFor(destination: string, write: TryWrite, onError?: (error: unknown) => void): LineQueue {
  return new LineQueue({
    tryWrite: write,
    lengthMax,
    onLost(count, error) {
      lostLineCounts.node += count;
      if (error !== null) onError?.(error);
    },
    onResumed: (count) => reportLoss(count, destination),
  });
}

/** Examines the descriptor at the first write, because most runs of `proa lock` print nothing. */
function writerOf(descriptor: 1 | 2): TryWrite {
  let write: TryWrite | undefined;
  return (bytes) => (write ??= nonBlockingWriter(descriptor) ?? ((some) => tryWrite(descriptor, some)))(bytes);
}
