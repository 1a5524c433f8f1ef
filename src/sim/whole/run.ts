/** Runs one seed with whole nodes: sets the cluster up, runs clients and faults, and checks that it recovers. */
import { type PlanOverrides, describePlan } from "../run/plan.ts";
import { type RunResult, resultOf } from "../run/simulation.ts";
import { drawWholePlan, makesEveryWrite, workBytesMin } from "./plan.ts";
import { WholeCluster } from "./world/whole_cluster.ts";
import { failureOf } from "../run/violation.ts";
import { Availability } from "./checks/availability.ts";
import { startFaults } from "../faults/start_faults.ts";
import { wholeFaults } from "./faults.ts";
import { ForwardedCalls } from "./forwarding.ts";
import { checkGracefulStop, checkIdleRouters } from "./graceful_stop.ts";
import { healthyConditions } from "../world/network.ts";
import { disposeClients, runInVirtualTime } from "./world/virtual_time.ts";
import { Workload } from "./clients/workload.ts";
import { simulation } from "../../lib/simulation.ts";
import { parseBackupName } from "../../service/backup/listing.ts";
import { pick, streamOf } from "../run/random_draws.ts";
import { checkBackup, floorsBefore } from "./checks/backups.ts";
import { LeaseTimes, leasePollMs } from "./checks/lease_times.ts";
import { Coverage, etcdMethodName } from "./coverage.ts";
import { loadBackupDownload } from "../../client/admin.ts";
import { observeLibrary } from "./library_methods.ts";
import { everyWritePlanOf, makeEveryWrite } from "./every_write/every_write.ts";
import { ManagedCluster } from "./certificates/managed_cluster.ts";
import { RenewalCluster, runRenewals } from "./certificates/renewals/renewals.ts";
import { rotationPlanOf, Rotations } from "./certificates/rotations.ts";
import { HostLosses, sparePlanOf } from "./spares/host_losses.ts";
import { SpareCluster } from "./spares/spare_cluster.ts";
import { oldCopyPlanOf, restoreOldCopy } from "./old_copies.ts";
import { removalPlanOf, Removals } from "./removals.ts";
import { ConfigurationClients } from "./configurations/configuration_clients.ts";
import { checkRestore } from "./restore.ts";
import { strandingPlanOf, strandLeaders } from "./strandings.ts";
import { upgradeCluster, upgradePlanOf } from "./upgrades.ts";
import { wallEpochMs } from "./world/platform.ts";
import { defaultSpace, supportedLevel } from "../../wire/mod.ts";
import type { Host } from "../world/host.ts";

export async function runWholeSeed(
  seed: number,
  overrides: PlanOverrides,
  write: ((line: string) => void) | null,
): Promise<RunResult> {
  const plan = drawWholePlan(seed, overrides);
  write?.(`seed ${seed}: ${describePlan(plan)}`);
  const cluster = new WholeCluster(plan, write);
  const coverage = new Coverage();
  cluster.sockets.onServed = (method, path) =>
    method === "gRPC" ? coverage.add("etcd", etcdMethodName(path)) : coverage.addRequest(method, path);
  const usual = { ...simulation };
  simulation.onMark = (name) => {
    coverage.add("mark", name);
    cluster.trace.note(name.length, () => `mark: ${name}`);
  };
  simulation.pageSizeMax = pick(streamOf(seed, "pages"), [1, 2, 3, Infinity, Infinity, Infinity]);
  // In a small budget, ordinary requests wait for their turn, and a revision of a few keys is large.
  // The smallest budget serves one request at a time, which is too little beside the clients of configurations.
  const smallest = plan.recordShare > 0 ? 16 * 1024 : workBytesMin;
  const workBytesMax = pick(streamOf(seed, "memory"), [smallest, 32 * 1024, null, null]);
  if (workBytesMax !== null) cluster.serviceLimits = { workBytesMax };
  // A crowd that reads whole queues would starve all other requests in such a budget.
  const orderedKeysMax = pick(streamOf(seed, "queues"), [0, 1, 20, Infinity]);
  simulation.orderedKeysMax = workBytesMax === null ? orderedKeysMax : Infinity;
  await loadBackupDownload();
  const recentNames = new Set<string>();
  const stopObserving = observeLibrary((name) => {
    coverage.add("library", name);
    recentNames.add(name);
  });
  await runInVirtualTime(cluster, () => runCluster(cluster));
  if (cluster.failure === null && plan.faults.has("rotations")) {
    const managed = new ManagedCluster(rotationPlanOf(plan), write);
    await runAfter(cluster, managed, "with its own CA", () => new Rotations(managed).run());
  }
  if (cluster.failure === null && plan.faults.has("renewals")) {
    const renewing = new RenewalCluster(plan, write);
    await runAfter(cluster, renewing, "with renewing clients", () => runRenewals(renewing));
  }
  if (cluster.failure === null && plan.faults.has("spares")) {
    const withSpares = new SpareCluster(sparePlanOf(plan), write);
    await runAfter(cluster, withSpares, "with spares", () => new HostLosses(withSpares).run());
  }
  if (cluster.failure === null && plan.faults.has("strandings")) {
    const withLearner = new WholeCluster(strandingPlanOf(plan), write);
    startChecks(withLearner);
    await runAfter(cluster, withLearner, "with a learner", () => strandLeaders(withLearner));
  }
  if (cluster.failure === null && plan.faults.has("old-copies")) {
    const withOldCopy = new WholeCluster(oldCopyPlanOf(plan), write);
    startChecks(withOldCopy);
    await runAfter(cluster, withOldCopy, "with an old copy", () => restoreOldCopy(withOldCopy));
  }
  if (cluster.failure === null && plan.faults.has("removals")) {
    const withRemovals = new WholeCluster(removalPlanOf(plan), write);
    startChecks(withRemovals);
    await runAfter(cluster, withRemovals, "with a reused name", () => new Removals(withRemovals).run());
  }
  if (cluster.failure === null && plan.faults.has("levels")) {
    const upgraded = new WholeCluster(upgradePlanOf(plan), write);
    startChecks(upgraded);
    await runAfter(cluster, upgraded, "below the floor level", () => upgradeCluster(upgraded));
  }
  if (cluster.failure === null && makesEveryWrite(plan)) {
    const calm = new WholeCluster(everyWritePlanOf(plan), write);
    startChecks(calm);
    await runAfter(cluster, calm, "without faults", () => makeEveryWrite(calm, recentNames));
  }
  stopObserving();
  Object.assign(simulation, usual);
  for (const { reference } of cluster.groups.all)
    for (const kind of reference.commandKinds) coverage.add("log command", kind);
  const failure = cluster.failure && failureOf(cluster.failure.error);
  if (failure !== null) write?.(`failed: ${failure.message}`);
  const result = resultOf(cluster, failure, { requests: { ...cluster.calls.counters }, undecided: 0 });
  cluster.trace.end();
  await disposeClients(cluster);
  return { ...result, unreached: coverage.unreached(cluster.etcdMethods.keys()) };
}

async function runCluster(cluster: WholeCluster): Promise<void> {
  const { plan } = cluster;
  const workload = new Workload(cluster);
  cluster.etcdOptions = { watchProgressMs: 300 };
  startChecks(cluster);
  cluster.start();
  const hasLevel = ({ node }: Host): boolean => node?.view(0).ready === true && node.view(0).level === supportedLevel;
  await cluster.eventually(
    () => cluster.hosts.every(hasLevel),
    "U8",
    () => "a new cluster has not reached its feature level",
  );
  await workload.operator.setUp();
  await workload.startEpisodes();
  workload.startKeyClients();
  workload.startOtherClients();
  const configurations = plan.recordShare > 0 ? new ConfigurationClients(cluster) : null;
  configurations?.start();
  const endFaults = startFaults(cluster, plan, wholeFaults(workload.operate.bind(workload)));
  const forwardedCalls = plan.faults.has("disconnects") ? new ForwardedCalls(cluster) : null;
  forwardedCalls?.start();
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
  await configurations?.stop();
  await configurations?.restoreEach();
  await forwardedCalls?.finish();
  await availability.checkCatchUp();
  await workload.checkResults();
  await workload.checkScheduledBackups();
  await availability.checkLeaks();
  await checkIdleRouters(cluster);
  if (plan.faults.has("restores")) await checkRestore(cluster, configurations);
  else await checkGracefulStop(cluster);
}

/** Runs a further cluster of the seed, and adds its trace and its failure to those of `first`. */
async function runAfter(
  first: WholeCluster,
  cluster: WholeCluster,
  kind: string,
  body: () => Promise<void>,
): Promise<void> {
  cluster.trace.note(0, () => `a new cluster ${kind} starts`);
  cluster.sockets.onServed = first.sockets.onServed;
  await runInVirtualTime(cluster, body);
  cluster.trace.end();
  for (const dispose of cluster.sockets.disposals) first.sockets.disposals.add(dispose);
  first.trace.note(cluster.trace.hash, () => `the cluster ${kind} stops`);
  first.failure = cluster.failure;
}

/** The checks that no client makes. */
function startChecks(cluster: WholeCluster): void {
  const { timeline, plan } = cluster;
  cluster.leaseTimes = new LeaseTimes(cluster);
  const poll = (): void => {
    cluster.leaseTimes?.poll();
    cluster.calls.noteCutOffNodes();
    timeline.after(leasePollMs, poll);
  };
  poll();
  cluster.checksRetention = cluster.isCalm(defaultSpace) && !plan.faults.has("backup-target");
  cluster.onBackup = (name, bytes) => {
    const { at = 0, complete = false } = parseBackupName(name) ?? {};
    const floors = floorsBefore(cluster.ledger, plan.faults.has("wall-clocks") ? 0 : at - wallEpochMs);
    checkBackup(cluster.ledger, bytes, { space: null, floors, missing: complete ? [] : null });
  };
}
