/** Whether this node can serve linearizable requests, for the probes of every protocol. */
import type { ServiceContext } from "../context.ts";
import { hasLeft } from "../errors.ts";

/** Null if the node is ready. A disk or memory alarm does not count, because reads and deletes must still arrive. */
export function unreadyReason({
  node,
  group,
  router,
}: Pick<ServiceContext, "node" | "group" | "router">): string | null {
  const { ready, leader, removed } = node.view(group);
  const alarm = node.health.outOfService;
  if (router.isStopping) return "this node is stopping";
  if (removed) return hasLeft;
  if (alarm !== null) return `alarm ${alarm.kind}: ${alarm.message}`;
  if (ready) return null;
  return leader === null
    ? "no leader is known"
    : `the leader, node ${leader}, has not committed an entry of its term yet`;
}
