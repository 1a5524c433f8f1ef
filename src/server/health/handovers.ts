/** Transfers the leadership of groups away from a node that cannot serve them. The next report repeats a failed transfer. */
import type { GroupId, NodeId } from "../../raft/mod.ts";
import type { Node } from "../../store/groups/mod.ts";

/**
 * A node whose access policy is out of date serves no request, so it hands the spaces that it leads to other voters.
 * `policies` has the policy stamp of each reachable peer that has caught up.
 */
export function transferSpacesIfStale(node: Node, policies: ReadonlyMap<NodeId, number>): void {
  const newest = Math.max(0, ...policies.values());
  const isIsolated = node.view(0).leader === null && newest > node.rules(0).revision;
  if (node.catchUpOf(0) === "current" && !isIsolated) return;
  for (const group of node.ledGroups) if (group !== 0) transfer(node, group, (id) => policies.get(id) === newest);
}

/**
 * A leader steps down only in the groups that wait for its disk (rule P16). In an idle group it would stay, and neither be
 * replaced by a spare nor follow a change of members. It waits twice as long, so that the reports of the other voters
 * arrive first: on a shared disk, none of them could win the election.
 */
export function transferGroupsIfStalled(node: Node): void {
  if (node.health.stalledMs(node.id) < 2 * node.inspect(0).diskStallMs) return;
  for (const group of node.ledGroups) transfer(node, group, (id) => node.health.stalledMs(id) === 0);
}

function transfer(node: Node, group: GroupId, isEligible: (id: NodeId) => boolean): void {
  const { role, membership } = node.inspect(group);
  if (role.kind !== "leader" || role.transfer !== null) return;
  const to = membership.voters.find((id) => isEligible(id) && role.progress.get(id)?.isLost === false);
  if (to !== undefined) node.transferLeader(group, to, () => undefined);
}
