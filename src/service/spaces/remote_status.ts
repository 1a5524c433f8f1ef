/** Fetches the status of spaces that this node does not host from their members. */
import type { GroupId, NodeId } from "../../raft/mod.ts";
import type { Space } from "../../wire/mod.ts";
import { type Call, remainingMs } from "../call.ts";
import type { Json } from "../../api/types.ts";
import { lastHop } from "../routing/peer_http.ts";

/** The timeout for each member. Milliseconds. */
const hostTimeoutMs = 500;

/** The entries of the members' `GET /v1/spaces`, by group. Omits a space if none of its members responds. */
export async function fetchRemoteStatuses(
  call: Call,
  spaces: readonly Space[],
): Promise<ReadonlyMap<GroupId, Json<"space">>> {
  const { node } = call.context;
  const statuses = new Map<GroupId, Json<"space">>();
  if (call.forwardedTo !== undefined) return statuses; // the calling node queries the other members itself
  const queried = new Set<NodeId>();
  for (let missing = spaces; missing.length > 0;) {
    const next = new Set(missing.flatMap(({ id }) => node.locate(id).find((host) => !queried.has(host)) ?? []));
    if (next.size === 0) break;
    for (const host of next) queried.add(host);
    const lists = await Promise.all([...next].map((host) => listOf(call, host)));
    for (const space of lists.flat())
      if (space.revision !== null && missing.some(({ id }) => id === space.id)) statuses.set(space.id, space);
    missing = missing.filter(({ id }) => !statuses.has(id));
  }
  return statuses;
}

async function listOf(call: Call, host: NodeId): Promise<readonly Json<"space">[]> {
  const { context } = call;
  const server = context.node.servers.find(({ id }) => id === host);
  if (server === undefined) return [];
  const options = { timeoutMs: Math.min(hostTimeoutMs, remainingMs(call) / 2), caller: call.caller };
  return (await context.router.http.call(server, "GET /v1/spaces", { headers: lastHop }, options)).value?.spaces ?? [];
}
