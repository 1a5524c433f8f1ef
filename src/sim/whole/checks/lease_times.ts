/** Checks that a leader ends each lease when its time is over, and gives a lease of the etcd API a new TTL (U13). */
import type { Index } from "../../../raft/mod.ts";
import type { Store } from "../../../store/mod.ts";
import type { Node } from "../../../store/groups/mod.ts";
import type { WatchedGroup } from "../../checks/watched_groups.ts";
import type { Lease } from "../../model/reference_store.ts";
import { driftMax } from "../../run/plan.ts";
import { check } from "../../run/violation.ts";
import type { Cluster } from "../../world/cluster.ts";
import type { CallWorld } from "./calls.ts";
import { defaultSpace } from "../../../wire/mod.ts";

export const leasePollMs = 100;
/** How often a leader that is awake and has nothing in flight may be seen with an overdue lease. */
const idlePollsMax = 3;

export class LeaseTimes {
  /** When each replica applied each entry. A snapshot replaces the key, and stands for the entries before `first`. */
  private readonly applied = new WeakMap<object, { readonly first: Index; readonly times: number[] }>();
  /** By group and term: when the leader was first seen, and how often it was idle with each overdue lease. */
  private readonly terms = new Map<string, { readonly seenAt: number; readonly overdue: Map<Lease, number> }>();

  constructor(private readonly world: Pick<Cluster, "timeline" | "up" | "groups"> & Pick<CallWorld, "isCalm">) {}

  onApplied(index: Index, { leaseIndex }: Store): void {
    const known = this.applied.get(leaseIndex) ?? { first: index, times: [] };
    known.times.push(this.world.timeline.now);
    this.applied.set(leaseIndex, known);
  }

  onExpired(group: number, term: number, { id, restarts, ttlMs, remainingMs }: Lease): void {
    // Without a checkpoint, each restart of the cluster would give the lease its whole TTL again.
    const needsCheckpoint = !restarts && remainingMs === ttlMs && group === 0 && this.world.isCalm(defaultSpace);
    check(!needsCheckpoint, "U13", () => `the log never recorded the remaining time of lease ${id}`);
    const ledMs = this.world.timeline.now - (this.terms.get(`${group} ${term}`)?.seenAt ?? -Infinity) + leasePollMs;
    const isDue = !restarts || ledMs * (1 + driftMax) >= remainingMs;
    check(isDue, "U13", () => `the etcd lease ${id} of ${remainingMs} ms ended ${ledMs} ms after an election`);
  }

  poll(): void {
    for (const watched of this.world.groups.all) {
      for (const { node, isAsleep } of this.world.up)
        if (node?.hasReplica(watched.group) === true) this.checkReplica(watched, node, isAsleep);
    }
  }

  private checkReplica({ group, reference }: WatchedGroup, node: Node, isAsleep: boolean): void {
    const { role, term, log } = node.inspect(group);
    if (role.kind !== "leader") return;
    const { now } = this.world.timeline;
    const leadership = this.terms.get(`${group} ${term}`) ?? { seenAt: now, overdue: new Map<Lease, number>() };
    this.terms.set(`${group} ${term}`, leadership);
    if (isAsleep || role.transfer !== null || !node.hosts(group)) return;
    const applied = this.applied.get(node.leasesOf(group));
    if (applied === undefined || node.view(group).appliedIndex < log.lastIndex) return;
    for (const lease of reference.stateAt(reference.positionOf(log.lastIndex)).leases.values()) {
      const learnedAt = applied.times[Math.max(0, lease.recordedIndex - applied.first)] ?? now;
      const lateMs =
        now - Math.max(learnedAt, lease.restarts ? leadership.seenAt : 0) - lease.remainingMs * (1 + driftMax);
      if (lateMs <= 0) continue;
      const polls = (leadership.overdue.get(lease) ?? 0) + 1;
      leadership.overdue.set(lease, polls);
      check(polls <= idlePollsMax, "U13", () => `n${node.id} has not ended lease ${lease.id}, due ${lateMs} ms ago`);
    }
  }
}
