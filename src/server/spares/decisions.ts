/** Decides which learners are spares, and which spare replaces which voter. Pure. */
import { assert } from "../../lib/assert.ts";
import { isJoint, majority, type Membership, type Millis, type NodeId } from "../../raft/mod.ts";
import type { Space, SpaceChange } from "../../wire/mod.ts";
import type { PeerObservation } from "./peer_observer.ts";

/** What the leader of `default` knows while no change of members is in progress. */
export interface Situation {
  readonly self: NodeId;
  readonly membership: Membership;
  readonly spaces: readonly Space[];
  /** The recorded spares. */
  readonly spares: readonly NodeId[];
  /** The learners that will promote themselves. */
  readonly joining: readonly NodeId[];
  readonly peers: ReadonlyMap<NodeId, PeerObservation>;
  /** The setting `replace_voter_after`; null if it is off. */
  readonly afterMs: Millis | null;
}

export interface Replacement {
  readonly voter: NodeId;
  readonly spare: NodeId;
  /** `stalled`: the voter responds, but stores nothing. */
  readonly failure: "silent" | "stalled";
  /** For how long the leader has observed that failure. */
  readonly failedMs: Millis;
  /** The voters of the cluster afterwards, ascending. */
  readonly voters: readonly NodeId[];
  /** For the spaces that list the voter. The other spaces follow the cluster's voters by themselves. */
  readonly spaceChanges: readonly SpaceChange[];
}

/** A joining node is promoted as soon as it has caught up. A learner that stays for this long is meant to stay. */
const settleMs = 5000;

/** The spares that the record should list, ascending. While the setting is off, no space gets a replica that it lacks. */
export function wantedSpares(situation: Situation): readonly NodeId[] {
  const { spares, peers, afterMs } = situation;
  const hasSettled = (id: NodeId): boolean => afterMs !== null && (peers.get(id)?.caughtUpMs ?? 0) >= settleMs;
  return eligibleLearners(situation).filter((id) => spares.includes(id) || hasSettled(id));
}

/** The spares, and the learners that become spares once they have caught up. */
export function eligibleLearners({
  membership,
  spaces,
  spares,
  joining,
}: Pick<Situation, "membership" | "spaces" | "spares" | "joining">): readonly NodeId[] {
  const named = spaces.flatMap(({ voters }) => voters ?? []);
  const qualifies = (id: NodeId): boolean => {
    // Only voters are bound to their directories. A former voter that no spare has replaced is being removed.
    const isLeaving = membership.directories.some((binding) => binding.id === id);
    // A learner that the operator has made a voter of some spaces may have no room for the others.
    const isDedicated = named.includes(id);
    return !isLeaving && !isDedicated && !joining.includes(id);
  };
  return membership.learners.filter((id) => spares.includes(id) || qualifies(id));
}

/**
 * The replacement that is due, if any. The spare must have responded for as long as the voter must have failed, so
 * no node changes its role twice within that time. The nearest spare goes first, so a standby in another site is last.
 */
export function dueReplacement({ self, membership, spaces, spares, peers, afterMs }: Situation): Replacement | null {
  assert(!isJoint(membership), "a replacement is considered during a change of members");
  assert(!peers.has(self), "the leader observes itself");
  if (afterMs === null) return null;
  const observed = [...peers].map(([id, peer]) => ({ id, ...peer }));
  const isSilent = ({ isLost, silentMs }: PeerObservation): boolean => isLost && silentMs >= afterMs;
  const failed = observed.find(
    (peer) => membership.voters.includes(peer.id) && (isSilent(peer) || peer.stalledMs >= afterMs),
  );
  const [nearest] = observed
    .filter(({ id }) => membership.learners.includes(id) && spares.includes(id))
    .filter(({ steadyMs, caughtUpMs }) => steadyMs >= afterMs && caughtUpMs !== null)
    .sort((a, b) => a.rttMs - b.rttMs);
  if (failed === undefined || nearest === undefined) return null;
  const [voter, spare] = [failed.id, nearest.id];
  assert(spare !== voter, "the failed voter is its own spare");
  assert(!nearest.isLost, "a silent spare was chosen");
  assert(!nearest.isStalled, "a stalled spare was chosen");
  const replaceIn = (ids: readonly NodeId[]): readonly NodeId[] => {
    const replaced = new Set(ids.map((id) => (id === voter ? spare : id)));
    assert(replaced.size === ids.length, "a replacement changes the number of voters");
    assert(!replaced.has(voter), "a replacement keeps the failed voter");
    return [...replaced].sort((a, b) => a - b);
  };
  const isUp = (id: NodeId): boolean =>
    id === self || observed.some((peer) => peer.id === id && !peer.isLost && !peer.isStalled);
  const spaceChanges = spaces.flatMap(({ id, voters }): SpaceChange[] => {
    if (voters === null || !voters.includes(voter) || voters.includes(spare)) return [];
    // A space without a quorum cannot move, and needs the failed voter back.
    const hasQuorum = voters.filter((each) => each !== voter && isUp(each)).length >= majority(voters.length);
    return hasQuorum ? [{ kind: "change", id, voters: replaceIn(voters) }] : [];
  });
  const [failure, failedMs] = isSilent(failed)
    ? ["silent" as const, failed.silentMs]
    : ["stalled" as const, failed.stalledMs];
  return { voter, spare, failure, failedMs, voters: replaceIn(membership.voters), spaceChanges };
}
