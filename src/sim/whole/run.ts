/** Runs one seed with whole nodes: sets the cluster up, runs clients and faults, and checks that it recovers. */
import { type PlanOverrides, describePlan } from "../run/plan.ts";
import { type RunResult, resultOf } from "../run/simulation.ts";
import { drawWholePlan } from "./plan.ts";
import { WholeCluster } from "./world/whole_cluster.ts";
import { failureOf } from "../run/violation.ts";
import { recoveryMs, Availability } from "./checks/availability.ts";
import { startFaults } from "../faults/start_faults.ts";
import { wholeFaults } from "./faults.ts";
import { healthyConditions } from "../world/network.ts";
import { runInVirtualTime } from "./world/virtual_time.ts";
import { Workload } from "./clients/workload.ts";

export async function runWholeSeed(
  seed: number,
  overrides: PlanOverrides,
  write: ((line: string) => void) | null,
): Promise<RunResult> {
  const plan = drawWholePlan(seed, overrides);
  write?.(`seed ${seed}: ${describePlan(plan)}`);
  const cluster = new WholeCluster(plan, write);
  await runInVirtualTime(cluster, () => runCluster(cluster));
  const failure = cluster.failure && failureOf(cluster.failure.error);
  if (failure !== null) write?.(`failed: ${failure.message}`);
  const result = resultOf(cluster, failure, { requests: { ...cluster.calls.counters }, undecided: 0 });
  cluster.trace.end();
  for (const dispose of cluster.sockets.disposals) dispose();
  return result;
}

async function runCluster(cluster: WholeCluster): Promise<void> {
  const { plan } = cluster;
  const workload = new Workload(cluster);
  cluster.start();
  await cluster.until(() => cluster.hosts.every(({ node }) => node?.view(0).ready === true), recoveryMs);
  await workload.start();
  const endFaults = startFaults(
    cluster,
    wholeFaults((fault, meanMs) => workload.operate(fault, meanMs)),
  );
  await cluster.sleep(plan.faultsMs);

  endFaults();
  cluster.haveFaultsEnded = true;
  cluster.network.conditions = healthyConditions(plan.delayMs);
  cluster.trace.note(0, () => "the faults end");
  await workload.stopOperating();
  const availability = new Availability(cluster);
  await availability.checkRecovery();
  await availability.checkCatchUp();
  await availability.checkLastingFault();

  await workload.stop();
  await availability.checkCatchUp();
  await workload.checkResults();
}
