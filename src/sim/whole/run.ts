/** Runs one seed with whole nodes: sets the cluster up, runs clients and faults, and checks that it recovers. */
import { type PlanOverrides, describePlan } from "../run/plan.ts";
import { Session, type SessionOptions } from "./clients/session.ts";
import { Watcher, watcherKinds } from "./clients/watchers.ts";
import { type RunResult, resultOf } from "../run/simulation.ts";
import { drawWholePlan } from "./plan.ts";
import { WholeCluster } from "./world/whole_cluster.ts";
import { failureOf, check } from "../run/violation.ts";
import { streamOf, pick, happens, waitMs } from "../run/random_draws.ts";
import { otherSpace } from "./checks/ledger.ts";
import { defaultSpace } from "../../wire/mod.ts";
import { Operator } from "./clients/operator.ts";
import { recoveryMs, Availability } from "./checks/availability.ts";
import { protocolNames } from "./clients/key_protocols.ts";
import { KeyClient, checkCounters } from "./clients/key_client.ts";
import { LockContest } from "./clients/lock_holders.ts";
import { runIntruder, intrude } from "./clients/intruder.ts";
import { startFaults } from "../faults/start_faults.ts";
import { wholeFaults } from "./faults.ts";
import { healthyConditions } from "../world/network.ts";
import { runInVirtualTime } from "./world/virtual_time.ts";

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
  return resultOf(cluster, failure, { requests: cluster.calls.counters, undecided: 0 });
}

async function runCluster(cluster: WholeCluster): Promise<void> {
  const { plan, ledger } = cluster;
  const random = streamOf(plan.seed, "workload");
  const phase = { hasFaults: true, hasClients: true };
  const newSession = (name: string, options: Partial<SessionOptions> = {}): Session =>
    new Session(cluster, name, {
      user: plan.faults.has("rules") ? pick(random, ["root", "alice", "alice", "alice", null] as const) : null,
      space: plan.faults.has("spaces") && happens(random, 0.5) ? otherSpace : defaultSpace,
      timeoutMs: pick(random, [500, 2000, 5000, 10_000]),
      usesToken: happens(random, 0.5),
      ...options,
    });
  const asRoot = { user: "root", space: defaultSpace, timeoutMs: 3000, usesToken: false } as const;
  const operator = new Operator(newSession("operator", asRoot));
  cluster.start();
  await cluster.until(() => cluster.hosts.every(({ node }) => node?.view(0).ready === true), recoveryMs);
  await operator.setUp();

  const tasks: Promise<void>[] = [];
  const start = (task: Promise<void>): void => cluster.spawn((tasks[tasks.length] = task));
  const repeat = async (meanMs: number, step: () => Promise<void>): Promise<void> => {
    for (
      await cluster.sleep(waitMs(random, meanMs));
      phase.hasFaults;
      await cluster.sleep(Math.min(1000, waitMs(random, meanMs)))
    )
      await step();
  };
  const clients = Array.from({ length: plan.clients }, (_, number) => {
    const protocol = pick(random, protocolNames);
    return new KeyClient(newSession(`client ${number}`, protocol === "etcd" ? { usesToken: true } : {}), protocol);
  });
  for (const client of clients) start(client.run(() => !phase.hasClients));
  const watchers = watcherKinds
    .filter(() => happens(random, 0.3))
    .map(
      (kind) =>
        new Watcher(
          newSession(`${kind} watcher`, {
            ...(kind === "etcd" && { usesToken: true }),
            ...(kind === "follow" && { user: "root" }),
          }),
          kind,
        ),
    );
  for (const watcher of watchers) cluster.spawn(watcher.run());
  if (happens(random, 0.3)) {
    const kind = pick(random, ["library", "etcd"] as const);
    const contest = new LockContest(kind);
    for (const number of [1, 2, 3])
      start(
        contest.compete(
          newSession(`holder ${number}`, { ...asRoot, timeoutMs: 5000, usesToken: kind === "etcd" }),
          () => !phase.hasClients,
        ),
      );
  }
  if (plan.faults.has("rules"))
    start(
      runIntruder(
        newSession("intruder", { user: pick(random, ["alice", null] as const), space: defaultSpace, usesToken: true }),
        () => !phase.hasFaults,
      ),
    );
  // Clients that were waiting for a node call it as soon as it listens.
  cluster.onListening = (host) => {
    if (!phase.hasFaults) return;
    const session = newSession(`early client ${cluster.clients.length}`, { usesToken: false });
    const client = new KeyClient(session, pick(random, ["rest", "etcd"] as const));
    const isAdministrative = plan.faults.has("rules") && session.space === defaultSpace && happens(random, 0.4);
    cluster.spawn(
      isAdministrative ? intrude(session, host) : client.call(pick(random, ["put", "get", "stale"] as const), host),
    );
  };
  const operations: Promise<void>[] = happens(random, 0.5) ? [repeat(800, () => operator.compact())] : [];
  const space = plan.faults.has("spaces") ? otherSpace : defaultSpace;
  const probe = new KeyClient(newSession("policy probe", { user: "alice", space, usesToken: false }), "rest");
  const steps = {
    async rules() {
      await operator.changePolicy();
      // The new policy must hold at once, on every node.
      for (const host of cluster.hosts) cluster.spawn(probe.call(pick(random, ["put", "get"] as const), host));
    },
    spaces: () => operator.moveSpace(),
    members: () => operator.changeMembers(),
  };
  const endFaults = startFaults(
    cluster,
    wholeFaults((fault, meanMs) => operations.push(repeat(Math.min(meanMs, plan.faultsMs / 2), steps[fault]))),
  );
  for (const operation of operations) start(operation);
  await cluster.sleep(plan.faultsMs);

  phase.hasFaults = false;
  endFaults();
  cluster.network.conditions = healthyConditions(plan.delayMs);
  cluster.trace.note(0, () => "the faults end");
  const availability = new Availability(cluster);
  await Promise.all(operations);
  await availability.checkRecovery();
  await availability.checkCatchUp();
  if (happens(random, 0.5)) await availability.checkLastingFault();

  phase.hasClients = false;
  let running = tasks.length;
  for (const task of tasks) cluster.spawn(task.then(() => running--));
  check(await cluster.until(() => running === 0, recoveryMs), "U8", () => "a call has outlasted its timeout (U8)");
  await availability.checkCatchUp();
  checkCounters(cluster, clients);
  const hasAccess = ({ session }: Watcher): boolean => !ledger.policy.enabled || session.options.user === "root";
  const lagging = (): Watcher | undefined => watchers.find((watcher) => hasAccess(watcher) && !watcher.isCurrent);
  check(
    await cluster.until(() => lagging() === undefined, recoveryMs),
    "U7",
    () => `${lagging()?.session.name} has not caught up (U7)`,
  );
  const files = (): number => cluster.backupsAt(ledger.backupTarget ?? "").size;
  if (ledger.backupTarget !== null)
    check(
      await cluster.until(() => files() > 0, 90_000),
      "U8",
      () => `no backup was written to ${ledger.backupTarget} (U8)`,
    );
}
