/** Whether this node can serve linearizable requests, for the probes of every protocol. */
import type { ServiceContext } from "../context.ts";
import { removedReason } from "../errors.ts";
import { groupZero } from "../group.ts";

/** Null if the node is ready. A disk or memory alarm does not count, because reads and deletes must still arrive. */
export function unreadyReason({
  node,
  group,
  router,
  access,
}: Pick<ServiceContext, "node" | "group" | "router" | "access">): string | null {
  const { ready, leader, removed } = node.view(group);
  const alarm = node.health.outOfService;
  if (router.isStopping) return "this node is stopping";
  if (removed) return removedReason;
  if (alarm !== null) return `alarm ${alarm.kind}: ${alarm.message}`;
  const hasCaughtUp = access.freshness.hasCaughtUp(group);
  if (ready && hasCaughtUp) return null;
  if (!hasCaughtUp && (leader !== null || node.view(groupZero).appliedIndex < node.status(groupZero).commit_index))
    return "this node is still catching up with the cluster";
  return leader === null
    ? "no leader is known"
    : `the leader, node ${leader}, has not committed an entry of its term yet`;
}
