/**
 * The failure boundary: an unexpected exception in connection, request or certificate code fails only that operation.
 * Consensus, storage and apply run outside the boundary, so an exception there still stops the process.
 */
import process from "node:process";
import type { Logger } from "../../lib/logger.ts";
import { isError } from "../../lib/system_errors.ts";

/** What failed. Used as a metric label. */
export type FailureScope = "connection" | "request" | "certificate";

/** The test suite sets this variable to 1, so that the boundary cannot hide a bug in a node that a test starts. */
export const crashVariable = "TEST_PROA_CRASH_ON_INTERNAL_ERROR";

/** A client can repeat a failing request faster than the log should grow. Every failure is still counted. */
const logLinesPerMinuteMax = 60;

const counts: Record<FailureScope, number> = { connection: 0, request: 0, certificate: 0 };
const loggers: Logger[] = [];
let interceptor: ((error: unknown) => void) | null = null;
const logRateWindow = { minute: 0, lines: 0 };

/** Internal errors since the process started. Nodes embedded in one process share the counts. */
export const internalErrorCounts: Readonly<Record<FailureScope, number>> = counts;

/** Enables the boundary until the returned function is called. Without it, an internal error is an uncaught error. */
export function containInternalErrors(logger: Logger): () => void {
  loggers.push(logger);
  return () => void loggers.splice(loggers.indexOf(logger), 1);
}

/** Passes internal and fatal errors to the simulator, until the returned function is called. */
export function interceptErrors(onError: (error: unknown) => void): () => void {
  interceptor = onError;
  return () => (interceptor = null);
}

/** Logs and counts an unexpected exception. The caller then fails the request or closes the connection. */
export function reportInternalError(scope: FailureScope, error: unknown): void {
  if (interceptor !== null) return interceptor(error);
  counts[scope]++;
  const logger = loggers.at(-1);
  if (logger === undefined || process.env[crashVariable] === "1") return throwUncaught(error);
  const minute = Math.floor(performance.now() / 60_000);
  if (minute !== logRateWindow.minute) Object.assign(logRateWindow, { minute, lines: 0 });
  if (++logRateWindow.lines > logLinesPerMinuteMax) return;
  const stack = isError(error) ? (error.stack ?? null) : null;
  logger.log("error", "internal error", { scope, error: String(error), stack });
}

/** Wraps a callback of request code that a timer or the node calls, so that an exception is an internal error. */
export function catchInternalErrors<Args extends unknown[]>(
  callback: (...args: Args) => unknown,
): (...args: Args) => void {
  return catchErrors(callback, reportRequestError);
}

/** Wraps a callback so that its exception goes to `onError`. */
export function catchErrors<Args extends unknown[]>(
  callback: (...args: Args) => unknown,
  onError: (error: unknown) => void,
): (...args: Args) => void {
  return (...args) => {
    try {
      callback(...args);
    } catch (error) {
      onError(error);
    }
  };
}

export function reportRequestError(error: unknown): void {
  reportInternalError("request", error);
}

/** Lets request code continue without a caller that awaits it. A rejection is an internal error. */
export function detach(work: Promise<unknown>): void {
  work.catch(reportRequestError);
}

/** Throws outside every handler, before the event loop runs any further I/O or timer. */
export function throwUncaught(error: unknown): void {
  if (interceptor !== null) return interceptor(error);
  queueMicrotask(() => {
    throw error;
  });
}
