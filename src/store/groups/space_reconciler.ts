/**
 * Brings the members of the spaces that this node leads in line with the directory and the cluster's members.
 *
 * A leader changes its space only after a linearizable read of `default` that began in its current term (rule G4). A
 * node with an outdated view could otherwise move a space back to a node that is about to be removed. It promotes only
 * nodes that the directory records as holders (rule G7).
 */
import type { Spaces } from "../mod.ts";
import {
  type GroupId,
  isJoint,
  type Membership,
  type MembershipTarget,
  type NodeId,
  membersOf,
  sameIds,
} from "../../raft/mod.ts";
import { type Clock, type HostedGroup, VoterCheck } from "../../driver/mod.ts";
import type { HostedGroups } from "./hosted_groups.ts";
import { isHolder } from "./lost_spaces.ts";
import { sparesIn, sparesRecord } from "./spares_record.ts";
import { featureLevels, type Space } from "../../wire/mod.ts";

/** The committed voters of spaces, as confirmed by their leaders. */
export type SpaceVoters = ReadonlyMap<GroupId, readonly NodeId[]>;

export interface SpaceReconcilerPorts {
  readonly clock: Clock;
  readonly groups: HostedGroups;
  readonly wake: (hosted: HostedGroup) => void;
}

/** The pause between passes. It doubles while there is no progress, and is reset by any change. */
const pauseMsMin = 20;
const pauseMsMax = 500;

export class SpaceReconciler {
  /** The groups for the next pass. Idle groups are visited only if the directory or the cluster has changed. */
  private pending = new Set<HostedGroup>();
  private readonly checks = new WeakMap<HostedGroup, VoterCheck>();
  private directory: Spaces | null = null;
  private cluster: Membership | null = null;
  private sparesRevision = 0;
  private pauseMs = pauseMsMin;
  private cancelTimer: (() => void) | null = null;
  private isReading = false;
  private isStopped = false;

  constructor(private readonly ports: SpaceReconcilerPorts) {}

  afterTurn(activeGroups: readonly HostedGroup[]): void {
    const { groups } = this.ports;
    const { spaces, records } = groups.zero.group.machine.store;
    const { committedMembership } = groups.zero.group.raft.view;
    const sparesRevision = records.get(sparesRecord)?.revision ?? 0;
    const isChanged =
      spaces !== this.directory || committedMembership !== this.cluster || sparesRevision !== this.sparesRevision;
    this.sparesRevision = sparesRevision;
    this.directory = spaces;
    this.cluster = committedMembership;
    for (const hosted of isChanged ? groups.all : activeGroups) if (hosted !== groups.zero) this.pending.add(hosted);
    this.schedule(isChanged);
  }

  /**
   * Reports the spaces that this node leads and that are not in the middle of a change. Every later change of their
   * members is based on a state of `default` that is at least as recent as this call.
   */
  confirmVoters(done: (voters: SpaceVoters) => void): void {
    const { groups } = this.ports;
    const confirmed = new Map<GroupId, readonly NodeId[]>();
    this.readBarrier(groups.zero, (isCurrent) => {
      const ledGroups = [...groups.all].filter(
        (hosted) => hosted !== groups.zero && hosted.group.raft.hasCommittedAsLeader,
      );
      let waiting = ledGroups.length;
      if (!isCurrent || waiting === 0) return done(confirmed);
      for (const hosted of ledGroups) {
        this.readBarrier(hosted, (hasQuorum) => {
          const { raft } = hosted.group;
          const { membership, log, isVoter } = raft.view;
          const isStable = !isJoint(membership) && log.memberships.changedIndex <= log.commitIndex;
          if (hasQuorum && raft.hasCommittedAsLeader && isVoter && isStable)
            confirmed.set(hosted.id, membership.voters);
          if (--waiting === 0) done(confirmed);
        });
      }
    });
  }

  stop(): void {
    this.isStopped = true;
    this.cancelTimer?.();
  }

  private schedule(isUrgent: boolean): void {
    if (this.isStopped || this.pending.size === 0) return;
    if (this.cancelTimer !== null && (!isUrgent || this.pauseMs === pauseMsMin)) return;
    const { clock } = this.ports;
    this.cancelTimer?.();
    this.pauseMs = isUrgent ? pauseMsMin : Math.min(2 * this.pauseMs, pauseMsMax);
    this.cancelTimer = clock.at(clock.now() + this.pauseMs, () => {
      this.cancelTimer = null;
      if (!this.isReading) this.pass();
      this.schedule(false);
    });
  }

  private pass(): void {
    const { groups, clock, wake } = this.ports;
    this.pending = new Set([...this.pending].filter((hosted) => this.targetOf(hosted) !== null));
    const terms = [...this.pending].map((hosted) => ({ hosted, term: hosted.group.raft.view.term }));
    if (terms.length === 0) return;
    this.isReading = true;
    this.readBarrier(groups.zero, (isCurrent) => {
      this.isReading = false;
      for (const { hosted, term } of terms) {
        const { raft } = hosted.group;
        const target = isCurrent && raft.view.term === term ? this.targetOf(hosted) : null;
        if (target === null) continue;
        const isPossible = this.areVotersUp(hosted, target) && this.areVotersRecorded(hosted, target);
        this.schedule(isPossible && raft.changeMembership(target, clock.now()).ok);
        wake(hosted);
      }
    });
  }

  /** One pass starts the check of new voters, and a later pass uses its result. */
  private areVotersUp(hosted: HostedGroup, { voters }: MembershipTarget): boolean {
    const { raft } = hosted.group;
    const now = this.ports.clock.now();
    const check = this.checks.get(hosted);
    if (check?.isValid === true && !check.hasMajority && now < check.deadline) return false;
    this.checks.delete(hosted);
    if (sameIds(voters, raft.view.membership.voters) || check?.confirms(voters) === true) return true;
    this.checks.set(hosted, new VoterCheck(raft, voters, now));
    return false;
  }

  private areVotersRecorded({ id, group: { raft } }: HostedGroup, { voters }: MembershipTarget): boolean {
    const { level, spaces } = this.ports.groups.zero.group.machine.store;
    const space = spaces.byId(id);
    if (space === null || space.holders === null) return false;
    const promoted = voters.filter((node) => !raft.view.membership.voters.includes(node));
    return level < featureLevels.seals || promoted.every((node) => isHolder(space, node));
  }

  /** The next configuration of a space; null if there is none or this node does not lead the space. */
  private targetOf({ id, isStopped, group: { raft } }: HostedGroup): MembershipTarget | null {
    const zero = this.ports.groups.zero.group;
    const space = zero.machine.store.spaces.byId(id);
    if (space === null || isStopped || !raft.hasCommittedAsLeader || zero.raft.view.isRemoved) return null;
    const spares = sparesIn(zero.machine.store.records);
    return nextMembers(space, raft.view.membership, { cluster: zero.raft.view.committedMembership, spares });
  }

  /** A linearizable read without queries. `done` is deferred, because it may act on groups other than the one read. */
  private readBarrier(hosted: HostedGroup, done: (succeeded: boolean) => void): void {
    const { clock, wake } = this.ports;
    hosted.group.read(
      {
        queries: new Uint8Array(0),
        count: 0,
        done: ({ kind }) => void clock.at(clock.now(), () => done(kind === "answered" && !this.isStopped)),
      },
      "linearizable",
    );
    wake(hosted);
  }
}

/**
 * The next membership change that brings a space in line with the directory and the members of `default`; null if none
 * is possible now. New members start as learners. A space that follows the cluster has all of its learners, and any
 * other space has the spares. A voter that is no longer wanted remains a learner while it belongs to the cluster: it may
 * be needed again, and an id that has left a group can never return (rule P13).
 */
function nextMembers(
  space: Space,
  current: Membership,
  { cluster, spares }: { readonly cluster: Membership; readonly spares: readonly NodeId[] },
): MembershipTarget | null {
  if (isJoint(current) || isJoint(cluster) || current.voters.length === 0) return null;
  const nodes = membersOf(cluster);
  const mayJoin = (id: NodeId): boolean => nodes.includes(id) && !current.retired.includes(id);
  const voters = (space.voters ?? cluster.voters).filter(mayJoin);
  if (voters.length === 0) return null;
  const members = membersOf(current);
  const followers = cluster.learners.filter((id) => mayJoin(id) && (space.voters === null || spares.includes(id)));
  const missing = [...voters, ...followers].filter((id) => !members.includes(id));
  if (missing.length > 0)
    return { voters: current.voters, learners: ascending([...current.learners, ...missing]), servers: [] };
  const learners = members.filter((id) => nodes.includes(id) && !voters.includes(id));
  if (sameIds(voters, current.voters) && sameIds(learners, current.learners)) return null;
  return { voters, learners, servers: [] };
}

function ascending(ids: readonly NodeId[]): readonly NodeId[] {
  return [...new Set(ids)].sort((a, b) => a - b);
}
