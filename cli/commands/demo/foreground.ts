/** `proa demo`: a cluster that lives as long as this process, with a prompt on a terminal. */
import { commands } from "../index.ts";
import { isatty } from "node:tty";
import type { Context } from "../../context.ts";
import { exitOfSignal, firstStopSignal } from "../../process/stop_signals.ts";
import { printBanner } from "./banner.ts";
import { clientEnvironment, clusterIn, demoCommand, startError } from "./cluster.ts";
import { Prompt } from "../shell/prompt.ts";
import {
  fileOfRunningCluster,
  startOrAbort,
  startDeadline,
  startNodes,
  type StartSuccess,
  type StartOptions,
} from "./start.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { LocalCluster } from "../../../src/demo/cluster.ts";
import { Owner } from "../../../src/demo/owner.ts";
import { clusterLookup, promptTimeoutMs } from "../completion/cluster_lookup.ts";
import { noCompletions } from "../completion/suggestions.ts";

/** Milliseconds to wait for the lock, which another command may hold briefly to test it. */
const lockWaitMs = 300;

/** Runs until a signal or request arrives, then stops the nodes and exits. */
export async function runForeground({ dir, ...options }: StartOptions, context: Context): Promise<never> {
  const cluster = clusterIn(dir, context);
  const lock = await cluster.lock(performance.now() + lockWaitMs);
  const deadline = startDeadline(context);
  if (lock === null || (await fileOfRunningCluster(cluster, deadline)) !== null)
    throw alreadyRunningError(cluster, context);
  let prompt: Prompt | null = null;
  const signalled = firstStopSignal((signal) => signal !== "SIGINT" || prompt?.interruptsCommand !== true);

  const starting = startNodes(cluster, { ...options, mode: "foreground", deadline }, context);
  const started = await startOrAbort(cluster, starting, signalled);
  if (!started.ok) throw startError(cluster, started.failure, context);
  await printBanner(cluster, started, context);
  if (isatty(0) && isatty(1) && context.output.mode === "table") prompt = promptFor(cluster, started, context);
  const exit = await supervise(cluster, { started, prompt, signalled }, context);
  await cluster.stopAll();
  lock.release();
  process.exit(exit);
}

/** Supervises the nodes until shutdown. Returns the exit status. */
async function supervise(
  cluster: LocalCluster,
  options: { readonly started: StartSuccess; readonly prompt: Prompt | null; readonly signalled: Promise<number> },
  { output }: Context,
): Promise<number> {
  const { started, prompt, signalled } = options;
  const notify = (text: string): void => {
    if (prompt === null) output.note(text);
    else prompt.notify(text);
  };
  const owner = new Owner(cluster, started.file, notify);
  const exits = [signalled, owner.run().then(() => 0)];
  if (prompt !== null) exits.push(prompt.run().then((exit) => (exit === "end" ? 0 : exitOfSignal.SIGINT)));
  const exit = await Promise.race(exits);
  owner.leave();
  return exit;
}

function promptFor({ layout }: LocalCluster, { file }: StartSuccess, context: Context): Prompt {
  const env = { ...context.env, PROA_CONTEXT: "", PROA_CONNECTION: "", ...clientEnvironment(layout, file) };
  const lookup = clusterLookup({ ...context, env }, promptTimeoutMs);
  // The ids of the nodes are known even while no node runs.
  const nodes = { ...noCompletions, words: file.servers.map(({ id }) => ({ text: String(id), description: "" })) };
  return new Prompt({
    commands,
    self: context.runtime.self,
    env,
    directory: layout.directory,
    historyFile: layout.historyFile,
    lookup: async (kind, prefix, line) => (kind === "nodes" ? nodes : lookup(kind, prefix, line)),
  });
}

function alreadyRunningError(cluster: LocalCluster, context: Context): ProaError {
  return new ProaError(
    "LOCAL_RESOURCE",
    `Cannot start a demo in ${cluster.layout.directory}: a demo is already running there`,
    {
      hint: `check it with: ${demoCommand(cluster, "status", context)}; or start another with --dir DIRECTORY`,
    },
  );
}
