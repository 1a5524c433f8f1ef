/** Runs periodic work that a node does on its own behalf. */
import { reportInternalError } from "../net/http/failure_boundary.ts";
import { ProaError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import { ownCaller } from "../service/access/access.ts";
import type { Call } from "../service/call.ts";
import type { ServiceContext } from "../service/context.ts";

export interface BackgroundTask {
  /** The log message for a failure that persists. */
  readonly failure: string;
  readonly intervalMs: number;
  /** Returns true when the task is complete and must not run again. A `ProaError` causes a retry. */
  readonly run: (call: Call) => Promise<boolean>;
}

const callTimeoutMs = 10_000;
/** Shorter failures are usually elections or concurrent membership changes. */
const failureGraceMs = 5000;

/** Starts the task and returns a function that stops it. Runs never overlap. */
export function startTask(
  { failure, intervalMs, run }: BackgroundTask,
  context: ServiceContext,
  logger: Logger,
): () => void {
  let isStopped = false;
  let succeededAt = context.clock.now();
  let reported = "";
  const step = async (): Promise<void> => {
    try {
      if (await run({ context, caller: ownCaller, deadline: context.clock.now() + callTimeoutMs })) return;
      [succeededAt, reported] = [context.clock.now(), ""];
    } catch (error) {
      if (!(error instanceof ProaError)) reportInternalError("request", error);
      else if (context.node.isInstallingSnapshot(0)) succeededAt = context.clock.now();
      else if (context.clock.now() - succeededAt > failureGraceMs && reported !== error.code) {
        logger.log("warn", failure, { reason: error.message });
        reported = error.code;
      }
    }
    if (!isStopped) cancel = context.clock.at(context.clock.now() + intervalMs, () => void step());
  };
  let cancel = context.clock.at(context.clock.now(), () => void step());
  return () => {
    isStopped = true;
    cancel();
  };
}
