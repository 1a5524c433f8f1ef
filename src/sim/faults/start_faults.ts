/** Starts the faults of a run. Each strikes independently, with its own random stream, until the faults end. */
import type { Millis } from "../../raft/mod.ts";
import { streamOf, waitMs } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import { diskFaults } from "./disk_faults.ts";
import { replayFaults } from "./replay_faults.ts";
import type { Fault, Faults } from "./fault.ts";
import { leaseFaults } from "./lease_faults.ts";
import { ruleFaults } from "./rule_faults.ts";
import { machineFaults } from "./machine_faults.ts";
import { memberFaults } from "./member_faults.ts";
import { networkFaults } from "./network_faults.ts";
import { leadershipFaults } from "./leadership_faults.ts";
import { spaceFaults } from "./space_faults.ts";
import type { CoreFaultName } from "../run/plan.ts";
import { assert } from "../../lib/assert.ts";

export const coreFaults: Readonly<Record<CoreFaultName, Fault>> = {
  ...networkFaults,
  ...machineFaults,
  ...diskFaults,
  ...leadershipFaults,
  ...memberFaults,
  ...replayFaults,
  ...leaseFaults,
  ...ruleFaults,
  ...spaceFaults,
};

/** Starts all faults of the plan. Returns a function that ends them and undoes their temporary effects. */
export function startFaults<World extends Cluster>(cluster: World, faults: Faults<World>): () => void {
  const { seed, limits } = cluster.plan;
  const chosen = [...cluster.plan.faults].map(([name, strength]) => {
    const fault = faults[name];
    assert(fault !== undefined, `this mode has no fault ${name}`);
    return { name, strength, fault };
  });
  return runFaults(cluster, { seed, timeoutMs: limits.electionTimeoutMs, faults: chosen });
}

interface FaultPlan<World> {
  readonly seed: number;
  readonly timeoutMs: Millis;
  readonly faults: readonly { readonly name: string; readonly strength: number; readonly fault: Fault<World> }[];
}

/** Starts faults in any simulated cluster. Returns a function that ends and undoes them. */
export function runFaults<World extends Pick<Cluster, "timeline" | "trace">>(
  cluster: World,
  plan: FaultPlan<World>,
): () => void {
  const undos = new Set<() => void>();
  let isOver = false;
  for (const { name, strength, fault } of plan.faults) {
    const random = streamOf(plan.seed, `fault ${name}`);
    const note = (): void => cluster.trace.note(name.length, () => `fault: ${name}`);
    const after = (delayMs: Millis, action: () => void): void => {
      cluster.timeline.after(delayMs, () => {
        if (!isOver) action();
      });
    };
    const repeat = (meanMs: Millis, inject: () => void): void => {
      after(waitMs(random, meanMs), () => {
        note();
        inject();
        repeat(meanMs, inject);
      });
    };
    const undoAfter = (delayMs: Millis, undo: () => void): void => {
      undos.add(undo);
      after(delayMs, () => {
        if (undos.delete(undo)) undo();
      });
    };
    fault({
      cluster,
      name,
      random,
      strength,
      timeoutMs: plan.timeoutMs,
      repeat,
      after,
      undoAfter,
    });
  }
  return () => {
    isOver = true;
    for (const undo of undos) undo();
  };
}
