/** Collects the status of every cluster member, for decisions that depend on all of them. */
import type { NodeId } from "../../raft/mod.ts";
import { type Call, remainingMs } from "../call.ts";
import { groupZero } from "../group.ts";
import { statusJson } from "./status_json.ts";
import { memberIds } from "../../api/cluster_view.ts";
import type { NodeReport } from "../../api/node_status.ts";

export interface MemberStatus {
  readonly id: NodeId;
  /** The response to `GET /api/status`; null if the node does not respond in time. */
  readonly status: NodeReport | null;
}

/** The timeout for a member that Raft reports as inactive. Other members get half of the caller's remaining time. */
const inactiveTimeoutMs = 1000;

/** Includes this node. Queries the service ports of the other members in parallel. */
export function statusOfMembers(call: Call): Promise<readonly MemberStatus[]> {
  const { node } = call.context;
  const own = node.status(groupZero);
  const timeoutMs = remainingMs(call) / 2;
  return Promise.all(
    memberIds(own.members).map(async (id) => {
      if (id === node.id) return { id, status: statusJson(own) };
      const server = node.servers.find((other) => other.id === id);
      const isInactive = own.peers.some((peer) => peer.id === id && !peer.active);
      const limitMs = isInactive ? Math.min(inactiveTimeoutMs, timeoutMs) : timeoutMs;
      const result = server && (await call.context.router.http.statusOf(server, { timeoutMs: limitMs }));
      return { id, status: result?.value ?? null };
    }),
  );
}
