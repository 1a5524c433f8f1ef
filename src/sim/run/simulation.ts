/**
 * Runs a seed: builds its cluster, runs clients and faults, then checks that the cluster heals and that the history is
 * linearizable.
 */
import type { NodeEvent } from "../../events/mod.ts";
import type { Millis } from "../../raft/mod.ts";
import { startClients, type RequestCounters } from "../workload/clients.ts";
import { Cluster } from "../world/cluster.ts";
import { startFaults, coreFaults } from "../faults/start_faults.ts";
import { startHistoryReaders } from "../workload/history_readers.ts";
import { checkLinearizability } from "../checks/linearizability.ts";
import { checkLiveness } from "../checks/liveness.ts";
import { describePlan, isEpisode, levelOf, type Plan, type PlanOverrides } from "./plan.ts";
import { keyModel, operationsByKey } from "../checks/registers.ts";
import { between, pick, streamOf } from "./random_draws.ts";
import { episodePlanOf, playEpisode } from "../episodes/episodes.ts";
import { type MarkName, simulation } from "../../lib/simulation.ts";
import { writeSet } from "../../wire/mod.ts";
import { drawPlan } from "./swarm.ts";
import { check, type Failure, failureOf } from "./violation.ts";

/** The number of clients for each space other than `default`. */
const clientsPerSpace = 2;
/** The limit of the linearizability search for one key, in model steps. */
const searchStepsMax = 200_000;

export interface RunResult {
  readonly plan: Plan;
  readonly failure: Failure | null;
  readonly virtualMs: Millis;
  readonly events: number;
  /** Equal for two runs with identical events. */
  readonly traceHash: number;
  readonly requests: RequestCounters;
  /** Terms that had a leader. */
  readonly elections: number;
  /** The number of machine crashes and stops. */
  readonly crashes: number;
  readonly entries: number;
  /** Committed configurations, not counting the initial one. */
  readonly changes: number;
  /** Keys for which the linearizability search reached its limit. */
  readonly undecided: number;
  /** For the fast mode: the marks that the run has reached. */
  readonly marks?: readonly MarkName[];
  /** For whole nodes: the calls and marks that the run has not reached. */
  readonly unreached?: readonly string[];
}

/** Runs `seed`. `write` receives a trace line for each step, and `onEvent` the events that nodes emit. */
export function runSeed(
  seed: number,
  overrides: PlanOverrides = {},
  write: ((line: string) => void) | null = null,
  onEvent: (event: NodeEvent) => void = () => undefined,
): RunResult {
  const plan = drawPlan(seed, overrides);
  write?.(`seed ${seed}: ${describePlan(plan)}`);
  const cluster = new Cluster(plan, write, onEvent);
  cluster.start();
  const run = { requests: { applied: 0, answered: 0, refused: 0, unknown: 0 }, undecided: 0 };
  let failure: Failure | null = null;
  // The reference does not split the responses to history readers into pages.
  if (plan.historyReaders === 0) simulation.pageSizeMax = pick(streamOf(seed, "pages"), [1, 3, Infinity]);
  simulation.keptEditsMax = pick(streamOf(seed, "edits"), [1, 3, Infinity, Infinity]);
  const marks = new Set<MarkName>();
  simulation.onMark = (name) => marks.add(name);
  try {
    runCluster(cluster, run);
    for (const name of plan.faults.keys().filter(isEpisode)) {
      const further = new Cluster(episodePlanOf(plan, name), write, () => undefined);
      playEpisode(further, name);
      run.undecided += checkHistories(further);
      cluster.trace.note(further.trace.hash, () => `the cluster of ${name} stops`);
    }
  } catch (error) {
    // Any exception in a run is a finding.
    failure = failureOf(error);
    write?.(`failed: ${failure.message}`);
  }
  simulation.pageSizeMax = simulation.keptEditsMax = Infinity;
  simulation.onMark = null;
  return { ...resultOf(cluster, failure, run), marks: [...marks] };
}

export function resultOf(
  cluster: Cluster,
  failure: Failure | null,
  run: Pick<RunResult, "requests" | "undecided">,
): RunResult {
  const { plan, timeline, trace, safety, crashes } = cluster;
  return {
    plan,
    failure,
    virtualMs: timeline.now,
    events: timeline.count,
    traceHash: trace.hash >>> 0,
    ...run,
    elections: safety.elections,
    crashes,
    entries: safety.commitIndex,
    changes: safety.configurations.changes,
  };
}

function runCluster(cluster: Cluster, run: { requests: RequestCounters; undecided: number }): void {
  const { plan } = cluster;
  let isOver = false;
  run.requests = startClients(cluster, cluster.groups.of(0), () => isOver);
  cluster.groups.onBootstrapped = (watched) => {
    const isRemoved = (): boolean => cluster.leader?.node?.spaces.wasRemoved(watched.group) === true;
    startClients(cluster, watched, () => isOver || isRemoved(), clientsPerSpace);
  };
  startHistoryReaders(cluster, () => isOver);
  startUpgrade(cluster, () => isOver);
  const faults = new Map(plan.faults.entries().filter(([name]) => !isEpisode(name)));
  const endFaults = startFaults(cluster, { ...plan, faults }, coreFaults);
  cluster.runUntil(() => false, plan.faultsMs);
  isOver = true;
  endFaults();
  checkLiveness(cluster);
  run.undecided = checkHistories(cluster);
}

/** Most runs rise from level 0: as early as possible, or at any time. A short history makes garbage. */
function startUpgrade(cluster: Cluster, isOver: () => boolean): void {
  const { plan, timeline } = cluster;
  const random = streamOf(plan.seed, "upgrade");
  const settings = { history_revisions: pick(random, [1, 5, 20, 10_000]) };
  const upgrade = (): void => {
    if (isOver() || cluster.groups.of(0).level >= levelOf(plan)) return;
    cluster.leader?.propose((writer) => {
      writeSet(writer, settings);
      return 1;
    });
    cluster.raiseLevel(levelOf(plan));
    timeline.after(plan.limits.electionTimeoutMs / 3, upgrade);
  };
  timeline.after(pick(random, [0, 1, 1.3]) * between(random, 0, plan.faultsMs), upgrade);
}

/** A black-box check of I9: each key's history in each group is linearizable. Returns the number of undecided keys. */
function checkHistories({ groups, plan }: Cluster): number {
  let undecided = 0;
  for (const { history, reference } of groups.all) {
    for (const [key, operations] of operationsByKey(history, plan.keys, reference)) {
      const verdict = checkLinearizability(keyModel, operations, searchStepsMax);
      check(verdict !== "violation", "I9", () => `what clients saw of key ${key} is not linearizable`);
      if (verdict === "undecided") undecided++;
    }
  }
  return undecided;
}
