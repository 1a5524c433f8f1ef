/** Runs an application's state machine on a simulated cluster with faults, one seed after another. */
import { ProaError } from "../../lib/errors.ts";
import { checkOptionNames, type StateMachine } from "../../raft_app/mod.ts";
import type { Fault } from "../faults/fault.ts";
import { networkFaults } from "../faults/network_faults.ts";
import { between, happens, pick, streamOf } from "../run/random_draws.ts";
import { withSeededGlobals } from "./ambient.ts";
import { Checker } from "./checker.ts";
import type { SimulateOptions, SimulationRandom, SimulationReport } from "./types.ts";
import { ReplicaWorkload } from "./workload.ts";
import { healthyNetwork, World } from "./world.ts";
import { startFaults } from "../faults/start_faults.ts";

/** How long a healed cluster may take to finish. Virtual milliseconds. */
const healMs = 600_000;

/**
 * Runs real replicas synchronously in virtual time, with power cuts, leadership transfers, backups, partitions, and lost,
 * repeated, reordered and corrupted messages. Throws a {@link SimulationError} for the first seed that fails.
 *
 * `Date`, `performance.now`, `Math.random` and the global `crypto.randomUUID` return seeded values, so failures that they
 * cause replay exactly. Other sources, such as SQLite's clock, are found only if the instances happen to differ. A field
 * that is missing from the snapshot is found only if it affects a result, a query, the invariant or another field.
 *
 * The global timers, `queueMicrotask`, `nextTick` and `then` callbacks that the machine schedules run after the command.
 * Code after an `await`, the timers of `node:timers`, and the program's own code that holds the machine do not run.
 */
export function simulate<Machine extends StateMachine>(options: SimulateOptions<Machine>): SimulationReport {
  checkOptionNames(options, [
    "machine",
    "codec",
    "command",
    "query",
    "invariant",
    "seeds",
    "seed",
    "replicas",
    "commands",
    "trace",
  ]);
  const { seed, seeds = 20, replicas = 3, commands = 100 } = options;
  for (const [name, value] of Object.entries({ seed: seed ?? 1, seeds, replicas, commands })) {
    const max = name === "replicas" ? 9 : 2 ** 32 - 1;
    if (!Number.isInteger(value) || value < 1 || value > max)
      throw new ProaError("USAGE", `Cannot simulate: ${name} must be an integer from 1 to ${max}`);
  }
  const report = { seeds: 0, applied: 0, rejected: 0, invalid: 0, reads: 0, crashes: 0, restores: 0 };
  let rejection = "";
  for (let next = seed ?? 1; next <= (seed ?? seeds); next++) {
    const { checker, world, workload } = runSeed(options, { seed: next, replicas, commands });
    const rejections = checker.expected.flatMap(({ outcome }) => ("rejected" in outcome ? [outcome.rejected] : []));
    report.seeds++;
    report.applied += checker.steps.length - rejections.length;
    report.rejected += rejections.length;
    report.invalid += workload.invalid.length;
    report.reads += workload.reads;
    report.crashes += world.crashes;
    report.restores += checker.restores;
    rejection = workload.invalid[0] ?? rejections[0] ?? rejection;
  }
  if (report.applied === 0)
    throw new ProaError("USAGE", `The simulation applied no command, so it tested nothing: ${rejection}`);
  return report;
}

function runSeed(
  options: SimulateOptions,
  { seed, replicas, commands }: { readonly seed: number; readonly replicas: number; readonly commands: number },
): { readonly checker: Checker; readonly world: World; readonly workload: ReplicaWorkload } {
  const checker = new Checker(options, seed, randomOf(seed, "queries"));
  const world = new World(checker, { seed, replicas, write: options.trace ?? null });
  const workload = new ReplicaWorkload(world, options, randomOf(seed, "commands"));
  const undos = checker.deferred.install();
  try {
    withSeededGlobals(
      streamOf(seed, "globals"),
      (name) => checker.onAmbientCall(name),
      () => runPhases(world, workload, { seed, commands }),
    );
  } catch (error) {
    checker.fail("exception", String(error), error);
  } finally {
    try {
      for (const host of world.hosts) host.stop();
      checker.close();
    } finally {
      for (const undo of undos) undo();
    }
  }
  return { checker, world, workload };
}

/** Most commands run under faults. The rest follow a restart of all replicas, so that every run restores snapshots. */
function runPhases(
  world: World,
  workload: ReplicaWorkload,
  { seed, commands }: { readonly seed: number; readonly commands: number },
): void {
  const { hosts, checker, random } = world;
  const settle = (): void => {
    const isDone = (): boolean =>
      workload.pending === 0 &&
      hosts.every(({ node }) => node?.isIdle === true && node.group.machine.revision === checker.steps.length);
    if (!world.runUntil(isDone, healMs))
      checker.fail("replication", "the cluster did not recover after the faults ended");
  };
  for (const host of hosts) host.start();
  const faults = { ...networkFaults, crashes, transfers, backups };
  const strengths = Object.keys(faults)
    .filter((name) => happens(random, name in networkFaults ? 0.15 : 0.6))
    .map((name) => [name, between(random, 0.05, 1)] as const);
  const endFaults = startFaults(world, { seed, limits: world.limits, faults: new Map(strengths) }, faults);
  const lastCommands = Math.floor(commands / 5);
  workload.add(commands - lastCommands);
  world.runUntil(() => workload.unsent === 0, Infinity);
  endFaults();
  world.network.conditions = healthyNetwork;
  settle();
  for (const host of hosts) host.crash();
  for (const host of hosts) host.start();
  workload.add(lastCommands);
  settle();
  workload.checkCounts();
}

const crashes: Fault<World> = ({ cluster, random, timeoutMs, intervalMs, repeat, undoAfter }) => {
  repeat(intervalMs, () => {
    const host = cluster.victim(random);
    host.crash();
    undoAfter(between(random, 0, 2 * timeoutMs), () => host.start());
  });
};

const transfers: Fault<World> = (context) =>
  context.repeat(context.intervalMs, () => context.cluster.leader?.node?.transferLeader(null, () => undefined));

const backups: Fault<World> = (context) =>
  context.repeat(context.intervalMs, () => context.cluster.victim(context.random).backUp());

function randomOf(seed: number, name: string): SimulationRandom {
  const random = streamOf(seed, name);
  return { ...random, pick: (values) => pick(random, values) };
}
