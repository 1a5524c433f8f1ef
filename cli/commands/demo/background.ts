/** `proa demo up`: starts a cluster whose nodes outlive this process. */
import type { Context } from "../../context.ts";
import { exitOfSignal, StopSignals } from "../../process/stop_signals.ts";
import type { LocalCluster } from "../../../src/demo/cluster.ts";
import { waitFor } from "../../../src/host/wait.ts";
import { announce } from "./announce.ts";
import { clusterIn, startError } from "./cluster.ts";
import { lockedError, orStop, refuseOthers, startDeadline, startNodes } from "./start.ts";
import type { StartOptions, StartOutcome, StartTerms } from "./start.ts";

/** Returns once the cluster serves linearizable requests. An earlier signal stops the nodes that it started. */
export async function startBackground({ dir, ...wishes }: StartOptions, context: Context): Promise<void> {
  const cluster = clusterIn(dir, context);
  const deadline = startDeadline(context);
  const signalled = new StopSignals().first.then((signal) => exitOfSignal[signal]);
  const lock = await waitFor(deadline, () => (cluster.hasOwner() ? "owned" : cluster.tryLock()));
  if (lock === null) throw lockedError(cluster, context);
  const starting =
    lock === "owned"
      ? joinOwner(cluster, { ...wishes, deadline }, context)
      : startNodes(cluster, { ...wishes, mode: "background", deadline }, context);
  const outcome = await orStop(cluster, starting, signalled);
  if (lock !== "owned") lock.release();
  if (!outcome.ok) throw startError(cluster, outcome.failure, context);
  await announce(cluster, outcome, context);
}

/** Waits until a cluster that another process runs in the foreground is ready. */
async function joinOwner(
  cluster: LocalCluster,
  { deadline, ...wishes }: StartTerms,
  context: Context,
): Promise<StartOutcome> {
  const file = cluster.file();
  if (file?.mode !== "foreground") throw lockedError(cluster, context);
  refuseOthers(cluster, file, wishes, context);
  const failure = await cluster.becomesReady(file.servers, deadline);
  return failure === null ? { ok: true, file, already: true, fresh: false, portTaken: null } : { ok: false, failure };
}
