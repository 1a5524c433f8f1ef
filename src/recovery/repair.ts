/** Replaces the data of a corrupt, diverged or rolled-back node by the data of the other voters (rule P17). */
import { join } from "node:path";
import {
  type DirectoryLocation,
  type Identity,
  type KeptLog,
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
import { storeRules } from "../server/checks/store_rules.ts";
import { resetStartupFiles } from "./startup_files.ts";
import { repairWithoutCluster, resetLock, identityForRepair } from "./local_repair.ts";
import { sleep } from "../lib/sleep.ts";

export interface RepairRequest extends DirectoryLocation, ClusterAccess {
  /** The statuses in `space` of all nodes that respond. */
  readonly survey: (space: string) => Promise<readonly NodeReport[]>;
  /** Stops the node if it runs. Called once a repair is known to be possible. */
  readonly stopNode: () => Promise<void>;
}

export interface Repaired {
  readonly id: number;
  readonly repaired: readonly string[];
  /** The spaces that have no quorum without this node, and were left as they were. */
  readonly kept: readonly string[];
  /** The kept spaces whose log lacks committed entries. */
  readonly truncated: readonly string[];
  readonly old_data: string;
}

/** The result if the cluster allows no repair, and the node's data needs none. */
export interface RestoredFiles {
  readonly id: number;
  readonly files: readonly string[];
  /** Why the data was not replaced. */
  readonly reason: string;
}

interface RepairJob extends RepairRequest {
  readonly identity: Identity;
}

/** The other replicas of a space. */
interface Replicas {
  readonly space: string;
  readonly others: readonly NodeReport[];
  /** The report of the best informed replica. */
  readonly known: NodeReport;
  /** Null if the space has no quorum without this node, or if this node is no member. */
  readonly leader: NodeReport | null;
}

/** A replica whose snapshot replaces this node's log: the leader, or the other one of two voters. */
interface Source extends Replicas {
  readonly from: NodeReport;
}

/**
 * Completes, leaves the node's state as it was, or leaves a directory on which no node starts until the repair is
 * repeated. Throws a `ProaError`.
 */
export async function repairDirectory(request: RepairRequest): Promise<Repaired | RestoredFiles> {
  const { directory } = request;
  const job = { ...request, identity: identityForRepair(request) };
  let status: NodeReport;
  try {
    status = await checkCluster(job);
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    const files = await repairWithoutCluster(job);
    if (files === null) throw error;
    return { id: job.identity.nodeId, files, reason: error.message };
  }
  await request.stopNode();
  resetLock(directory);
  return whileHolding(lockDirectory(request), async () => {
    const repair = new ReplicaRepair(job, job.identity, storeRules);
    const repaired = await replaceData(job, repair, status).finally(() => repair.close());
    const self = status.servers.find(({ id }) => id === job.identity.nodeId);
    resetStartupFiles(directory, self);
    return repaired;
  });
}

/** Runs before the node is stopped. Returns the status of the best informed node. */
async function checkCluster(job: RepairJob): Promise<NodeReport> {
  const others = await peerReports(job, defaultSpace);
  const { authority, view } = assessHealth({ reports: others, silent: [] });
  if (authority === null) throw repairError("no other node of its cluster responds", noPeerHint(job));
  if (authority.cluster !== job.identity.cluster) {
    const reason = `identity.json names the cluster "${job.identity.cluster}" instead of "${authority.cluster}"`;
    throw new ProaError("DATA_CORRUPT", `Cannot repair ${job.directory}: ${reason}`, {
      hint: "correct the file, and repeat the repair",
    });
  }
  if (view.alarms.some(({ kind }) => kind === "CLONE"))
    throw repairError("a cloned node is running", "stop the clone, and wait until the alarm clears");
  const hasQuorum = hasQuorumWithoutNode(job, authority);
  if (!hasQuorum && partnerOf(job, others) === null) throw noQuorumError();
  const unresponsive = unresponsiveVoters(job, authority, others);
  if (unresponsive.length > 0)
    throw repairError(`node ${unresponsive.join(" and node ")} must respond`, "start or remove it");
  // Like the downloads, this request needs the role root. A caller without the role must not leave the node stopped.
  // One of two voters may still report itself as the leader, so the request to that voter must need no quorum.
  await job.clientFor(defaultSpace).call(hasQuorum ? "GET /v1/users" : "GET /v1/backup", {}, "repair the node");
  return authority;
}

async function replaceData(job: RepairJob, repair: ReplicaRepair, { level, time }: NodeReport): Promise<Repaired> {
  const { directory, identity } = job;
  const first = await replicasOf(job, defaultSpace);
  if (!isMember(job, first.known)) throw repairError("it is not a member of the cluster", "add it with a new id");
  const from = first.leader ?? partnerOf(job, first.others);
  if (from === null) throw noQuorumError();
  const sources: [Source, ...Source[]] = [{ ...first, from }];
  const kept: string[] = [];
  const truncated: string[] = [];
  for (const space of await snapshotsOf(job, sources[0]).otherSpaces()) {
    const replicas = await replicasOf(job, space);
    const plan = planSpace(job, repair, replicas, { canRemove: first.leader !== null });
    if (plan === null) continue;
    if ("from" in plan) sources.push(plan);
    else kept.push(space);
    if ("last" in plan && plan.last.index < Math.max(plan.notedIndex, ...replicas.others.map(committedIndexOf)))
      truncated.push(space);
  }

  const copy = unusedPath(join(directory, "before-repair"));
  repair.backUp(copy);
  for (const source of sources) {
    await download(job, source, repair);
    // A leader that has seen the node lose entries ignores it for the rest of its term.
    if (source.leader?.peers.some(({ id, state }) => id === identity.nodeId && state === "reverted") === true)
      await job.clientFor(source.space).call("POST /v1/leader/transfer", { body: {} }, "start a new term");
  }
  const allowsSegments = (level?.agreed ?? 0) >= featureLevels.segments;
  const wallTime = Math.max(Date.now(), Date.parse(time ?? "") || 0);
  wrapFileErrors(`repair ${directory}`, () => repair.commit({ allowsSegments, wallTime }));
  return { id: identity.nodeId, repaired: sources.map(({ space }) => space), kept, truncated, old_data: copy };
}

/** Waits for a leader. Every other voter must respond, because any of them may hold a vote that this node forgot. */
async function replicasOf(job: RepairJob, space: string): Promise<Replicas> {
  for (const deadline = performance.now() + job.timeoutMs; performance.now() < deadline; await sleep(100)) {
    const others = await peerReports(job, space);
    const { leader, authority: known } = assessHealth({ reports: others, silent: [] });
    if (known === null) continue;
    if (!isMember(job, known) || !hasQuorumWithoutNode(job, known)) return { space, others, known, leader: null };
    if (leader !== null && unresponsiveVoters(job, leader, others).length === 0)
      return { space, others, known, leader };
  }
  throw repairError(`space ${space} has no leader, or one of its voters does not respond`, ["run ", proa`doctor`]);
}

/** Chooses between another replica and the node's own. Null if the node is no member of the space. */
function planSpace(
  job: RepairJob,
  repair: ReplicaRepair,
  replicas: Replicas,
  { canRemove }: { readonly canRemove: boolean },
): Source | KeptLog | null {
  const { space, others, known, leader } = replicas;
  if (leader !== null) return { ...replicas, from: leader };
  const group = known.group ?? 0;
  const isDistrusted = group === readQuarantine(job.directory, job.identity.nodeId)?.group;
  const own = isDistrusted ? new Error("it differs from the other replicas") : repair.keep(group);
  if (!isMember(job, known)) return null;
  if (!(own instanceof Error)) return own;
  const from = partnerOf(job, others);
  if (from !== null) return { ...replicas, from };
  const reason = `space ${space} has no quorum without it, and its own copy is lost (${own.message})`;
  const [other] = otherVoters(job, known);
  if (other !== undefined) throw repairError(reason, `start node ${other}, and repeat the repair`);
  throw repairError(reason, [
    "the node is the only voter of that space. Save what this directory has with ",
    proa`backup save rescued.snapshot --data ${job.directory}`,
    ", or what a learner has with ",
    proa`backup save learner.snapshot --space ${space} --consistency stale`,
    ...(canRemove
      ? [". Then give the space up with ", proa`space rm ${space}`, ", and repeat the repair"]
      : [". No space can be removed without this node, so continue from the other voter: ", proa`help node recover`]),
  ]);
}

/**
 * The other one of exactly two voters. It belongs to every quorum, so it has every committed entry, and no leader is elected
 * without it. A change of voters would have reached it as a joint configuration.
 */
function partnerOf({ identity: { nodeId } }: RepairJob, others: readonly NodeReport[]): NodeReport | null {
  const isPartner = ({ node_id: id, role, members: { voters, outgoing } }: NodeReport): boolean =>
    role !== "none" && outgoing.length === 0 && voters.length === 2 && voters.includes(nodeId) && voters.includes(id);
  return others.find(isPartner) ?? null;
}

function snapshotsOf(job: RepairJob, { leader, from }: Source): ReturnType<typeof clusterSource> {
  if (leader !== null) return clusterSource("linearizable", job);
  const endpoints = from.servers.flatMap(({ id, service }) => (id === from.node_id ? service : []));
  return clusterSource("stale", { ...job, clientFor: (space) => job.clientFor(space, endpoints) });
}

async function download(job: RepairJob, source: Source, repair: ReplicaRepair): Promise<void> {
  const { space, others, leader, from } = source;
  const action = `download to ${job.directory}`;
  // A leader may still count this node's acknowledgements for any entry in its log.
  const indexMin = leader?.last_index ?? from.applied_index;
  for (let attempt = 0; attempt < 3; attempt++) {
    const file = wrapFileErrors(action, () => createUnnamedFile(job.directory));
    try {
      await snapshotsOf(job, source).read(space, (bytes) => {
        wrapFileErrors(action, () => file.append(bytes));
        return Promise.resolve();
      });
      const snapshot = new SavedSnapshot(file);
      const { clusterId, index } = snapshot.facts;
      if (clusterId === job.identity.clusterId && index >= Math.max(1, indexMin))
        return repair.add(snapshot, Math.max(...others.map(({ term }) => term)));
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

function isMember({ identity }: RepairJob, { members }: NodeReport): boolean {
  return memberIds(members).includes(identity.nodeId);
}

function committedIndexOf({ role, commit_index: index }: NodeReport): number {
  return role === "none" ? 0 : index;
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

function noPeerHint({ directory }: RepairJob): Hint {
  const save = proa`backup save rescued.snapshot --data ${directory}`;
  return ["start the other nodes, or specify one with --endpoints. If there are none, save what can be read: ", save];
}

function noQuorumError(): ProaError {
  return repairError(`space ${defaultSpace} has no quorum without it`, "run proa node recover on the healthy node");
}

function repairError(reason: string, hint: Hint): ProaError {
  return new ProaError("NO_QUORUM", `Cannot repair the node: ${reason}`, { hint });
}
