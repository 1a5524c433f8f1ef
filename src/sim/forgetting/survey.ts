/** What the running nodes tell `node repair` about one space. Follows `replicasOf` in src/recovery/repair.ts. */
import { type GroupId, type Membership, membersOf, newMembership, type NodeId, votersOf } from "../../raft/mod.ts";
import type { OtherReplica, SpaceFacts } from "../../recovery/repair_plan.ts";
import type { Node } from "../../store/groups/mod.ts";
import { isQuorum } from "../checks/quorums.ts";
import type { Cluster } from "../world/cluster.ts";

export interface Survey extends Pick<SpaceFacts, "others" | "responding" | "leader"> {
  readonly known: Membership;
  readonly isMember: boolean;
  /** Whether every other voter responds. */
  readonly isComplete: boolean;
}

/** Node `id` must be down. Null while the repair would wait for a leader or for a voter. */
export function surveySpace(cluster: Cluster, group: GroupId, id: NodeId): Survey | null {
  const nodes = cluster.hosts.flatMap(({ node, isAsleep }) => (isAsleep ? [] : (node ?? [])));
  const hosts = nodes
    .filter((node) => node.hosts(group))
    .sort((a, b) => b.view(group).term - a.view(group).term || b.view(group).appliedIndex - a.view(group).appliedIndex);
  const leader = nodes.find((node) => node === cluster.leaderOf(group)?.node) ?? null;
  const known = (leader ?? hosts[0])?.inspect(group).membership ?? listedVoters(nodes, group);
  if (known === null) return null;
  const responding = nodes.map((node) => node.id);
  const survey = {
    others: hosts.map((node) => replicaOf(node, group)),
    responding,
    known,
    isMember: membersOf(known).includes(id),
    isComplete: votersOf(known).every((voter) => voter === id || responding.includes(voter)),
  };
  const waiting = hosts.filter((node) => node.inspect(group).floor !== null && node.view(group).leader === null);
  const mayVote = (voter: NodeId): boolean => voter !== id && !waiting.some((node) => node.id === voter);
  if (!survey.isMember || !isQuorum(known, mayVote)) return { ...survey, leader: null };
  // The download is a linearizable read, which a replaced leader cannot serve.
  const isConfirmed = leader !== null && hosts.every((node) => node.view(group).term <= leader.view(group).term);
  return isConfirmed && survey.isComplete ? { ...survey, leader: leader.id } : null;
}

/** The voters according to the newest directory of spaces. */
function listedVoters(nodes: readonly Node[], group: GroupId): Membership | null {
  const [newest] = nodes.toSorted((a, b) => b.view(0).appliedIndex - a.view(0).appliedIndex);
  const voters = newest?.locate(group) ?? [];
  return voters.length === 0 ? null : newMembership({ voters });
}

/** The status of a node that hosts the group. */
export function replicaOf(node: Node, group: GroupId): OtherReplica {
  const { id, term, log, membership, floor } = node.inspect(group);
  return {
    id,
    term,
    last: log.last,
    commitIndex: log.commitIndex,
    appliedIndex: node.view(group).appliedIndex,
    members: membership,
    isWaiting: floor !== null,
  };
}
