/** `proa node repair`: replaces the data of a diverged or rolled-back node by the data of the healthy majority. */
import { appendFileSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { clientOf } from "../../client/client.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { surveyAll } from "../../client/survey.ts";
import { type Context, timeoutMsDefault } from "../../context.ts";
import { clusterSource } from "../snapshot/download.ts";
import { restartCommand, verifiedProcess } from "./subcommands.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import type { NodeReport } from "../../../src/client/node_status.ts";
import { assessHealth, spareVoters } from "../../../src/api/cluster_health.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { findNode, stopNode } from "../../../src/host/node_process.ts";
import {
  unusedPath,
  type Identity,
  lockDirectory,
  openRandomAccessFile,
  readIdentity,
  readQuarantine,
  ReplicaRepair,
  SavedSnapshot,
} from "../../../src/storage/mod.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";

interface RepairJob {
  readonly context: Context;
  readonly directory: string;
  readonly identity: Identity;
}

/** The state of the other replicas of a space. */
interface RepairSource {
  readonly leader: NodeReport;
  /** The highest term among those replicas. */
  readonly term: number;
}

const stopTimeoutMs = 15_000;

export async function repairNode({ data }: { readonly data: string }, context: Context): Promise<void> {
  const directory = resolve(data);
  const identity = readIdentity(directory);
  if (identity === null) throw new ProaError("NOT_FOUND", `Cannot repair ${directory}: it is not a data directory`);
  const job = { context, directory, identity };
  const { nodeId: id } = identity;
  await checkCluster(job);
  const running = findNode(context.runtime, directory);
  if (running !== null) await stopNode(verifiedProcess(directory, running), performance.now() + stopTimeoutMs);
  const lock = lockDirectory({ runtime: context.runtime, directory });
  try {
    const result = await replaceData(job);
    const lines = [
      `repaired node ${id} (spaces: ${result.repaired.join(", ")}); its old data is in ${result.old_data}`,
      ...result.kept.map((space) => `kept space ${space} as it was: it has no quorum without this node`),
      `start the node as usual, for example: ${restartCommand(data)}`,
    ];
    context.output.confirmation({ id, ...result }, lines.join("\n"));
  } finally {
    lock.release();
  }
}

/** Runs before the node is stopped. */
async function checkCluster(job: RepairJob): Promise<void> {
  const others = await peerReports(job, defaultSpace);
  const { authority, alarms } = assessHealth(others);
  if (authority === null) throw repairError("no other node of its cluster responds", "specify one with --endpoints");
  if (alarms.some(({ kind }) => kind === "CLONE"))
    throw repairError("a cloned node is running", "stop the clone, and wait until the alarm clears");
  if (!hasQuorumWithoutNode(job, authority)) throw noQuorumError(defaultSpace);
  const unresponsive = unresponsiveVoters(job, authority, others);
  if (unresponsive.length > 0)
    throw repairError(`node ${unresponsive.join(" and node ")} must respond`, "start or remove it");
  // Like the downloads, this request needs the role root. A caller without the role must not leave the node stopped.
  await clientFor(job, defaultSpace).read({ method: "GET", path: "/v1/users", operationName: "repair the node" });
}

async function replaceData(job: RepairJob) {
  const { context, directory, identity } = job;
  const repair = new ReplicaRepair({ runtime: context.runtime, directory }, identity.nodeId);
  const copy = unusedPath(join(directory, "before-repair"));
  const repaired: string[] = [];
  const kept: string[] = [];
  repair.backUp(copy);
  for (const space of [defaultSpace, ...(await clusterSource("linearizable", context).otherSpaces())]) {
    const source = await sourceOf(job, space);
    if (source === "indispensable") kept.push(space);
    if (typeof source === "string") continue;
    await download(job, { space, source, repair });
    repaired.push(space);
    // A leader that has seen the node lose entries ignores it for the rest of its term.
    if (source.leader.peers.some(({ id, state }) => id === identity.nodeId && state === "reverted"))
      await clientFor(job, space).write({
        method: "POST",
        path: "/v1/leader/transfer",
        operationName: "start a new term",
      });
  }
  if (!repaired.includes(defaultSpace)) throw repairError("it is not a member of the cluster", "add it with a new id");
  repair.commit();
  return { repaired, kept, old_data: copy };
}

/** Waits for a leader. Every other voter must respond, because any of them may hold a vote that this node forgot. */
async function sourceOf(job: RepairJob, space: string): Promise<RepairSource | "notMember" | "indispensable"> {
  const { nodeId } = job.identity;
  for (const deadline = deadlineOf(job); performance.now() < deadline; await sleep(100)) {
    const others = await peerReports(job, space);
    const { leader, authority: known } = assessHealth(others);
    if (known === null) continue;
    const { voters, outgoing, learners } = known.members;
    if (![...voters, ...outgoing, ...learners].includes(nodeId)) return "notMember";
    if (!hasQuorumWithoutNode(job, known)) {
      if (known.group === readQuarantine(job.directory, nodeId)?.group) throw noQuorumError(space);
      return "indispensable";
    }
    if (leader !== null && unresponsiveVoters(job, leader, others).length === 0)
      return { leader, term: Math.max(...others.map(({ term }) => term)) };
  }
  throw repairError(`space ${space} has no leader, or one of its voters does not respond`, "run proa doctor");
}

async function download(
  job: RepairJob,
  { space, source, repair }: { readonly space: string; readonly source: RepairSource; readonly repair: ReplicaRepair },
): Promise<void> {
  const path = join(job.directory, "repair.tmp");
  const append = (bytes: Uint8Array): void => appendFileSync(path, bytes, { mode: 0o600 });
  for (let attempt = 0; attempt < 3; attempt++) {
    rmSync(path, { force: true });
    await clusterSource("linearizable", job.context).read(space, append);
    const snapshot = new SavedSnapshot(openRandomAccessFile(path));
    try {
      // The leader may still count this node's acknowledgements for any entry in its log.
      const { clusterId, index } = snapshot.facts;
      if (clusterId === job.identity.clusterId && index >= source.leader.last_index)
        return repair.add(snapshot, source.term);
    } finally {
      snapshot.close();
      rmSync(path);
    }
  }
  throw repairError(`space ${space} does not commit its log`, "run proa doctor");
}

async function peerReports(job: RepairJob, space: string): Promise<readonly NodeReport[]> {
  const { reports } = await surveyAll(clientFor(job, space), endpointsOf(job.context));
  const { clusterId, nodeId } = job.identity;
  return reports.filter(({ cluster_id, node_id }) => cluster_id === clusterId && node_id !== nodeId);
}

function otherVoters({ identity }: RepairJob, { members }: NodeReport): readonly number[] {
  return [...members.voters, ...members.outgoing].filter((id) => id !== identity.nodeId);
}

function hasQuorumWithoutNode(job: RepairJob, report: NodeReport): boolean {
  return spareVoters(report.members, otherVoters(job, report)) >= 0;
}

function unresponsiveVoters(job: RepairJob, report: NodeReport, others: readonly NodeReport[]): readonly number[] {
  return otherVoters(job, report).filter((id) => !others.some(({ node_id }) => node_id === id));
}

function clientFor(job: RepairJob, space: string): HttpClient {
  return clientOf({ ...job.context, globals: { ...job.context.globals, space } }, { deadline: deadlineOf(job) });
}

function deadlineOf({ context }: RepairJob): number {
  return performance.now() + (context.globals.timeoutMs ?? timeoutMsDefault);
}

function noQuorumError(space: string): ProaError {
  return repairError(`space ${space} has no quorum without it`, "run proa node recover on the healthy node");
}

function repairError(reason: string, hint: string): ProaError {
  return new ProaError("NO_QUORUM", `Cannot repair the node: ${reason}`, { hint });
}
