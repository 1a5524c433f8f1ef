/** Runs a seed: builds its cluster, lets clients and faults run, then checks that it heals and that the answers were linearizable. */
import type { NodeEvent } from "../../events/mod.ts";
import type { Millis } from "../../raft/mod.ts";
import { startClients } from "../workload/clients.ts";
import type { RequestCounters } from "../workload/clients.ts";
import type { WatchedGroup } from "../checks/watched_groups.ts";
import { siteOf } from "../workload/site.ts";
import { Cluster } from "../world/cluster.ts";
import { startFaults } from "../faults/start_faults.ts";
import { startHistoryReaders } from "../workload/history_readers.ts";
import { checkLinearizability } from "../checks/linearizability.ts";
import { proveLiveness } from "../checks/liveness.ts";
import { describePlan, type Plan, type PlanOverrides } from "./plan.ts";
import { keyModel, operationsByKey } from "../checks/registers.ts";
import { drawPlan } from "./swarm.ts";
import { check, type Failure, failureOf } from "./violation.ts";

/** A run that makes more events than this never falls silent. */
const eventsMax = 1_000_000;
/** How many clients each space has besides `default`. */
const clientsOfSpace = 2;
/** How far the search goes for one key, in steps of the model. */
const searchStepsMax = 200_000;

export interface RunResult {
  readonly plan: Plan;
  readonly failure: Failure | null;
  readonly virtualMs: Millis;
  readonly events: number;
  /** Equal for two runs in which the same happened. */
  readonly traceHash: number;
  readonly requests: RequestCounters;
  /** Terms that had a leader. */
  readonly elections: number;
  /** How often a machine fell. */
  readonly falls: number;
  readonly entries: number;
  /** Configurations that were committed, but for the first. */
  readonly changes: number;
  /** Keys whose history was too hard to judge. */
  readonly undecided: number;
}

/** Runs `seed`; `write` gets a line for each step, and `onEvent` what the nodes tell of what they do. */
export function runSeed(
  seed: number,
  overrides: PlanOverrides = {},
  write: ((line: string) => void) | null = null,
  onEvent: (event: NodeEvent) => void = () => undefined,
): RunResult {
  const plan = drawPlan(seed, overrides);
  write?.(`seed ${seed}: ${describePlan(plan)}`);
  const cluster = new Cluster(plan, write, onEvent);
  const run = { requests: { applied: 0, answered: 0, refused: 0, unknown: 0 }, undecided: 0 };
  let failure: Failure | null = null;
  try {
    runCluster(cluster, run);
  } catch (error) {
    // Whatever is thrown in a run is what the run is for.
    failure = failureOf(error);
    write?.(`failed: ${failure.message}`);
  }
  const { timeline, trace, safety, falls } = cluster;
  return {
    plan,
    failure,
    virtualMs: timeline.now,
    events: timeline.count,
    traceHash: trace.hash >>> 0,
    ...run,
    elections: safety.elections,
    falls,
    entries: safety.commitIndex,
    changes: safety.configurations.changes,
  };
}

function runCluster(cluster: Cluster, run: { requests: RequestCounters; undecided: number }): void {
  const { plan } = cluster;
  let isOver = false;
  run.requests = startClients(cluster, () => isOver);
  cluster.groups.onFounded = ({ group }) => {
    const isGone = (): boolean => cluster.leader?.node?.spaces.wasRemoved(group) === true;
    startClients(siteOf(cluster, group), () => isOver || isGone(), clientsOfSpace);
  };
  startHistoryReaders(cluster, () => isOver);
  const endFaults = startFaults(cluster);
  runUntil(cluster, () => false, plan.faultsMs);
  isOver = true;
  endFaults();
  proveLiveness(cluster, (condition, deadline) => runUntil(cluster, condition, deadline));
  run.undecided = judgeHistory(cluster);
}

/** How often a condition is looked at. Milliseconds. */
const lookMs = 5;

/** Lets time pass until `condition` holds; false when it did not by `deadline`. */
function runUntil(cluster: Cluster, condition: () => boolean, deadline: Millis): boolean {
  const { timeline } = cluster;
  while (!condition()) {
    if (timeline.now >= deadline) return false;
    const until = Math.min(deadline, timeline.now + lookMs);
    while (timeline.step(until))
      check(timeline.count < eventsMax, "storm", () => `the run did not end after ${eventsMax} events`);
  }
  return true;
}

/** I9 from outside: what clients saw of each key is possible, in each group. Returns how many keys were too hard to judge. */
function judgeHistory({ groups, plan }: Cluster): number {
  let undecided = 0;
  for (const watched of groups.all) undecided += judgeGroup(watched, plan);
  return undecided;
}

function judgeGroup({ history, reference }: WatchedGroup, plan: Plan): number {
  let undecided = 0;
  for (const [key, operations] of operationsByKey(history, plan.keys, reference)) {
    const verdict = checkLinearizability(keyModel, operations, searchStepsMax);
    check(verdict !== "violation", "I9", () => `what clients saw of key ${key} is not linearizable (I9)`);
    if (verdict === "undecided") undecided++;
  }
  return undecided;
}
