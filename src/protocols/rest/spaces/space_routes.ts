/** `/v1/spaces`: the spaces, their hosts and their usage (docs/operating/spaces.md). */
import { z } from "zod";
import { utf8Text } from "../../../client/keys/key_text.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { catchUp } from "../../../service/call.ts";
import { groupZero } from "../../../service/group.ts";
import { fetchRemoteStatuses } from "../../../service/spaces/remote_status.ts";
import { changeSpace, createSpace, noSuchSpace, removeSpace } from "../../../service/spaces/space_changes.ts";
import { defaultSpace, type Space } from "../../../wire/mod.ts";
import { bodyOf } from "../access/sign_in_routes.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { choiceParameter, decodedBytes, parseQuery } from "../request/target.ts";

const voters = z.array(z.int().positive()).min(1).max(64).nullable();
/** Bytes; 0: no limit. */
const quota = z.int().nonnegative();

export const newSpaceBody = z.strictObject({
  name: z.string(),
  voters: voters.optional(),
  quota_bytes: quota.optional(),
});
export const spaceChangeBody = z.strictObject({ voters: voters.optional(), quota_bytes: quota.optional() });

const spacesPath = "/v1/spaces/";

export const isSpacePath = (path: string): boolean =>
  path.startsWith(spacesPath) && !path.includes("/", spacesPath.length);

export const getSpaces: Handler = async (exchange) => {
  const query = parseQuery(exchange.target.query, ["consistency"]);
  if (choiceParameter(query, "consistency", ["linearizable", "stale"]) !== "stale") await catchUp(exchange);
  const { context } = exchange;
  const byName = context.node.spaces.list.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const spaces = await describeSpaces(exchange, [initialSpace, ...byName]);
  return jsonResponse(context, { status: 200 }, { spaces });
};

export const postSpaces: Handler = async (exchange) => {
  const example = '{"name":"team-a"}, with "voters":[1,2,3] and "quota_bytes":1073741824 where that matters';
  const body = await bodyOf(exchange, newSpaceBody, { action: "create a space", example });
  await createSpace(exchange, body.name, { voters: body.voters, quotaBytes: body.quota_bytes });
  return spaceResponse(exchange, body.name);
};

export const getSpace: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  await catchUp(exchange);
  return spaceResponse(exchange, nameIn(exchange));
};

export const patchSpace: Handler = async (exchange) => {
  const name = nameIn(exchange);
  const example = '{"quota_bytes":2147483648} or {"voters":[1,2,3]}; {"voters":null} for those of the cluster';
  const body = await bodyOf(exchange, spaceChangeBody, { action: `change the space ${name}`, example });
  if (body.voters === undefined && body.quota_bytes === undefined)
    throw invalidRequest(`change the space ${name}`, "the body has no field to change", `send ${example}`);
  const isDone = await changeSpace(exchange, name, { voters: body.voters, quotaBytes: body.quota_bytes });
  return spaceResponse(exchange, name, isDone ? {} : { moving: true });
};

export const deleteSpace: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const name = nameIn(exchange);
  await removeSpace(exchange, name);
  return jsonResponse(exchange.context, { status: 200 }, { removed: name });
};

/** The space `default`, which every cluster starts with. */
const initialSpace: Space = { id: groupZero, name: defaultSpace, founders: [], voters: null, quotaBytes: 0 };

/** This node's view of a space. For a space that it does not host, only the directory entry is known. */
function spaceJson(
  { context: { node, access } }: Exchange,
  { id, name, founders, voters: wanted, quotaBytes }: Space,
): Readonly<Record<string, unknown>> {
  const common = { name, id, quota_bytes: quotaBytes === 0 ? null : quotaBytes, wanted_voters: wanted };
  if (!node.hosts(id) || !access.freshness.mayRead(id))
    return { ...common, voters: wanted ?? founders, leader: null, term: null, revision: null, keys: null, bytes: null };
  const { members, leader, term, revision, key_count: keys } = node.status(id);
  return { ...common, voters: members.voters, leader, term, revision, keys, bytes: node.view(id).bytes };
}

/** Describes spaces. For spaces that this node does not host, uses the reports that their members send in time. */
async function describeSpaces(
  exchange: Exchange,
  spaces: readonly Space[],
): Promise<readonly Readonly<Record<string, unknown>>[]> {
  const { node, access } = exchange.context;
  const reported = await fetchRemoteStatuses(
    exchange,
    spaces.filter(({ id }) => !node.hosts(id) || !access.freshness.mayRead(id)),
  );
  return spaces.map((space) => reported.get(space.id) ?? spaceJson(exchange, space));
}

async function spaceResponse(exchange: Exchange, name: string, extra = {}): Promise<ServerResponse> {
  const space = name === defaultSpace ? initialSpace : exchange.context.node.spaces.named(name);
  if (space === null) throw noSuchSpace(name, "show");
  const [json] = await describeSpaces(exchange, [space]);
  return jsonResponse(exchange.context, { status: 200 }, { ...json, ...extra });
}

function nameIn({ target }: Exchange): string {
  const name = utf8Text(decodedBytes(target.path.slice(spacesPath.length), "the name"));
  if (name !== null && name !== "") return name;
  throw invalidRequest("read the request", "the path names no space", "GET /v1/spaces lists them");
}
