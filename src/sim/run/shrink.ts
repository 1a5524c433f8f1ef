/**
 * Shrinks a failing run to fewer faults, nodes and clients and a shorter duration, as long as it fails for the same
 * reason. Other seeds are tried at each size, because a failure that is rare with one mix may be immediate with
 * another.
 */
import type { PlanOverrides } from "./plan.ts";
import type { RunResult } from "./simulation.ts";
import { runInMode } from "./modes.ts";

/** The dimensions that shrinking reduces. The power cut is left unchanged. */
export type RunSize = Required<Omit<PlanOverrides, "powerCutAtWrite">> & Pick<PlanOverrides, "powerCutAtWrite">;

export interface ShrinkResult {
  readonly overrides: RunSize;
  readonly result: RunResult;
}

/** How many other seeds are tried for each smaller size. */
const extraSeeds = 20;
/** The limit on runs in one search. */
const runsMax = 3000;

/** The smallest run that the search finds with the same failure as `failed`, which must have failed. */
export async function shrink(failed: RunResult): Promise<ShrinkResult> {
  let best: ShrinkResult = { overrides: overridesOf(failed), result: failed };
  let runs = 0;
  for (let wasReduced = true; wasReduced;) {
    wasReduced = false;
    for (const overrides of smallerThan(best)) {
      for (let offset = 0; offset <= extraSeeds && runs < runsMax; offset++) {
        runs++;
        const result = await runInMode(best.result.plan.seed + offset, overrides);
        if (result.failure === null || result.failure.invariant !== failed.failure?.invariant) continue;
        best = { overrides, result };
        wasReduced = true;
        break;
      }
      if (wasReduced) break;
    }
  }
  return best;
}

function overridesOf({ plan }: RunResult): RunSize {
  return {
    nodes: plan.nodes,
    clients: plan.clients,
    faultsMs: Math.ceil(plan.faultsMs),
    faults: [...plan.faults.keys()],
    isWhole: plan.isWhole,
    ...(plan.powerCutAtWrite === null ? {} : { powerCutAtWrite: plan.powerCutAtWrite }),
  };
}

/** The candidates to try next, largest reductions first. */
function* smallerThan({ overrides, result }: ShrinkResult): Iterable<RunSize> {
  const { nodes, clients, faultsMs, faults } = overrides;
  const shorter = [Math.ceil(result.virtualMs), Math.ceil(faultsMs / 2), Math.ceil(faultsMs * 0.8)];
  for (const smaller of shorter)
    if (smaller < faultsMs && smaller >= shortestMs) yield { ...overrides, faultsMs: smaller };
  if (faults.length > 3) {
    const middle = Math.floor(faults.length / 2);
    yield { ...overrides, faults: faults.slice(0, middle) };
    yield { ...overrides, faults: faults.slice(middle) };
  }
  for (const fault of faults) yield { ...overrides, faults: faults.filter((other) => other !== fault) };
  for (let fewer = 1; fewer < nodes; fewer++) yield { ...overrides, nodes: fewer };
  for (let fewer = 1; fewer < clients; fewer++) yield { ...overrides, clients: fewer };
}

/** Runs shorter than this add no information. Milliseconds. */
const shortestMs = 50;
