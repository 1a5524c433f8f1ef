/** `proa demo up`: starts a cluster whose nodes outlive this process. */
import type { Context } from "../../context.ts";
import { firstStopSignal } from "../../process/stop_signals.ts";
import type { LocalCluster } from "../../../src/demo/cluster.ts";
import { waitFor } from "../../../src/host/wait.ts";
import { printBanner } from "./banner.ts";
import { clusterIn, startError } from "./cluster.ts";
import { lockedError, startOrAbort, rejectConflictingOptions, startDeadline, startNodes } from "./start.ts";
import type { StartOptions, StartOutcome, StartParameters } from "./start.ts";

/** Returns once the cluster serves linearizable requests. An earlier signal stops the nodes that it started. */
export async function startBackground({ dir, ...options }: StartOptions, context: Context): Promise<void> {
  const cluster = clusterIn(dir, context);
  const deadline = startDeadline(context);
  const signalled = firstStopSignal();
  const lock = await waitFor(deadline, () => (cluster.hasOwner() ? "owned" : cluster.tryLock()));
  if (lock === null) throw lockedError(cluster, context);
  const starting =
    lock === "owned"
      ? waitForOwner(cluster, { ...options, deadline }, context)
      : startNodes(cluster, { ...options, mode: "background", deadline }, context);
  const outcome = await startOrAbort(cluster, starting, signalled);
  if (lock !== "owned") lock.release();
  if (!outcome.ok) throw startError(cluster, outcome.failure, context);
  await printBanner(cluster, outcome, context);
}

/** Waits until a cluster that another process runs in the foreground is ready. */
async function waitForOwner(
  cluster: LocalCluster,
  { deadline, ...options }: StartParameters,
  context: Context,
): Promise<StartOutcome> {
  const file = cluster.file();
  if (file?.mode !== "foreground") throw lockedError(cluster, context);
  rejectConflictingOptions(cluster, file, options, context);
  const failure = await cluster.waitUntilReady(file.servers, deadline);
  return failure === null
    ? { ok: true, file, wasRunning: true, fresh: false, portTaken: null }
    : { ok: false, failure };
}
