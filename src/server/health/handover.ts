/** A node whose access policy is out of date serves no request, so it hands the spaces that it leads to other voters. */
import type { Node } from "../../store/groups/mod.ts";
import type { NodeId } from "../../raft/mod.ts";

/** `policies` has the policy stamp of each reachable peer that has caught up. */
export function handOverSpaces(node: Node, policies: ReadonlyMap<NodeId, number>): void {
  const newest = Math.max(0, ...policies.values());
  const isCutOff = node.view(0).leader === null && newest > node.rules(0).revision;
  if (node.catchUpOf(0) === "current" && !isCutOff) return;
  for (const group of node.ledGroups) {
    const { role, membership } = node.inspect(group);
    if (group === 0 || role.kind !== "leader" || role.transfer !== null) continue;
    const to = membership.voters.find((id) => policies.get(id) === newest && role.progress.get(id)?.isLost === false);
    if (to !== undefined) node.transferLeader(group, to, () => undefined); // the next report repeats a failed transfer
  }
}
