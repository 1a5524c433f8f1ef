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
const balanceIntervalMs = 1000;
/** The maximum number of leadership transfers per pass. Each costs a few messages and briefly delays clients. */
const transfersMax = 4;
/** Transferred leadership is not moved again for this long, because an operator may have requested it. Milliseconds. */
const transferCooldownMs = 10 * 60_000;
/** A load of this many entries per second weighs as much as one idle group. */
const entriesPerWeight = 20;
/** A lower load counts as zero. Entries per second. */
const loadMin = 0.2;
/** A group whose load has grown by this factor since the last pass is not moved. */
const spikeFactor = 3;

/** The latest measurement of a group. */
interface LoadSample {
  readonly hosted: HostedGroup;
  leader: NodeId | null;
  index: Index;
  /** Entries per second: in the last pass, and averaged over several passes. */
  now: number;
  averageRate: number;
}

export interface LeaderBalancerPorts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly random: Random;
  readonly groups: HostedGroups;
  readonly wake: (hosted: HostedGroup) => void;
  /** Whether a heartbeat from the node arrived recently, and its disk works. */
  readonly isAlive: (id: NodeId) => boolean;
}

export class LeaderBalancer {
  private readonly samples = new Map<GroupId, LoadSample>();
  /** The groups that the next pass visits. */
  private dirty = new Set<HostedGroup>();
  /** The inputs of the last pass. If any of them changes, the next pass visits all groups. */
  private directory: Spaces | null = null;
  private cluster: Membership | null = null;
  /** Whether leadership may be unbalanced. */
  private isUnbalanced = true;
  private cancelTimer: (() => void) | null = null;
  private lastPassAt: Millis = 0;

  constructor(private readonly ports: LeaderBalancerPorts) {}

  /** Starts the periodic passes. Idempotent. */
  start(): void {
    if (this.cancelTimer === null) this.schedulePass();
  }

  /** Marks groups that had a turn. A group's state changes only during its turns. */
  afterTurn(groups: readonly HostedGroup[]): void {
    for (const hosted of groups) this.dirty.add(hosted);
  }

  /** Called when a peer appears or is lost. */
  onPeersChanged(): void {
    this.isUnbalanced = true;
  }

  stop(): void {
    this.cancelTimer?.();
  }

  private schedulePass(): void {
    const { clock, random } = this.ports;
    this.lastPassAt = clock.now();
    this.cancelTimer = clock.at(this.lastPassAt + balanceIntervalMs / 2 + random.integer(0, balanceIntervalMs), () => {
      this.runPass();
      this.schedulePass();
    });
  }

  private runPass(): void {
    const now = this.ports.clock.now();
    const { groups } = this.ports;
    const { isRemoved, committedMembership: cluster } = groups.zero.group.raft.view;
    if (isRemoved) return this.transferAll(now);
    const { spaces } = groups.zero.group.machine.store;
    const visited = spaces === this.directory && cluster === this.cluster ? this.dirty : new Set(groups.all);
    this.dirty = new Set();
    this.directory = spaces;
    this.cluster = cluster;
    this.measure(visited, now);
    if (this.isUnbalanced) this.balance(cluster, now);
  }

  /**
   * Transfers all leadership away from this node after it has left the cluster. The other nodes no longer contact it or
   * send it changes to the members of spaces.
   */
  private transferAll(now: Millis): void {
    const { groups, wake } = this.ports;
    for (const hosted of groups.all) {
      const { role } = hosted.group.raft.view;
      if (hosted.id === groupZero || role.kind !== "leader" || role.transfer !== null) continue;
      hosted.group.transferLeader(null, now, () => undefined);
      wake(hosted);
    }
  }

  /** Records each group's leader, and how much the group has written since the last pass. */
  private measure(visited: ReadonlySet<HostedGroup>, now: Millis): void {
    const seconds = Math.max(1, now - this.lastPassAt) / 1000;
    for (const hosted of visited) {
      const { log, leader } = hosted.group.raft.view;
      const sample = this.samples.get(hosted.id);
      if (sample?.leader !== leader) this.isUnbalanced = true;
      if (sample === undefined)
        this.samples.set(hosted.id, { hosted, leader, index: log.commitIndex, now: 0, averageRate: 0 });
      else sample.leader = leader;
    }
    for (const [id, sample] of this.samples) {
      const { hosted } = sample;
      if (hosted.isStopped) this.samples.delete(id);
      const wasBusy = sample.averageRate > 0;
      if (!wasBusy && !visited.has(hosted)) continue;
      const commitIndex = visited.has(hosted) ? hosted.group.raft.view.log.commitIndex : sample.index;
      sample.now = (commitIndex - sample.index) / seconds;
      sample.averageRate += (sample.now - sample.averageRate) / 8;
      sample.index = commitIndex;
      if (sample.averageRate < loadMin) sample.averageRate = 0;
      if (wasBusy || sample.averageRate > 0) this.isUnbalanced = true;
    }
  }

  /** Transfers groups while this node leads more than another eligible node. */
  private balance(cluster: Membership, now: Millis): void {
    const { self, isAlive, wake } = this.ports;
    this.isUnbalanced = false;
    const weights = new Map<NodeId, number>();
    for (const sample of this.samples.values())
      if (sample.leader !== null) weights.set(sample.leader, (weights.get(sample.leader) ?? 0) + weightOf(sample));
    const others = membersOf(cluster).filter((id) => id !== self && isAlive(id));
    const least = Math.min(...others.map((id) => weights.get(id) ?? 0));
    if (least + 1 > (weights.get(self) ?? 0) - 1) return; // not even the lightest group would move
    let left = transfersMax;
    for (const sample of this.samples.values()) {
      const { hosted, leader } = sample;
      if (leader !== self || hosted.id === groupZero) continue;
      const to = this.findTransferTarget(sample, weights, now);
      if (to === null) continue;
      const weight = weightOf(sample);
      weights.set(self, (weights.get(self) ?? 0) - weight);
      weights.set(to, (weights.get(to) ?? 0) + weight);
      hosted.group.transferLeader(to, now, () => undefined);
      wake(hosted);
      this.isUnbalanced = true;
      if (--left === 0) return;
    }
  }

  /**
   * The least loaded voter, if its load after the transfer would not exceed this node's; null if the group should stay.
   */
  private findTransferTarget(sample: LoadSample, weights: ReadonlyMap<NodeId, number>, now: Millis): NodeId | null {
    const { self, isAlive } = this.ports;
    const { role, membership } = sample.hosted.group.raft.view;
    if (role.kind !== "leader" || role.transfer !== null) return null;
    if (role.electedByTransfer && now - role.since < transferCooldownMs) return null;
    if (sample.now > entriesPerWeight && sample.now > spikeFactor * sample.averageRate) return null;
    const others = membership.voters.filter(
      (id) => id !== self && isAlive(id) && role.progress.get(id)?.needsRepair !== true,
    );
    const [to] = others.toSorted((a, b) => (weights.get(a) ?? 0) - (weights.get(b) ?? 0));
    if (to === undefined) return null;
    const weight = weightOf(sample);
    return (weights.get(to) ?? 0) + weight <= (weights.get(self) ?? 0) - weight ? to : null;
  }
}

function weightOf({ averageRate }: LoadSample): number {
  return 1 + averageRate / entriesPerWeight;
}
