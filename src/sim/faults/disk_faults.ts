/** Disk faults on running machines. */
import { between, happens, pick } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Faults } from "./fault.ts";
import { startFileTasks, startScatteredRot } from "./scattered_rot.ts";
import type { Host } from "../world/host.ts";

export const diskFaults = {
  "slow-disk": ({ cluster, random, timeoutMs, intervalMs, repeat, undoAfter }) => {
    repeat(intervalMs, () => {
      const { disk } = cluster.victim(random);
      disk.latencyFactor = between(random, 5, 100);
      undoAfter(between(random, 0, 4 * timeoutMs), () => (disk.latencyFactor = 1));
    });
  },
  // Entries, snapshots and deletions overtake a load.
  "slow-loads": (context) => {
    const { cluster, random, strength, timeoutMs, undoAfter } = context;
    startFileTasks(context);
    for (const { disk } of cluster.machines) {
      disk.stallMs = () => (happens(random, 0.3 * strength) ? between(random, 0, 2 * timeoutMs) : 0);
      undoAfter(Infinity, () => (disk.stallMs = () => 0));
    }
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
  // The node must repair itself. Corruption can stay unnoticed, so the majority never includes a disk that had any.
  "segment-rot": (context) => {
    const { cluster, random, intervalMs, repeat, undoAfter } = context;
    startFileTasks(context);
    if (startScatteredRot(context)) return;
    // The operator of whole nodes removes members and moves spaces without regard to their disks.
    const { isWhole, faults } = cluster.plan;
    if (isWhole && faults.has("members")) return;
    repeat(intervalMs / 3, () => {
      const victim = cluster.victim(random);
      const groups = isWhole ? [0] : Array.from(cluster.groups.all, ({ group }) => group);
      if (!cluster.survives((host) => host === victim || host.isLost)) return;
      if (happens(random, 0.4) && !(isWhole && faults.has("spaces")))
        return undoAfter(
          between(random, 0, 2 * intervalMs),
          victim.disk.failReads(pick(random, ["EACCES", "EIO"] as const)),
        );
      for (let left = pick(random, [1, 3, 10]); left > 0; left--) victim.disk.corruptSegment(random, groups);
      if (victim.isUp && victim.disk.hasCorruptValues && happens(random, 0.2)) victim.crash(); // it reads its log again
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
