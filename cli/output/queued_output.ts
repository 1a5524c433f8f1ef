/** The output of commands that must not wait for a reader: nodes, and the commands that renew a lease. */
import { fstatSync } from "node:fs";
import { err, jsonLine, outputError, outputQueues, stdoutReader, warnings } from "./output.ts";
import { errorCode } from "../../src/lib/system_errors.ts";
import { appenderOf } from "../../src/runtime/appending.ts";
import { type InheritedOutput, inheritedOutput } from "../../src/runtime/inherited_output.ts";
import { LineQueue, type LineQueueOptions, lostLineCounts } from "../../src/runtime/line_queue.ts";
import { tryWrite } from "../../src/runtime/non_blocking.ts";

type Sink = Pick<LineQueueOptions, "tryWrite" | "file">;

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

/**
 * Makes `out` and `err` queue the text that their readers do not accept immediately. With `appends`, they overwrite nothing
 * in a regular file, which may be an audit log. A command that runs a program must not set it: the program may seek.
 */
export function queueOutput({ appends }: { readonly appends: boolean }): void {
  outputQueues.stderr = queueFor("stderr", sinkOf(2, appends));
  // A failure ends the command at a write, and so never changes the status of an exit that has begun.
  let failure: unknown = null;
  const stdout = queueFor("stdout", sinkOf(1, appends), (error) => (failure = error));
  outputQueues.stdout = {
    write(text) {
      stdout.write(text);
      if (errorCode(failure) === "EPIPE") stdoutReader.onClosed();
      else if (failure !== null) throw outputError(failure);
    },
  };
}

/** A queue whose lost lines are counted and reported. */
export function queueFor(destination: string, sink: Sink, onError?: (error: unknown) => void): LineQueue {
  return new LineQueue({
    ...sink,
    lengthMax,
    onLost(count, error) {
      lostLineCounts.node += count;
      if (error !== null) onError?.(error);
    },
    onResumed: (count) => reportLoss(count, destination),
  });
}

function sinkOf(descriptor: 1 | 2, appends: boolean): Sink {
  if (appends && fstatSync(descriptor).isFile()) {
    appenderOf(descriptor); // the runtime writes to this descriptor too
    const { file, descriptor: shared } = inheritedOutput(descriptor);
    return { file: () => file, tryWrite: (bytes) => tryWrite(appenderOf(shared)(), bytes) };
  }
  // The descriptor is examined at the first write, because most runs of `proa lock` print nothing.
  let output: InheritedOutput | undefined;
  const examined = (): InheritedOutput => (output ??= inheritedOutput(descriptor));
  return {
    file: () => examined().file,
    tryWrite: (bytes) => examined().writer?.(bytes) ?? tryWrite(descriptor, bytes),
  };
}
