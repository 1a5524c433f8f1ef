/** What every member of the cluster says of itself, for decisions that need all of them. */
import { isRecord } from "../../lib/json.ts";
import type { NodeId } from "../../raft/mod.ts";
import { type Call, remainingMs } from "../call.ts";
import { groupZero } from "../group.ts";
import { statusJson } from "./status_json.ts";

export interface MemberStatus {
  readonly id: NodeId;
  /** As `GET /api/status` has it; null where the node does not answer in time. */
  readonly status: Readonly<Record<string, unknown>> | null;
}

/** The timeout for a member that Raft reports as inactive. Other members get half of the caller's remaining time. */
const inactiveTimeoutMs = 1000;

/** This node included. Each is asked at its service port, all at once. */
export function statusOfMembers(call: Call): Promise<readonly MemberStatus[]> {
  const { node } = call.context;
  const own = node.status(groupZero);
  const { voters, outgoing, learners } = own.members;
  const ids = [...new Set([...voters, ...outgoing, ...learners])];
  const timeoutMs = remainingMs(call) / 2;
  return Promise.all(
    ids.map(async (id) => {
      if (id === node.id) return { id, status: statusJson(own) };
      const server = node.servers.find((other) => other.id === id);
      const isInactive = own.peers.some((peer) => peer.id === id && !peer.active);
      const limitMs = isInactive ? Math.min(inactiveTimeoutMs, timeoutMs) : timeoutMs;
      const status = server === undefined ? null : await call.context.router.http.get(server, "/api/status", limitMs);
      return { id, status: isRecord(status) && status["node_id"] === id ? status : null };
    }),
  );
}
