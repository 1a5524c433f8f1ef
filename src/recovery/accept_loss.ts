/**
 * Ends the wait of a node that no leader can refill, at the operator's request. The node keeps its logs, and gives up only the
 * writes that no reachable member has. loss_plan.ts decides, and src/raft/log_comparison.ts completes that at the election.
 */
import { existsSync } from "node:fs";
import { isReplica, type NodeReport } from "../api/node_status.ts";
import { written } from "../lib/bytes/byte_writer.ts";
import { proa, ProaError } from "../lib/errors.ts";
import { epochOf, type GroupId, type Index, type NodeId } from "../raft/mod.ts";
import { storeOrReplicaRules } from "../server/checks/store_rules.ts";
import {
  closingAfter,
  dataPath,
  directoryInUse,
  type DirectoryLocation,
  type Identity,
  lastIndexOf,
  lastTermOf,
  lockDirectory,
  readQuarantine,
  ReplicaRepair,
  unusedPath,
  whileHolding,
  wrapFileErrors,
} from "../storage/mod.ts";
import { defaultSpace, featureLevels, writeLevel, writePayloadHeader } from "../wire/mod.ts";
import { requireClock } from "./fencing.ts";
import { identityForRepair } from "./local_repair.ts";
import { type LossPlan, planLoss } from "./loss_plan.ts";
import type { OtherReplica } from "./repair_plan.ts";
import { examineWaits, fileError, type Wait, type Waits } from "./waiting_logs.ts";

/** The entries after `last_index` may be lost. Field names are a contract. */
export interface PossibleLoss {
  /** `#` and the id of the space, if no node that responds knows its name. */
  readonly space: string;
  /** The end of the newest log that was found. */
  readonly last_index: Index;
  /** The node that has this log. */
  readonly kept_from: NodeId;
  /** The node is known to have stored the entries up to here. It may have stored more. */
  readonly lost_index: Index;
}

/** What the command does, or has done. Field names are a contract. */
export interface LossReport {
  readonly id: NodeId;
  readonly accepted: readonly PossibleLoss[];
  /** The spaces that lose nothing, because their other voters can refill the node. */
  readonly refilled: readonly string[];
  /** The accepted spaces whose log is from before the other voters joined. Every member must respond before it can lead. */
  readonly waiting: readonly string[];
  /** The members that did not respond. */
  readonly silent: readonly NodeId[];
  /** The nodes that wait in an accepted space too, and whose loss is not accepted yet. */
  readonly also_waiting: readonly NodeId[];
  /** The feature level to which the command raises a cluster of one; null if the level stays. */
  readonly raised_level: number | null;
}

export interface AcceptedLoss extends LossReport {
  /** Null if nothing has changed. */
  readonly old_data: string | null;
}

export interface LossRequest extends DirectoryLocation {
  /** The statuses in `space` of the members that respond. Throws if another member runs, but does not give its status. */
  readonly survey: (space: string) => Promise<readonly NodeReport[]>;
  /** The names of the spaces, as far as another member knows them. */
  readonly spaceNames: () => Promise<readonly string[]>;
  /** The feature level that the node has recorded outside its log; 0 if there is none. */
  readonly recordedLevel: number;
  /** Records where the other members serve requests, for the node's next start. Null if the node keeps no such record. */
  readonly recordPeers: ((addresses: readonly string[]) => void) | null;
  /** Asks the operator, and stops the node if it runs. Throws to cancel. */
  readonly stopNode: (report: LossReport) => Promise<void>;
}

/** The responses of the members, by group. They include that of the node itself if it runs. */
type Surveys = ReadonlyMap<GroupId, { readonly space: string; readonly reports: readonly NodeReport[] }>;

interface Decision {
  readonly plans: readonly (LossPlan & Wait)[];
  readonly report: LossReport;
}

/** A survey waits a second for each silent member, and a cluster may have a thousand spaces. */
const concurrentSurveysMax = 32;

/** Needs no other node to respond. Like a repair, it completes, changes nothing, or must be repeated. Throws a `ProaError`. */
export async function acceptLoss(request: LossRequest): Promise<AcceptedLoss> {
  const { directory } = request;
  const identity = identityForRepair(request);
  const location = { ...request, id: identity.nodeId };
  rejectQuarantine(location);
  const expected = examineWaits(location, { isRunning: directoryInUse(request) });
  // Without the other members in its log, the node could not even reach them.
  if (expected.waits.some(({ own, isOutgrown }) => own.group === 0 && isOutgrown)) throw outgrownError(location);
  const surveys: Surveys = expected.waits.length === 0 ? new Map() : await surveySpaces(request, expected);
  const { plans, report } = decide(location, expected, surveys);
  const isBlocked = expected.hasNewerFiles || existsSync(dataPath(directory, "repair.incomplete"));
  if (!isBlocked && plans.every(({ kind }) => kind !== "accepted")) return { ...report, old_data: null };
  await request.stopNode(report);
  return whileHolding(lockDirectory(request), () => {
    const found = examineWaits(location, { isRunning: false });
    const decision = decide(location, found, surveys);
    const servers = (surveys.get(0)?.reports ?? []).flatMap((other) => other.servers);
    request.recordPeers?.(servers.flatMap(({ id, service }) => (id === location.id ? [] : service)));
    return { ...decision.report, old_data: rewrite(request, identity, found, decision) };
  });
}

function rejectQuarantine({ directory, id }: Subject): void {
  const alarm = readQuarantine(directory, id)?.alarm;
  if (alarm === undefined) return;
  throw new ProaError("DATA_CORRUPT", `Cannot use the data of node ${id} again: ${alarm.message}`, {
    hint: ["run ", proa`node repair --data ${directory}`, ". Without a quorum, see ", proa`help node recover`],
  });
}

type Subject = LossRequest & { readonly id: NodeId };

function outgrownError({ directory, id }: Subject): ProaError {
  const reason = "its log has lost the other voters, so it would lead a second cluster";
  return new ProaError("DATA_CORRUPT", `Cannot use the data of node ${id} again: ${reason}`, {
    hint: [
      "run ",
      proa`node repair --data ${directory} -e OTHER_NODE`,
      ". Without a quorum, continue from the voter with the longest log: ",
      proa`help node recover`,
    ],
  });
}

/** A status names its group, because a name may have passed to another space, and the log may have lost a name. */
async function surveySpaces(request: LossRequest, { waits }: Waits): Promise<Surveys> {
  const members = await request.survey(defaultSpace);
  const surveys = new Map([[0, { space: defaultSpace, reports: members }]]);
  if (members.length === 0) return surveys;
  const names = new Set(waits.flatMap(({ name }) => name ?? []));
  if (waits.some(({ name }) => name === null)) {
    for (const name of await request.spaceNames()) names.add(name);
    for (const name of members.flatMap(({ health }) => health?.unavailable_spaces ?? [])) names.add(name);
  }
  names.delete(defaultSpace);
  const queue = names.values();
  const work = async (): Promise<void> => {
    for (const space of queue) {
      const byGroup = Map.groupBy(await request.survey(space), ({ group }) => group ?? 0);
      for (const [group, reports] of byGroup) surveys.set(group, { space, reports });
    }
  };
  await Promise.all(Array.from({ length: concurrentSurveysMax }, work));
  return surveys;
}

function decide(subject: Subject, found: Waits, surveys: Surveys): Decision {
  const { id } = subject;
  const othersIn = (group: GroupId): readonly NodeReport[] =>
    surveys.get(group)?.reports.filter(({ node_id }) => node_id !== id) ?? [];
  const reportsOf = ({ own }: Wait): readonly NodeReport[] => othersIn(own.group);
  const nameOf = ({ own: { group }, name }: Wait): string => surveys.get(group)?.space ?? name ?? `#${group}`;
  const wallTimeMs = Date.now();
  const plans = found.waits.map((wait) => {
    const others = reportsOf(wait).flatMap(replicaOf);
    const seen = surveys.get(wait.own.group)?.reports.flatMap(seenLogsOf) ?? [];
    return { ...wait, ...planLoss({ id, own: wait.own, floor: wait.floor, others, seen, wallTimeMs }) };
  });
  const accepted = plans.filter(({ kind }) => kind !== "refilled");
  const responding = othersIn(0);
  const members = new Set([...found.members, ...responding.flatMap(({ servers }) => servers.map(({ id }) => id))]);
  const others = [...members].filter((member) => member !== id);
  for (const plan of accepted)
    if (plan.own.group === 0 && subject.recordPeers === null) rejectUnknownLearner(plan.holder, found, responding);
  const needsLevel = plans.some(({ kind }) => kind === "accepted") && !allowsEpochs(subject, found, responding);
  if (plans.some(({ kind }) => kind === "accepted")) requireClock(wallTimeMs);
  if (needsLevel && others.length > 0) throw levelError(subject, accepted.map(nameOf));
  const unaccepted = accepted.flatMap(reportsOf).filter(({ refill }) => refill !== undefined && !refill.is_accepted);
  const report = {
    id,
    accepted: accepted.map((plan) => ({
      space: nameOf(plan),
      last_index: plan.lastIndex,
      kept_from: plan.holder,
      lost_index: lastIndexOf(plan.own),
    })),
    refilled: plans.filter(({ kind }) => kind === "refilled").map(nameOf),
    waiting: accepted.filter(({ isOutgrown, holder }) => isOutgrown && holder === id).map(nameOf),
    silent:
      accepted.length === 0 ? [] : others.filter((member) => !responding.some(({ node_id }) => node_id === member)),
    also_waiting: [...new Set(unaccepted.map(({ node_id }) => node_id))],
    raised_level: needsLevel ? featureLevels.epochs : null,
  };
  return { plans, report };
}

/** A log that lists no term counts as empty. The running node learns its real end. */
function replicaOf(report: NodeReport): OtherReplica | [] {
  if (report.role === "none") return [];
  return {
    id: report.node_id,
    term: report.term,
    last: { index: report.last_index, term: report.terms?.at(-1)?.term ?? 0 },
    commitIndex: report.commit_index,
    appliedIndex: report.applied_index,
    members: report.members,
    isWaiting: report.refill !== undefined,
  };
}

function seenLogsOf({ refill }: NodeReport): readonly Pick<OtherReplica, "id" | "last">[] {
  return (refill?.waiting_logs ?? []).map(({ node, index, term }) => ({ id: node, last: { index, term } }));
}

/** A voter with the newest log asks for this node's vote. A learner waits for an invitation, which needs its address. */
function rejectUnknownLearner(holder: NodeId, { members }: Waits, responding: readonly NodeReport[]): void {
  const report = responding.find(({ node_id: id }) => id === holder);
  if (members.includes(holder) || report?.members.learners.includes(holder) !== true) return;
  const reason = `node ${holder} has the writes of space ${defaultSpace}, and this node's log is from before it joined`;
  throw new ProaError("PRECONDITION_FAILED", `Cannot accept the loss: ${reason}`, {
    hint: ["continue from that node: ", proa`help node recover`],
  });
}

/** A release before the level would not skip the revisions, and its state would differ. A replica of `proa/raft` has none. */
function allowsEpochs({ recordedLevel }: LossRequest, found: Waits, responding: readonly NodeReport[]): boolean {
  if (found.isReplica || responding.some(isReplica)) return true;
  if (found.waits.some(({ own }) => epochOf(lastTermOf(own)) > 0)) return true;
  const levels = [recordedLevel, found.level, ...responding.map(({ level }) => level?.agreed ?? 0)];
  return Math.max(...levels) >= featureLevels.epochs;
}

function levelError({ directory }: LossRequest, spaces: readonly string[]): ProaError {
  const reason = `revisions would repeat, because the cluster is not known to be at feature level ${featureLevels.epochs}`;
  return new ProaError("UPGRADE_NEEDED", `Cannot accept the loss: ${reason}`, {
    hint: spaces.includes(defaultSpace)
      ? [
          "start any missing member, and repeat the command. Otherwise, stop all nodes, and continue from the one node " +
            "with the longest log: ",
          proa`help node recover`,
        ]
      : [
          "start all members, run ",
          proa`cluster upgrade`,
          ", and repeat the command. If a member is gone, remove it first. To give up a whole space instead, save it with ",
          proa`backup save rescued.snapshot --data ${directory}`,
          ", and run ",
          proa`space rm ${spaces[0] ?? "NAME"} --force`,
        ],
  });
}

/** Returns the path of the old data. */
function rewrite(request: LossRequest, identity: Identity, found: Waits, { plans, report }: Decision): string {
  const { directory } = request;
  const copy = unusedPath(dataPath(directory, "before-repair"));
  const terms = new Map(plans.map(({ own, term }) => [own.group, term]));
  closingAfter(new ReplicaRepair(request, identity, storeOrReplicaRules), (repair) => {
    for (const group of found.groups) {
      const kept = repair.keep(group);
      if (kept instanceof Error) throw fileError(directory, kept);
      repair.raiseTerm(group, Math.max(lastTermOf(kept.noted), terms.get(group) ?? 0));
    }
    for (const { own, term, floor } of plans) {
      if (found.groups.includes(own.group)) repair.setFloor(own.group, floor);
      else repair.setFloorOfMissing(own.group, { term, floor });
    }
    // A build below the level stops at this entry, before it replays the epoch. An empty log founds its cluster at the level.
    if (report.raised_level !== null && !found.isEmpty) repair.appendToDefault(levelPayload(report.raised_level));
    repair.backUp(copy);
    wrapFileErrors(`repair ${directory}`, () => repair.commit({ wallTime: Date.now() }));
  });
  return copy;
}

function levelPayload(level: number): Uint8Array {
  return Buffer.concat([written(writePayloadHeader, 0), written(writeLevel, level)]);
}
