/** Replaces the data of a diverged or rolled-back node by the data of the healthy majority. */
import { join } from "node:path";
import {
  type DirectoryLocation,
  type Identity,
  rejectIncompleteRecovery,
  readIdentityOrExplain,
  lockDirectory,
  ReplicaRepair,
  unusedPath,
  wrapFileErrors,
  readQuarantine,
  SavedSnapshot,
  createUnnamedFile,
  whileHolding,
} from "../storage/mod.ts";
import { type ClusterAccess, clusterSource } from "./cluster_source.ts";
import type { NodeReport } from "../api/node_status.ts";
import { type Hint, proa, ProaError } from "../lib/errors.ts";
import { defaultSpace, featureLevels } from "../wire/mod.ts";
import { assessHealth, memberIds, spareVoters } from "../api/cluster_view.ts";
import { checkStartupFiles, resetStartupFiles } from "./startup_files.ts";
import { sleep } from "../lib/sleep.ts";

export interface RepairRequest extends DirectoryLocation, ClusterAccess {
  /** The statuses in `space` of all nodes that respond. */
  readonly survey: (space: string) => Promise<readonly NodeReport[]>;
  /** Stops the node if it runs. Called once the cluster is known to allow a repair. */
  readonly stopNode: () => Promise<void>;
}

export interface Repaired {
  readonly id: number;
  readonly repaired: readonly string[];
  /** The spaces that have no quorum without this node, and were left as they were. */
  readonly kept: readonly string[];
  readonly old_data: string;
}

interface RepairJob extends RepairRequest {
  readonly identity: Identity;
}

/** The state of the other replicas of a space. */
interface RepairSource {
  readonly leader: NodeReport;
  /** The highest term among those replicas. */
  readonly term: number;
}

/**
 * Completes, leaves the node's state as it was, or leaves a directory on which no node starts until the repair is
 * repeated. Throws a `ProaError`.
 */
export async function repairDirectory(request: RepairRequest): Promise<Repaired> {
  const { directory } = request;
  rejectIncompleteRecovery(directory, "repair");
  const identity = readIdentityOrExplain(request, "repeat the repair");
  if (identity === null) throw new ProaError("NOT_FOUND", `Cannot repair ${directory}: it is not a data directory`);
  const job = { ...request, identity };
  checkStartupFiles(directory, "repair");
  const { servers, level } = await checkCluster(job);
  await request.stopNode();
  return whileHolding(lockDirectory(request), async () => {
    const repaired = await replaceData(job, level?.agreed ?? 0);
    resetStartupFiles(
      directory,
      servers.find(({ id }) => id === identity.nodeId),
    );
    return repaired;
  });
}

/** Runs before the node is stopped. Returns the status of the best informed node. */
async function checkCluster(job: RepairJob): Promise<NodeReport> {
  const others = await peerReports(job, defaultSpace);
  const { authority, view } = assessHealth({ reports: others, silent: [] });
  if (authority === null) throw repairError("no other node of its cluster responds", "specify one with --endpoints");
  if (authority.cluster !== job.identity.cluster) {
    const reason = `identity.json names the cluster "${job.identity.cluster}" instead of "${authority.cluster}"`;
    throw new ProaError("DATA_CORRUPT", `Cannot repair ${job.directory}: ${reason}`, {
      hint: "correct the file, and repeat the repair",
    });
  }
  if (view.alarms.some(({ kind }) => kind === "CLONE"))
    throw repairError("a cloned node is running", "stop the clone, and wait until the alarm clears");
  if (!hasQuorumWithoutNode(job, authority)) throw noQuorumError(defaultSpace);
  const unresponsive = unresponsiveVoters(job, authority, others);
  if (unresponsive.length > 0)
    throw repairError(`node ${unresponsive.join(" and node ")} must respond`, "start or remove it");
  // Like the downloads, this request needs the role root. A caller without the role must not leave the node stopped.
  await job.clientFor(defaultSpace).call("GET /v1/users", {}, "repair the node");
  return authority;
}

async function replaceData(job: RepairJob, level: number): Promise<Repaired> {
  const { directory, identity } = job;
  const repair = new ReplicaRepair(job, identity);
  const copy = unusedPath(join(directory, "before-repair"));
  const repaired: string[] = [];
  const kept: string[] = [];
  repair.backUp(copy);
  for (const space of [defaultSpace, ...(await clusterSource("linearizable", job).otherSpaces())]) {
    const source = await sourceOf(job, space);
    if (source === "indispensable") kept.push(space);
    if (typeof source === "string") continue;
    await download(job, { space, source, repair });
    repaired.push(space);
    // A leader that has seen the node lose entries ignores it for the rest of its term.
    if (source.leader.peers.some(({ id, state }) => id === identity.nodeId && state === "reverted"))
      await job.clientFor(space).call("POST /v1/leader/transfer", { body: {} }, "start a new term");
  }
  if (!repaired.includes(defaultSpace)) throw repairError("it is not a member of the cluster", "add it with a new id");
  wrapFileErrors(`repair ${directory}`, () => repair.commit({ allowsSegments: level >= featureLevels.segments }));
  return { id: identity.nodeId, repaired, kept, old_data: copy };
}

/** Waits for a leader. Every other voter must respond, because any of them may hold a vote that this node forgot. */
async function sourceOf(job: RepairJob, space: string): Promise<RepairSource | "notMember" | "indispensable"> {
  const { nodeId } = job.identity;
  for (const deadline = performance.now() + job.timeoutMs; performance.now() < deadline; await sleep(100)) {
    const others = await peerReports(job, space);
    const { leader, authority: known } = assessHealth({ reports: others, silent: [] });
    if (known === null) continue;
    if (!memberIds(known.members).includes(nodeId)) return "notMember";
    if (!hasQuorumWithoutNode(job, known)) {
      if (known.group === readQuarantine(job.directory, nodeId)?.group) throw noQuorumError(space);
      return "indispensable";
    }
    if (leader !== null && unresponsiveVoters(job, leader, others).length === 0)
      return { leader, term: Math.max(...others.map(({ term }) => term)) };
  }
  throw repairError(`space ${space} has no leader, or one of its voters does not respond`, ["run ", proa`doctor`]);
}

async function download(
  job: RepairJob,
  { space, source, repair }: { readonly space: string; readonly source: RepairSource; readonly repair: ReplicaRepair },
): Promise<void> {
  const action = `download to ${job.directory}`;
  for (let attempt = 0; attempt < 3; attempt++) {
    const file = wrapFileErrors(action, () => createUnnamedFile(job.directory));
    try {
      await clusterSource("linearizable", job).read(space, (bytes) => {
        wrapFileErrors(action, () => file.append(bytes));
        return Promise.resolve();
      });
      const snapshot = new SavedSnapshot(file);
      // The leader may still count this node's acknowledgements for any entry in its log.
      const { clusterId, index } = snapshot.facts;
      if (clusterId === job.identity.clusterId && index >= source.leader.last_index)
        return repair.add(snapshot, source.term);
    } finally {
      file.close();
    }
  }
  throw repairError(`space ${space} does not commit its log`, ["run ", proa`doctor`]);
}

async function peerReports(job: RepairJob, space: string): Promise<readonly NodeReport[]> {
  const reports = await job.survey(space);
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

function noQuorumError(space: string): ProaError {
  return repairError(`space ${space} has no quorum without it`, "run proa node recover on the healthy node");
}

function repairError(reason: string, hint: Hint): ProaError {
  return new ProaError("NO_QUORUM", `Cannot repair the node: ${reason}`, { hint });
}
