/** Fetches the status of spaces that this node does not host from their members. */
import { isRecord } from "../../lib/json.ts";
import type { GroupId, NodeId } from "../../raft/mod.ts";
import type { Space } from "../../wire/mod.ts";
import { type Call, remainingMs } from "../call.ts";

type Json = Readonly<Record<string, unknown>>;

/** The timeout for each member. Milliseconds. */
const hostTimeoutMs = 500;

/** The entries of the members' `GET /v1/spaces`, by group. Omits a space if none of its members responds. */
export async function fetchRemoteStatuses(call: Call, spaces: readonly Space[]): Promise<ReadonlyMap<GroupId, Json>> {
  const { node } = call.context;
  const statuses = new Map<GroupId, Json>();
  if (call.forwardedTo !== undefined) return statuses; // the calling node queries the other members itself
  const queried = new Set<NodeId>();
  for (let missing = spaces; missing.length > 0;) {
    const next = new Set(missing.flatMap(({ id }) => node.locate(id).find((host) => !queried.has(host)) ?? []));
    if (next.size === 0) break;
    for (const host of next) queried.add(host);
    const lists = await Promise.all([...next].map((host) => listOf(call, host)));
    for (const space of lists.flat()) {
      const id = Number(space["id"]);
      if (space["revision"] !== null && missing.some((one) => one.id === id)) statuses.set(id, space);
    }
    missing = missing.filter(({ id }) => !statuses.has(id));
  }
  return statuses;
}

async function listOf(call: Call, host: NodeId): Promise<readonly Json[]> {
  const { context } = call;
  const server = context.node.servers.find(({ id }) => id === host);
  if (server === undefined) return [];
  const response = await context.router.http.get(
    server,
    "/v1/spaces",
    Math.min(hostTimeoutMs, remainingMs(call) / 2),
    call.caller,
  );
  const spaces = isRecord(response) ? response["spaces"] : null;
  return Array.isArray(spaces) ? spaces.filter(isRecord) : [];
}
