/** Logs the progress of one long task at intervals. A task that ends within the first interval logs nothing. */
import type { LogFields, Logger } from "./logger.ts";

/** Takes the units that are complete, and the total. */
export type Progress = (done: number, total: number) => void;

export interface ProgressPorts {
  readonly logger: Logger;
  /** A monotonic clock in milliseconds. */
  readonly now: () => number;
}

const intervalMs = 5000;

/** The first interval starts with the first report. */
export function progressLog(
  { logger, now }: ProgressPorts,
  task: string,
  unit: "bytes" | "entries",
  fields: LogFields = {},
): Progress {
  let loggedAt: number | null = null;
  return (done, total) => {
    const time = now();
    loggedAt ??= time;
    if (time - loggedAt < intervalMs) return;
    loggedAt = time;
    logger.log("info", task, { ...fields, percent: Math.floor((100 * done) / total), [unit]: done, total });
  };
}
