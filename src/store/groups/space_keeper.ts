/**
 * Balances the leadership of spaces across the nodes. Each node decides for the groups that it leads, so there is no
 * coordinator with a possibly stale view.
 *
 * A pass visits only groups that were active since the previous pass, unless the directory or the cluster has changed.
 * Visiting a thousand quiescent groups would dominate the CPU use of an idle node.
 */
import type { Random } from "../../lib/random.ts";
import type { Spaces } from "../mod.ts";
import { type GroupId, type Index, type Membership, membersOf, type Millis, type NodeId } from "../../raft/mod.ts";
import type { Clock, HostedGroup } from "../../driver/mod.ts";
import { groupZero, type HostedGroups } from "./hosted_groups.ts";

/** The interval between balancing passes. Milliseconds. */
const lookMs = 1000;
/** The maximum number of leadership transfers per pass. Each costs a few messages and briefly delays clients. */
const transfersMax = 4;
/** Transferred leadership is not moved again for this long, because an operator may have requested it. Milliseconds. */
const handedOverMs = 10 * 60_000;
/** A load of this many entries per second weighs as much as one idle group. */
const entriesPerWeight = 20;
/** A lower load counts as zero. Entries per second. */
const loadMin = 0.2;
/** A group whose load has grown by this factor since the last pass is not moved. */
const spikeFactor = 3;

/** The latest measurement of a group. */
interface Seen {
  readonly hosted: HostedGroup;
  leader: NodeId | null;
  index: Index;
  /** Entries per second: in the last pass, and averaged over several passes. */
  now: number;
  usual: number;
}

export interface SpaceKeeperPorts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly random: Random;
  readonly groups: HostedGroups;
  readonly wake: (hosted: HostedGroup) => void;
  /** Whether a heartbeat from the node arrived recently. */
  readonly isThere: (id: NodeId) => boolean;
}

export class SpaceKeeper {
  private readonly seen = new Map<GroupId, Seen>();
  /** The groups that the next pass visits. */
  private stirred = new Set<HostedGroup>();
  /** The inputs of the last pass. If any of them changes, the next pass visits all groups. */
  private directory: Spaces | null = null;
  private cluster: Membership | null = null;
  /** Whether leadership may be unbalanced. */
  private isUneven = true;
  private cancelTimer: (() => void) | null = null;
  private lookedAt: Millis = 0;

  constructor(private readonly ports: SpaceKeeperPorts) {}

  /** Starts the periodic passes. Idempotent. */
  start(): void {
    if (this.cancelTimer === null) this.wait();
  }

  /** Marks groups that had a turn. A group's state changes only during its turns. */
  onTurned(groups: readonly HostedGroup[]): void {
    for (const hosted of groups) this.stirred.add(hosted);
  }

  /** Called when a peer appears or is lost. */
  onPeers(): void {
    this.isUneven = true;
  }

  stop(): void {
    this.cancelTimer?.();
  }

  private wait(): void {
    const { clock, random } = this.ports;
    this.lookedAt = clock.now();
    this.cancelTimer = clock.at(this.lookedAt + lookMs / 2 + random.integer(0, lookMs), () => {
      this.look();
      this.wait();
    });
  }

  private look(): void {
    const now = this.ports.clock.now();
    const { groups } = this.ports;
    const { isRemoved, committedMembership: cluster } = groups.zero.group.raft.view;
    if (isRemoved) return this.leave(now);
    const { spaces } = groups.zero.group.machine.store;
    const looked = spaces === this.directory && cluster === this.cluster ? this.stirred : new Set(groups.all);
    this.stirred = new Set();
    this.directory = spaces;
    this.cluster = cluster;
    this.measure(looked, now);
    if (this.isUneven) this.balance(cluster, now);
  }

  /**
   * Transfers all leadership away from this node after it has left the cluster. The other nodes no longer contact it or
   * send it changes to the members of spaces.
   */
  private leave(now: Millis): void {
    const { groups, wake } = this.ports;
    for (const hosted of groups.all) {
      const { role } = hosted.group.raft.view;
      if (hosted.id === groupZero || role.kind !== "leader" || role.transfer !== null) continue;
      hosted.group.transferLeader(null, now, () => undefined);
      wake(hosted);
    }
  }

  /** Records each group's leader, and how much the group has written since the last pass. */
  private measure(looked: ReadonlySet<HostedGroup>, now: Millis): void {
    const seconds = Math.max(1, now - this.lookedAt) / 1000;
    for (const hosted of looked) {
      const { log, leader } = hosted.group.raft.view;
      const seen = this.seen.get(hosted.id);
      if (seen?.leader !== leader) this.isUneven = true;
      if (seen === undefined) this.seen.set(hosted.id, { hosted, leader, index: log.commitIndex, now: 0, usual: 0 });
      else seen.leader = leader;
    }
    for (const [id, seen] of this.seen) {
      const { hosted } = seen;
      if (hosted.isGone) this.seen.delete(id);
      const wasBusy = seen.usual > 0;
      if (!wasBusy && !looked.has(hosted)) continue;
      const commitIndex = looked.has(hosted) ? hosted.group.raft.view.log.commitIndex : seen.index;
      seen.now = (commitIndex - seen.index) / seconds;
      seen.usual += (seen.now - seen.usual) / 8;
      seen.index = commitIndex;
      if (seen.usual < loadMin) seen.usual = 0;
      if (wasBusy || seen.usual > 0) this.isUneven = true;
    }
  }

  /** Transfers groups while this node leads more than another eligible node. */
  private balance(cluster: Membership, now: Millis): void {
    const { self, isThere, wake } = this.ports;
    this.isUneven = false;
    const weights = new Map<NodeId, number>();
    for (const seen of this.seen.values())
      if (seen.leader !== null) weights.set(seen.leader, (weights.get(seen.leader) ?? 0) + weightOf(seen));
    const others = membersOf(cluster).filter((id) => id !== self && isThere(id));
    const least = Math.min(...others.map((id) => weights.get(id) ?? 0));
    if (least + 1 > (weights.get(self) ?? 0) - 1) return; // not even the lightest group would move
    let left = transfersMax;
    for (const seen of this.seen.values()) {
      const { hosted, leader } = seen;
      if (leader !== self || hosted.id === groupZero) continue;
      const to = this.lighterVoter(seen, weights, now);
      if (to === null) continue;
      const weight = weightOf(seen);
      weights.set(self, (weights.get(self) ?? 0) - weight);
      weights.set(to, (weights.get(to) ?? 0) + weight);
      hosted.group.transferLeader(to, now, () => undefined);
      wake(hosted);
      this.isUneven = true;
      if (--left === 0) return;
    }
  }

  /**
   * The least loaded voter, if its load after the transfer would not exceed this node's; null if the group should stay.
   */
  private lighterVoter(seen: Seen, weights: ReadonlyMap<NodeId, number>, now: Millis): NodeId | null {
    const { self, isThere } = this.ports;
    const { role, membership } = seen.hosted.group.raft.view;
    if (role.kind !== "leader" || role.transfer !== null) return null;
    if (role.wasHandedOver && now - role.since < handedOverMs) return null;
    if (seen.now > entriesPerWeight && seen.now > spikeFactor * seen.usual) return null;
    const others = membership.voters.filter((id) => id !== self && isThere(id));
    const [to] = others.toSorted((a, b) => (weights.get(a) ?? 0) - (weights.get(b) ?? 0));
    if (to === undefined) return null;
    const weight = weightOf(seen);
    return (weights.get(to) ?? 0) + weight <= (weights.get(self) ?? 0) - weight ? to : null;
  }
}

function weightOf({ usual }: Seen): number {
  return 1 + usual / entriesPerWeight;
}
