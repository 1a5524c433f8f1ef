/** What the members of spaces say of them, for a node that does not have them. */
import { isRecord } from "../../lib/json.ts";
import type { GroupId, NodeId } from "../../raft/mod.ts";
import type { Space } from "../../wire/mod.ts";
import { type Call, remainingMs } from "../call.ts";

type Json = Readonly<Record<string, unknown>>;

/** How long a member may take. Milliseconds. */
const patienceMs = 500;

/** By group, as `GET /v1/spaces` of a member has them; those of which none answers are missing. */
export async function toldByHosts(call: Call, spaces: readonly Space[]): Promise<ReadonlyMap<GroupId, Json>> {
  const { node } = call.context;
  const told = new Map<GroupId, Json>();
  if (call.forwardedTo !== undefined) return told; // the node that asks will ask the others, too
  const asked = new Set<NodeId>();
  for (let missing = spaces; missing.length > 0;) {
    const next = new Set(missing.flatMap(({ id }) => node.whereIs(id).find((host) => !asked.has(host)) ?? []));
    if (next.size === 0) break;
    for (const host of next) asked.add(host);
    const lists = await Promise.all([...next].map((host) => listOf(call, host)));
    for (const space of lists.flat()) {
      const id = Number(space["id"]);
      if (space["revision"] !== null && missing.some((one) => one.id === id)) told.set(id, space);
    }
    missing = missing.filter(({ id }) => !told.has(id));
  }
  return told;
}

async function listOf(call: Call, host: NodeId): Promise<readonly Json[]> {
  const { context } = call;
  const server = context.node.servers.find(({ id }) => id === host);
  if (server === undefined) return [];
  const answer = await context.router.http.get(server, "/v1/spaces", Math.min(patienceMs, remainingMs(call) / 2));
  const spaces = isRecord(answer) ? answer["spaces"] : null;
  return Array.isArray(spaces) ? spaces.filter(isRecord) : [];
}
