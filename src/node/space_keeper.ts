/**
 * Spreads the leadership of spaces over the nodes. Each node decides for the groups that it leads; there is no
 * coordinator whose view could be outdated.
 *
 * A look touches only groups that had a turn since the last one, unless the directory or the cluster has changed: a thousand that rest would
 * cost more than all else that an idle node does.
 */
import type { Random } from "../lib/random.ts";
import type { Spaces } from "../kv/mod.ts";
import { type GroupId, type Index, type Membership, membersOf, type Millis, type NodeId } from "../raft/mod.ts";
import type { Clock, HostedGroup } from "../replica/mod.ts";
import { groupZero, type HostedGroups } from "./hosted_groups.ts";

/** How often a node looks after the spaces that it leads. Milliseconds. */
const lookMs = 1000;
/** How many groups a node hands over at one look: slowly, for each costs a few messages and its clients a moment. */
const transfersMax = 4;
/** Leadership that was handed over stays for that long: somebody may have asked for it. Milliseconds. */
const handedOverMs = 10 * 60_000;
/** So many entries a second weigh as much as a group in which nothing happens. */
const entriesPerWeight = 20;
/** A load below is none. Entries a second. */
const loadMin = 0.2;
/** A group whose load has grown by this factor since the last look is left alone. */
const spikeFactor = 3;

/** What was seen of a group last. */
interface Seen {
  readonly hosted: HostedGroup;
  leader: NodeId | null;
  index: Index;
  /** Entries a second, at the last look and over some. */
  now: number;
  usual: number;
}

export interface SpaceKeeperPorts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly random: Random;
  readonly groups: HostedGroups;
  readonly wake: (hosted: HostedGroup) => void;
  /** Whether a node has been heard lately. */
  readonly isThere: (id: NodeId) => boolean;
}

export class SpaceKeeper {
  private readonly seen = new Map<GroupId, Seen>();
  /** The groups that the next look is about. */
  private stirred = new Set<HostedGroup>();
  /** What the last look went by: where one of them is another, the next is about all groups. */
  private directory: Spaces | null = null;
  private cluster: Membership | null = null;
  /** Whether leadership may lie unevenly. */
  private isUneven = true;
  private cancelTimer: (() => void) | null = null;
  private lookedAt: Millis = 0;

  constructor(private readonly ports: SpaceKeeperPorts) {}

  /** Begins to look; does nothing where that was done. */
  start(): void {
    if (this.cancelTimer === null) this.wait();
  }

  /** These groups had a turn: whatever has changed in them did so there. */
  onTurned(groups: readonly HostedGroup[]): void {
    for (const hosted of groups) this.stirred.add(hosted);
  }

  /** A node is there that was not, or the other way round. */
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

  /** Hands over all that this node leads: it has left the cluster, whose nodes neither reach it any more nor tell it whom the spaces want. */
  private leave(now: Millis): void {
    const { groups, wake } = this.ports;
    for (const hosted of groups.all) {
      const { role } = hosted.group.raft.view;
      if (hosted.id === groupZero || role.kind !== "leader" || role.transfer !== null) continue;
      hosted.group.transferLeader(null, now, () => undefined);
      wake(hosted);
    }
  }

  /** How much each group has written since the last look, and who leads it. */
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

  /** Hands over what makes this node lead more than another that could lead it. */
  private balance(cluster: Membership, now: Millis): void {
    const { self, isThere, wake } = this.ports;
    this.isUneven = false;
    const weights = new Map<NodeId, number>();
    for (const seen of this.seen.values())
      if (seen.leader !== null) weights.set(seen.leader, (weights.get(seen.leader) ?? 0) + weightOf(seen));
    const others = membersOf(cluster).filter((id) => id !== self && isThere(id));
    const least = Math.min(...others.map((id) => weights.get(id) ?? 0));
    if (least + 1 > (weights.get(self) ?? 0) - 1) return; // so no group of the least weight would move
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

  /** The voter that leads least, if it would still lead no more than this node; null if the group should stay. */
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
