/** How far a cluster is from losing its majority, as its leader sees it. */
import { replicating, spareVoters } from "../../api/cluster_health.ts";
import type { NodeStatus } from "../../store/groups/mod.ts";

/** Null on any node but the leader. */
export function toleratedFailures(status: Pick<NodeStatus, "role" | "node_id" | "members" | "peers">): number | null {
  return status.role === "leader" ? Math.max(0, spareVoters(status.members, replicating(status))) : null;
}
