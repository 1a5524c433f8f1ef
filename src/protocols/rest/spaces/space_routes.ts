/** `/v1/spaces`: the spaces, their hosts and their usage (docs/operating/spaces.md). */
import { routeHandlers } from "../request/handlers.ts";
import { catchUp, afterChange } from "../../../service/call.ts";
import { createSpace, changeSpace, noSuchSpace } from "../../../service/spaces/space_changes.ts";
import { removeSpace } from "../../../service/spaces/space_removal.ts";
import { apiRoutes } from "../../../api/routes.ts";
import { unfinishedMoveError } from "../../../api/unfinished_move.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { type Space, defaultSpace } from "../../../wire/mod.ts";
import { groupZero } from "../../../service/group.ts";
import type { Exchange } from "../request/exchange.ts";
import type { Json } from "../../../api/types.ts";
import { fetchRemoteStatuses } from "../../../service/spaces/remote_status.ts";

export const spaceHandlers = routeHandlers({
  async "GET /v1/spaces"(exchange, { query }) {
    const isStale = query.consistency === "stale";
    if (!isStale) await catchUp(exchange);
    const byName = exchange.context.node.spaces.list.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    const reserved = exchange.context.node.spaces.reservations.map(({ name, nodes }) => ({ name, unconfirmed: nodes }));
    const spaces = await describeSpaces(exchange, [initialSpace, ...byName], isStale);
    return { spaces, ...(reserved.length > 0 && { reserved }) };
  },
  async "POST /v1/spaces"(exchange, { body }) {
    await createSpace(exchange, body.name, { voters: body.voters, quotaBytes: body.quota_bytes });
    return afterChange(describeSpace(exchange, body.name));
  },
  async "GET /v1/spaces/{space}"(exchange, { name }) {
    await catchUp(exchange);
    return describeSpace(exchange, name);
  },
  async "PATCH /v1/spaces/{space}"(exchange, { name, body: { voters, quota_bytes: quotaBytes, wait = true } }) {
    const hint = `send ${apiRoutes["PATCH /v1/spaces/{space}"].example}`;
    if (voters === undefined && quotaBytes === undefined)
      throw invalidRequest(`change the space ${name}`, "the body has no field to change", hint);
    const isDone = await changeSpace(exchange, name, { voters, quotaBytes, wait });
    if (!isDone && wait) throw unfinishedMoveError(name);
    const space = await afterChange(describeSpace(exchange, name));
    if (!isDone) return { ...space, moving: true };
    if (voters === undefined) return space;
    // The leader of the space has confirmed the move, but the replica that describes it may be behind.
    return { ...space, voters: space.wanted_voters ?? exchange.context.node.status(groupZero).members.voters };
  },
  async "DELETE /v1/spaces/{space}"(exchange, { name, query }) {
    const { unconfirmed, roles } = await removeSpace(exchange, { name, force: query.force ?? false });
    return { removed: name, ...(unconfirmed.length > 0 && { unconfirmed }), ...(roles.length > 0 && { roles }) };
  },
});

/** The space `default`, which every cluster starts with. */
const initialSpace: Space = {
  id: groupZero,
  name: defaultSpace,
  founders: [],
  voters: null,
  quotaBytes: 0,
  firstTerm: 0,
  holders: [],
  everVoters: null,
};

/** This node's view of a space. For a space that it does not host, only the directory entry is known. */
function spaceJson(
  { context: { node, access }, forwardedTo }: Exchange,
  { id, name, founders, voters: wanted, quotaBytes }: Space,
  isStale: boolean,
): Json<"space"> {
  const common = { name, id, quota_bytes: quotaBytes === 0 ? null : quotaBytes, wanted_voters: wanted };
  // No replica of a new space has caught up. Its counters may be shown under a confirmed policy, but a node that
  // forwards the request can get better counters from the leader.
  const isBestAvailable = (): boolean =>
    !isStale && (forwardedTo === undefined || [null, node.id].includes(node.view(id).leader));
  if (!node.hosts(id) || !(access.freshness.mayRead(id) || isBestAvailable()))
    return { ...common, voters: wanted ?? founders, leader: null, term: null, revision: null, keys: null, bytes: null };
  const { members, leader, term, revision, key_count: keys } = node.status(id);
  // A joint configuration still needs a majority of the old voters.
  const voters = members.outgoing.length > 0 ? members.outgoing : members.voters;
  return { ...common, voters, leader, term, revision, keys, bytes: node.view(id).bytes };
}

/** Describes spaces. For spaces that this node does not host, uses the reports that their members send in time. */
async function describeSpaces(
  exchange: Exchange,
  spaces: readonly Space[],
  isStale = false,
): Promise<readonly Json<"space">[]> {
  const { node, access } = exchange.context;
  const reported = await fetchRemoteStatuses(
    exchange,
    spaces.filter(({ id }) => !node.hosts(id) || !access.freshness.mayRead(id)),
  );
  return spaces.map((space) => reported.get(space.id) ?? spaceJson(exchange, space, isStale));
}

async function describeSpace(exchange: Exchange, name: string): Promise<Json<"space">> {
  const space = name === defaultSpace ? initialSpace : exchange.context.node.spaces.named(name);
  const [json] = space === null ? [] : await describeSpaces(exchange, [space]);
  if (json === undefined) throw noSuchSpace(exchange, name, "show");
  return json;
}
