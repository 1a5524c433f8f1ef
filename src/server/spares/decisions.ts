/** Decides which learners are spares, and which spare replaces which voter. Pure. */
import { majority, type Membership, type Millis, type NodeId } from "../../raft/mod.ts";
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
  readonly silentMs: Millis;
  /** The voters of the cluster afterwards, ascending. */
  readonly voters: readonly NodeId[];
  /** For the spaces that list the voter. The other spaces follow the cluster's voters by themselves. */
  readonly spaceChanges: readonly SpaceChange[];
}

/** A joining node is promoted as soon as it has caught up. A learner that stays for this long is meant to stay. */
const settleMs = 5000;

/** The spares that the record should list, ascending. While the setting is off, no space gets a replica that it lacks. */
export function wantedSpares({ membership, spaces, spares, joining, peers, afterMs }: Situation): readonly NodeId[] {
  const named = spaces.flatMap(({ voters }) => voters ?? []);
  const qualifies = (id: NodeId): boolean => {
    // Only voters are bound to their directories. A former voter that no spare has replaced is being removed.
    const isLeaving = membership.directories.some((binding) => binding.id === id);
    // A learner that the operator has made a voter of some spaces may have no room for the others.
    const isDedicated = named.includes(id);
    return !isLeaving && !isDedicated && !joining.includes(id) && (peers.get(id)?.caughtUpMs ?? 0) >= settleMs;
  };
  return membership.learners.filter((id) => spares.includes(id) || (afterMs !== null && qualifies(id)));
}

/**
 * The replacement that is due, if any. The spare must have responded for as long as the voter must have been silent, so
 * no node changes its role twice within that time. The nearest spare goes first, so a standby in another site is last.
 */
export function dueReplacement({ self, membership, spaces, spares, peers, afterMs }: Situation): Replacement | null {
  if (afterMs === null) return null;
  const observed = [...peers].map(([id, peer]) => ({ id, ...peer }));
  const silent = observed.find(
    ({ id, isLost, silentMs }) => membership.voters.includes(id) && isLost && silentMs >= afterMs,
  );
  const [nearest] = observed
    .filter(({ id }) => membership.learners.includes(id) && spares.includes(id))
    .filter(({ steadyMs, caughtUpMs }) => steadyMs >= afterMs && caughtUpMs !== null)
    .sort((a, b) => a.rttMs - b.rttMs);
  if (silent === undefined || nearest === undefined) return null;
  const [voter, spare] = [silent.id, nearest.id];
  const replaceIn = (ids: readonly NodeId[]): readonly NodeId[] =>
    ids.map((id) => (id === voter ? spare : id)).sort((a, b) => a - b);
  const isUp = (id: NodeId): boolean => id === self || peers.get(id)?.isLost === false;
  const spaceChanges = spaces.flatMap(({ id, voters }): SpaceChange[] => {
    if (voters === null || !voters.includes(voter) || voters.includes(spare)) return [];
    // A space without a quorum cannot move, and needs the silent voter back.
    const hasQuorum = voters.filter((each) => each !== voter && isUp(each)).length >= majority(voters.length);
    return hasQuorum ? [{ kind: "change", id, voters: replaceIn(voters) }] : [];
  });
  return { voter, spare, silentMs: silent.silentMs, voters: replaceIn(membership.voters), spaceChanges };
}
