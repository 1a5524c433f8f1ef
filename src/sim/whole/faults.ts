/** The faults of whole nodes: those of the core that apply, and those that only the service and clients notice. */
import type { Host } from "../world/host.ts";
import type { FaultContext, Faults } from "../faults/fault.ts";
import type { WholeCluster } from "./world/whole_cluster.ts";
import { breakConnections } from "./forwarding.ts";
import { coreFaults } from "../faults/start_faults.ts";
import { reportDown } from "../faults/lease_faults.ts";
import { happens, between, pick } from "../run/random_draws.ts";
import { linksBetween } from "../world/links.ts";
import { writeEvict } from "../../wire/mod.ts";
import { targetFaults } from "./world/backup_target.ts";

type Context = FaultContext<WholeCluster>;

/** The operator's changes count as faults, so that a run can be reduced to the ones that it needs. */
export function wholeFaults(
  operate: (fault: "rules" | "spaces" | "members", meanMs: number) => void,
): Faults<WholeCluster> {
  return {
    ...coreFaults,
    rules: (context) => operate("rules", context.intervalMs / 3),
    spaces: (context) => operate("spaces", 2 * context.intervalMs),
    members: (context) => operate("members", context.intervalMs / 3),
    // Leases allow for a tenth between two clocks, not between each clock and the true time.
    drift: (context) => coreFaults.drift({ ...context, strength: 0.45 * context.strength }),
    kills: (context) =>
      strike(context, (host) => {
        if (host.isUp) context.cluster.kill(host);
        reportDown(context, host);
      }),
    stops: (context) => strike(context, (host) => stop(context.cluster, host)),
    silence: (context) => {
      const { cluster, random } = context;
      strike(context, (host) => {
        for (const connection of cluster.wholeNodeOf(host)?.process.connections ?? [])
          connection.isSilent ||= happens(random, 0.5);
      });
    },
    disconnects: ({ cluster, random, strength, undoAfter }) =>
      undoAfter(Infinity, breakConnections(cluster, random, 0.2 * strength)),
    ports: (context) => {
      const { cluster, random } = context;
      lasting(context, ({ id }) => {
        const others = [...cluster.ids, ...cluster.clients.map(({ process }) => process.id)];
        return cluster.sockets.blocked.add(
          linksBetween(
            [id],
            others.filter(() => happens(random, 0.6)),
          ),
        );
      });
    },
    moves: (context) =>
      strike(context, (host) => moveToNewAddress(context.cluster, host, between(context.random, 0, 1000))),
    "slow-links": (context) => lasting(context, ({ id }) => slowDown(context.cluster, id)),
    "slow-replays": (context) => {
      const { cluster, random, strength, undoAfter } = context;
      for (const host of cluster.machines) {
        host.replayTurnMs = 80 * strength;
        undoAfter(Infinity, () => (host.replayTurnMs = 0));
      }
      strike(context, (host) => host.isUp && (happens(random, 0.5) ? cluster.kill(host) : host.crash()));
    },
    "wall-clocks": (context) => {
      const { cluster, random } = context;
      lasting(context, (host) =>
        shiftWallClock(cluster, host, pick(random, [1e3, 1e5, 1e7, 1e10]) * between(random, -1, 1)),
      );
    },
    "backup-target": (context) => {
      const { cluster, random } = context;
      lasting(context, () => {
        const fault = pick(random, targetFaults);
        cluster.trace.note(0, () => `the backup target fails: ${fault}`);
        cluster.targetFaults.add(fault);
        return () => cluster.targetFaults.delete(fault);
      });
    },
    alarms: (context) => {
      const { cluster, random } = context;
      lasting(context, (host) => {
        const state = cluster.stateOf(host);
        const resource = pick(random, ["isDiskFull", "isMemoryFull"] as const);
        state[resource] = true;
        state.freeBytes = pick(random, [2e6, 1e7]); // the lower one leaves no room for copies of values
        if (resource === "isMemoryFull") evictResponses(cluster);
        return () => (state[resource] = false);
      });
    },
    // A machine freezes with writes in flight, and the packets for it are dropped, as when a virtual machine migrates.
    blackouts: (context) => {
      const { cluster, random, timeoutMs, after, undoAfter } = context;
      const freeze = (host: Host, triesLeft: number): void => {
        if (!host.isUp) return;
        const { log } = host.state;
        if (log.commitIndex === log.lastIndex && triesLeft > 0)
          return after(2 * cluster.plan.delayMs, () => freeze(host, triesLeft - 1));
        host.sleep();
        const heal = cluster.network.cuts.add(cluster.ids.map((from) => ({ from, to: host.id })));
        undoAfter(between(random, 1, 5) * timeoutMs, () => {
          heal();
          host.wakeUp();
        });
      };
      strike(
        context,
        (host) => cluster.up.some(({ isAsleep }) => isAsleep) || freeze(host, 50),
        () => cluster.leader ?? cluster.victim(random),
      );
    },
    // One replica gets no entries, as behind a backlog, but keeps its leader. The other replicas of its node stay current.
    lags: (context) => {
      const { cluster, random } = context;
      const lag = (host: Host): (() => void) => {
        const state = cluster.stateOf(host);
        state.laggingGroup = pick(random, [...cluster.groups.all]).group;
        return () => (state.laggingGroup = undefined);
      };
      lasting(context, lag, () => pick(random, cluster.hosts));
    },
    "client-pauses": ({ cluster, random, intervalMs, repeat, undoAfter }) => {
      repeat(intervalMs / 2, () => {
        for (const client of cluster.clients.filter(() => happens(random, 0.3)))
          undoAfter(between(random, 0, pick(random, [300, 3000])), client.pause());
      });
    },
    // It strikes once, at the end of the run.
    restores: () => undefined,
    // Each has a cluster of its own.
    rotations: () => undefined,
    renewals: () => undefined,
    spares: () => undefined,
    strandings: () => undefined,
    "old-copies": () => undefined,
    removals: () => undefined,
    levels: () => undefined,
  };
}

/** A run is short, so one strike is certain. Half of the strikes hit a node that has just received calls. */
function strike(
  context: Context,
  hit: (host: Host) => void,
  choose = () => context.cluster.victim(context.random),
): void {
  const { cluster, random } = context;
  const once = (): void => {
    const host = choose();
    const inject = (): void => {
      cluster.trace.note(host.id, () => `fault: ${context.name} at n${host.id}`);
      hit(host);
    };
    if (happens(random, 0.5)) return inject();
    cluster.beforeFault(host);
    context.after(between(random, 1, 6) * cluster.plan.delayMs, () => cluster.hosts.includes(host) && inject());
  };
  context.after(between(random, 0, cluster.plan.faultsMs / 2), once);
  context.repeat(1.5 * context.intervalMs, once);
}

/** `begin` returns the function that ends the fault. */
function lasting(context: Context, begin: (host: Host) => () => void, choose?: () => Host): void {
  const { cluster, name, random, timeoutMs, undoAfter } = context;
  const hit = (host: Host): void => {
    const end = begin(host);
    undoAfter(between(random, 0, 8 * timeoutMs), () => {
      cluster.trace.note(host.id, () => `fault ends: ${name} at n${host.id}`);
      end();
    });
  };
  strike(context, hit, choose);
}

/** The responses of a run are too small for a real limit to cause an eviction. This one leaves a quarter of them. */
function evictResponses({ leader }: WholeCluster): void {
  leader?.propose((writer, node) => {
    const { responses } = node.storeOf(0);
    writeEvict(writer, responses.evictionToFit(responses.bytes / 4));
    return 1;
  });
}

function stop(cluster: WholeCluster, host: Host): void {
  const whole = cluster.wholeNodeOf(host);
  if (whole !== null && !host.isAsleep) cluster.spawn(whole.stop());
}

/** The machine vanishes and its node returns elsewhere, as a pod does. Its name follows after `nameDelayMs`. */
export function moveToNewAddress(cluster: WholeCluster, host: Host, nameDelayMs: number): void {
  const state = cluster.stateOf(host);
  if (host.isUp) host.crash();
  cluster.sockets.machines.delete(state.address);
  state.address = `10.2.${host.id}.${cluster.timeline.count}`;
  cluster.trace.note(host.id, () => `n${host.id} moves to a new address`);
  cluster.timeline.after(nameDelayMs, () => cluster.sockets.names.set(`n${host.id}`, state.address));
}

/** 40 kB/s is several times what the clients write. Returns the function that ends the fault. */
export function slowDown({ network }: WholeCluster, id: number): () => void {
  network.rates.set(id, 40);
  return () => network.rates.delete(id);
}

export function shiftWallClock(cluster: WholeCluster, host: Host, offsetMs: number): () => void {
  host.wallOffsetMs = Math.round(offsetMs);
  cluster.trace.note(host.id, () => `the wall clock of n${host.id} is off by ${host.wallOffsetMs} ms`);
  return () => (host.wallOffsetMs = 0);
}
