/** Which members the group of a space should have, and the next step towards them. Pure. */

import { isJoint, type Membership, membersOf, type MembershipTarget, type NodeId, sameIds } from "../../raft/mod.ts";
import type { Space } from "../../wire/mod.ts";

/**
 * The next membership change that brings a space in line with the directory and the members of `default`; null if none
 * is possible now. New members start as learners. A voter that is no longer wanted remains a learner while it belongs
 * to the cluster: it may be needed again, and an id that has left a group can never return (rule P13).
 */
export function nextMembers(space: Space, current: Membership, cluster: Membership): MembershipTarget | null {
  if (isJoint(current) || isJoint(cluster) || current.voters.length === 0) return null;
  const nodes = membersOf(cluster);
  const mayJoin = (id: NodeId): boolean => nodes.includes(id) && !current.retired.includes(id);
  const voters = (space.voters ?? cluster.voters).filter(mayJoin);
  if (voters.length === 0) return null;
  const members = membersOf(current);
  const followers = space.voters === null ? cluster.learners.filter(mayJoin) : [];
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
