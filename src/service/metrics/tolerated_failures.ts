/** How far a cluster is from losing its majority, as its leader sees it. */
import type { NodeStatus, PeerStatus } from "../../node/mod.ts";

/** What a peer that still counts towards a majority may be doing. */
const counting: readonly PeerStatus["state"][] = ["probe", "replicate", "snapshot"];

/** Null on any node but the leader. While the voters change, both majorities are needed, and the weaker one decides. */
export function toleratedFailures({
  role,
  node_id,
  members,
  peers,
}: Pick<NodeStatus, "role" | "node_id" | "members" | "peers">): number | null {
  if (role !== "leader") return null;
  const serving = new Set([
    node_id,
    ...peers.flatMap(({ id, active, state }) => (active && counting.includes(state) ? [id] : [])),
  ]);
  const spare = [members.voters, members.outgoing]
    .filter((voters) => voters.length > 0)
    .map((voters) => voters.filter((id) => serving.has(id)).length - (Math.floor(voters.length / 2) + 1));
  return Math.max(0, Math.min(...spare));
}
