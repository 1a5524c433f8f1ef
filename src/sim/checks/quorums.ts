/** The simulator's quorum arithmetic, derived from the definition and sharing no code with the Raft core. */
import type { Membership, NodeId } from "../../raft/mod.ts";

/** The voter sets that each need a majority: two in a joint configuration, otherwise one. */
export function halvesOf({ voters, outgoing }: Membership): readonly (readonly NodeId[])[] {
  return outgoing.length === 0 ? [voters] : [voters, outgoing];
}

/** Whether `agrees` holds for a majority of `voters`. An empty set has no majority. */
export function isMajority(voters: readonly NodeId[], agrees: (id: NodeId) => boolean): boolean {
  return 2 * voters.filter(agrees).length > voters.length;
}

/** Whether the nodes for which `agrees` holds form a quorum of `membership`. */
export function isQuorum(membership: Membership, agrees: (id: NodeId) => boolean): boolean {
  return halvesOf(membership).every((half) => isMajority(half, agrees));
}

/** Whether every quorum of `one` intersects every quorum of `other`. Exponential in the number of voters. */
export function quorumsIntersect(one: Membership, other: Membership): boolean {
  const ids = [...new Set([...halvesOf(one), ...halvesOf(other)].flat())];
  for (let set = 0; set < 2 ** ids.length; set++) {
    const isIn = (id: NodeId): boolean => ((set >> ids.indexOf(id)) & 1) === 1;
    if (isQuorum(one, isIn) && isQuorum(other, (id) => !isIn(id))) return false;
  }
  return true;
}
