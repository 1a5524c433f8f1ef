/** Starts the nodes of a demo, for the background and the foreground, and cleans up after a start that failed. */
import { randomInt } from "node:crypto";
import type { Context } from "../../context.ts";
import { demoCommand } from "./cluster.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { LocalCluster, StartFailure } from "../../../src/local/cluster.ts";
import { type ClusterFile, type ClusterMode, etcdPorts, type TransportKind } from "../../../src/local/cluster_file.ts";
import { portInUse } from "../../../src/lib/listen_errors.ts";
import { planCluster } from "../../../src/local/plan.ts";
import { firstBusyPort, portIsFree } from "../../../src/local/ports.ts";
import { portMax } from "../../../src/local/server_list.ts";
import { waitUntil } from "../../../src/local/wait.ts";

export interface StartOptions {
  readonly nodes: number | undefined;
  readonly transport: TransportKind | undefined;
  readonly secure: boolean;
  readonly etcdPort: number | undefined;
  readonly dir: string | undefined;
}

/** How a start ended. After a failure nothing runs that it started. */
export type StartOutcome = Started | { readonly ok: false; readonly failure: StartFailure };

export interface Started {
  readonly ok: true;
  readonly file: ClusterFile;
  /** Whether all nodes ran before. */
  readonly already: boolean;
  /** Whether the cluster began without data. */
  readonly fresh: boolean;
  /** The port that made the nodes listen elsewhere than usual, or null. */
  readonly portTaken: number | null;
}

export interface StartTerms {
  readonly nodes: number | undefined;
  readonly transport: TransportKind | undefined;
  /** Whether the nodes are to speak TLS; else they do as the last time. */
  readonly secure: boolean;
  /** Where node 1 is to serve the etcd API. */
  readonly etcdPort: number | undefined;
  readonly deadline: number;
}

/** How long nodes may take until they serve, unless `--timeout` says otherwise. Milliseconds. */
const startMs = 30_000;
/** Demos that start at the same moment and take ports from each other try again this many blocks apart, at most: in the same one they would meet again. */
const blocksApart = 20;
/** How long the nodes of an owner that was killed may take to notice it. Milliseconds. */
const orphanMs = 5000;

/** When a start that begins now must be over, on the clock of `performance.now()`. */
export function startDeadline({ globals }: Context): number {
  return performance.now() + (globals.timeoutMs ?? startMs);
}

/** The outcome of a start; or, when a signal comes first, the end of this process and of what it has started. */
export async function orStop(
  cluster: LocalCluster,
  starting: Promise<StartOutcome>,
  signalled: Promise<number>,
): Promise<StartOutcome> {
  const first = await Promise.race([starting, signalled]);
  if (typeof first !== "number") return first;
  await cluster.stopChildren();
  const outcome = await starting; // a failed start removes its own data
  await cluster.stopChildren(); // those that it started while the others ended
  if (outcome.ok && outcome.fresh) for (const { id } of outcome.file.servers) cluster.layout.removeData(id);
  process.exit(first);
}

/**
 * Starts what does not run, and waits until the cluster serves. The lock must be held. When that fails it ends what it
 * started, and deletes the data of a cluster that never served. Throws when it is not possible to begin.
 */
export async function startNodes(
  cluster: LocalCluster,
  { nodes, mode, deadline, ...wishes }: StartTerms & { readonly mode: ClusterMode },
  context: Context,
): Promise<StartOutcome> {
  const before = await fileOfRunning(cluster);
  if (before !== null) return startMissing(cluster, before, { nodes, deadline, ...wishes }, context);
  const { etcdPort } = wishes;
  const transport = wishes.transport ?? cluster.file()?.transport ?? "tcp";
  const secure = wishes.secure || cluster.file()?.secure === true;
  for (let skipped = 0; ; skipped = randomInt(1, blocksApart)) {
    const { servers, fresh, portTaken } = await planCluster(cluster.layout, nodes ?? null, skipped);
    const etcd = etcdPort !== undefined && { etcdPort };
    const file = { mode, servers, transport, secure, ...etcd, startedAt: new Date().toISOString() };
    await refuseTakenPort(file);
    const failure = await cluster.start(file, deadline);
    if (failure === null) return { ok: true, file, already: false, fresh, portTaken };
    await cluster.stopAll();
    if (fresh) for (const { id } of servers) cluster.layout.removeData(id);
    // Another program took a port after it was found free, perhaps only to look whether it is.
    const lostPort = failure.log.some((line) => line.includes(portInUse)) || (await firstBusyPort(servers)) !== null;
    if (!lostPort || performance.now() >= deadline) return { ok: false, failure };
  }
}

/** Clients of etcd look for one port, so it does not move with the others. */
async function refuseTakenPort(file: ClusterFile): Promise<void> {
  for (const port of etcdPorts(file)) {
    if (port <= portMax && (await portIsFree("127.0.0.1", port))) continue;
    const reason = port > portMax ? "the port number is out of range" : "the port is in use";
    throw new ProaError("PORT_BUSY", `Cannot serve the etcd API on port ${String(port)}: ${reason}`, {
      hint: "each node needs one of consecutive free ports; give the first: --etcd-port 12379",
    });
  }
}

/** What runs here already; null when nothing does. Waits for the nodes of an owner that was killed: they are leaving. */
export async function fileOfRunning(cluster: LocalCluster): Promise<ClusterFile | null> {
  const file = cluster.file();
  if (file?.mode === "foreground") cluster.wakeAll(); // one that is paused cannot notice it
  if (file?.mode === "foreground") await waitUntil(performance.now() + orphanMs, () => cluster.running().length === 0);
  return cluster.running().length === 0 ? null : file;
}

/** Another command is at it, and does not come to an end. */
export function lockedError(cluster: LocalCluster, context: Context): ProaError {
  const { directory } = cluster.layout;
  return new ProaError("LOCAL_RESOURCE", `Cannot change the cluster in ${directory}: another command is changing it`, {
    hint: `check it with: ${demoCommand(cluster, "status", context)}`,
  });
}

/** Adds the nodes that do not run to those that do. */
async function startMissing(
  cluster: LocalCluster,
  file: ClusterFile,
  { deadline, ...wishes }: StartTerms,
  context: Context,
): Promise<StartOutcome> {
  refuseOthers(cluster, file, wishes, context);
  const already = cluster.running().length === file.servers.length;
  const failure = await cluster.start(file, deadline);
  if (failure === null) return { ok: true, file, already, fresh: false, portTaken: null };
  await cluster.stopChildren();
  return { ok: false, failure };
}

/** What runs is not changed by a start. */
export function refuseOthers(
  cluster: LocalCluster,
  running: ClusterFile,
  { nodes, transport, secure, etcdPort }: Omit<StartTerms, "deadline">,
  context: Context,
): void {
  const { directory } = cluster.layout;
  const count = running.servers.length;
  if (nodes !== undefined && nodes !== count) {
    throw new ProaError("USAGE", `Cannot start ${String(nodes)} nodes: ${String(count)} are running in ${directory}`, {
      hint: `omit --nodes, or delete the demo first: ${demoCommand(cluster, "down --wipe", context)}`,
    });
  }
  if (secure && running.secure !== true) {
    throw new ProaError("USAGE", `Cannot enable TLS: the nodes running in ${directory} use plain HTTP`, {
      hint: `omit --secure, or stop the demo first: ${demoCommand(cluster, "down", context)}`,
    });
  }
  if (etcdPort !== undefined && etcdPort !== running.etcdPort) {
    const now = running.etcdPort === undefined ? "do not serve it" : `serve it on port ${String(running.etcdPort)}`;
    const reason = `the nodes running in ${directory} ${now}`;
    throw new ProaError("USAGE", `Cannot serve the etcd API on port ${String(etcdPort)}: ${reason}`, {
      hint: `omit --etcd-port, or stop the demo first: ${demoCommand(cluster, "down", context)}`,
    });
  }
  if (transport !== undefined && transport !== running.transport) {
    throw new ProaError(
      "USAGE",
      `Cannot use ${transport}: the nodes running in ${directory} use ${running.transport}`,
      {
        hint: `omit --transport, or stop the demo first: ${demoCommand(cluster, "down", context)}`,
      },
    );
  }
}
