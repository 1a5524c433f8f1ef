/** Disk faults on running machines. */
import { between } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Faults } from "./fault.ts";
import type { Host } from "../world/host.ts";

export const diskFaults = {
  "slow-disk": ({ cluster, random, timeoutMs, intervalMs, repeat, undoAfter }) => {
    repeat(intervalMs, () => {
      const { disk } = cluster.victim(random);
      disk.latencyFactor = between(random, 5, 100);
      undoAfter(between(random, 0, 4 * timeoutMs), () => (disk.latencyFactor = 1));
    });
  },
  "hung-disk": ({ cluster, random, timeoutMs, intervalMs, repeat, undoAfter }) => {
    repeat(intervalMs, () => {
      const { disk } = cluster.victim(random);
      disk.hang();
      undoAfter(between(random, 0, 4 * timeoutMs), () => disk.release());
    });
  },
  "disk-errors": ({ cluster, strength, undoAfter }) => {
    for (const { disk } of cluster.machines) {
      disk.failure = 0.02 * strength;
      undoAfter(Infinity, () => (disk.failure = 0));
    }
  },
  // Only as much as a majority survives, because a node that finds corruption stays down permanently.
  "bit-rot": ({ cluster, random, intervalMs, repeat }) => {
    repeat(2 * intervalMs, () => {
      const victim = cluster.victim(random);
      if (cluster.survives((host) => host === victim || host.isLost)) victim.disk.rot(random);
    });
  },
  // A machine returns under its id with an empty disk. No quorum may count it any more, so none may depend on it.
  wipes: ({ cluster, random, intervalMs, repeat }) => {
    repeat(2 * intervalMs, () => {
      const victim = cluster.victim(random);
      if (isWipeDetectable(cluster, victim)) victim.wipe();
    });
  },
} satisfies Faults;

/**
 * Whether all other nodes would notice that this machine lost its data directory, and could continue without it. They
 * must know which directory it is bound to, and the wiped machines must be too few to bootstrap the cluster again.
 * docs/internals/correctness.md describes the remaining cases.
 */
function isWipeDetectable(cluster: Cluster, victim: Host): boolean {
  const { configurations } = cluster.safety;
  const binding = configurations.bindingOf(victim.id);
  if (binding === null || victim.isLost) return false;
  const lost = (host: Host): boolean => host === victim || host.isLost;
  const founders = cluster.machines.slice(0, cluster.plan.nodes);
  // A machine that joins and has received nothing yet knows no other voter.
  const isNew = (host: Host): boolean => !founders.includes(host) && host.disk.durableOf(0).terms.length === 0;
  return (
    cluster.hosts.every((host) => lost(host) || isNew(host) || host.everStored(0, binding)) &&
    2 * founders.filter(lost).length <= founders.length &&
    cluster.survives(lost)
  );
}
