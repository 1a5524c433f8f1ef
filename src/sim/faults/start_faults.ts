/** Starts the faults of a run. Each strikes independently, with its own random stream, until the faults end. */
import type { ReplicaLimits } from "../../driver/mod.ts";
import type { Millis } from "../../raft/mod.ts";
import { streamOf, waitMs } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import { churnFaults } from "./churn_faults.ts";
import { diskFaults } from "./disk_faults.ts";
import { replayFaults } from "./replay_faults.ts";
import type { Fault } from "./fault.ts";
import { leaseFaults } from "./lease_faults.ts";
import { ruleFaults } from "./rule_faults.ts";
import { machineFaults } from "./machine_faults.ts";
import { memberFaults } from "./member_faults.ts";
import { networkFaults } from "./network_faults.ts";
import { leadershipFaults } from "./leadership_faults.ts";
import { spaceFaults } from "./space_faults.ts";
import { strandingFaults } from "./stranding_faults.ts";
import type { CoreFaultName } from "../run/plan.ts";
import { assert } from "../../lib/assert.ts";

export const coreFaults: Readonly<Record<CoreFaultName, Fault>> = {
  ...networkFaults,
  ...machineFaults,
  ...diskFaults,
  ...churnFaults,
  ...leadershipFaults,
  ...memberFaults,
  ...replayFaults,
  ...leaseFaults,
  ...ruleFaults,
  ...spaceFaults,
  ...strandingFaults,
};

/** Starts the faults of a plan in any simulated cluster. Returns a function that ends them and undoes their effects. */
export function startFaults<World extends Pick<Cluster, "timeline" | "trace">>(
  cluster: World,
  plan: { readonly seed: number; readonly limits: ReplicaLimits; readonly faults: ReadonlyMap<string, number> },
  faults: Readonly<Record<string, Fault<World> | undefined>>,
): () => void {
  const timeoutMs = plan.limits.electionTimeoutMs;
  const undos = new Set<() => void>();
  let isOver = false;
  for (const [name, strength] of plan.faults) {
    const fault = faults[name];
    assert(fault !== undefined, `this mode has no fault ${name}`);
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
    const intervalMs = timeoutMs * (6 - 5 * strength);
    fault({ cluster, name, random, strength, timeoutMs, intervalMs, repeat, after, undoAfter });
  }
  return () => {
    isOver = true;
    for (const undo of undos) undo();
  };
}
