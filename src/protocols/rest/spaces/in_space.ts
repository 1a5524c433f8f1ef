/** Requests whose path names a space: the routes of `default`, behind `/v1/spaces/NAME`. */
import { utf8Text } from "../../../client/keys/key_text.ts";
import { pathInSpace, spaceInPath } from "../../../client/space_path.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { ensureAllowed, type Exchange, type Route } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { decodedBytes, parseQuery } from "../request/target.ts";
import { guestStatus } from "./guest_status.ts";
import { askHost } from "../../../service/spaces/host_relay.ts";
import type { NamedSpace } from "../../../service/spaces/served_spaces.ts";

/** A request as the space sees it that its path names. */
export interface SpaceTarget {
  readonly name: string;
  /** What the rest of the path means in `default`. */
  readonly path: string;
}

/** Null for a path that names no space. Throws INVALID_REQUEST where the name has a broken escape. */
export function spaceTargetOf(path: string): SpaceTarget | null {
  const found = spaceInPath(path);
  if (found === null) return null;
  return { name: utf8Text(decodedBytes(found.space, "the name of the space")) ?? found.space, path: found.path };
}

/** Where a route stands for a space other than `default`, as in the documentation. */
export function pathInSpaces({ path }: Pick<Route, "path">): string {
  return pathInSpace(path, "space").replace("/space/", "/{space}/");
}

/** Answers as `route` does in the space `name`, here or at a node that hosts it. */
export async function answerInSpace(
  exchange: Exchange,
  { name, route }: { readonly name: string; readonly route: Route },
  answer: (exchange: Exchange, route: Route) => Promise<ServerResponse>,
): Promise<ServerResponse> {
  const { context } = exchange;
  if (exchange.request.method === "OPTIONS") return answer(exchange, route); // else browsers of other nodes would not learn what is wrong
  const space = await spaceNamed(exchange, name);
  if (context.node.hosts(space.id)) return answer({ ...exchange, context: context.spaces.contextOf(space) }, route);
  // Each frame on a WebSocket is passed on by itself, and each node is asked for itself.
  if (route.path === "/rpc" || route.path === "/v1/nodes")
    return answer({ ...exchange, context: { ...context, space: name, group: space.id } }, route);
  if (route.path === "/api/status") return answerAsGuest(exchange, space);
  return askHost(exchange, space);
}

/** Each node speaks for itself. */
async function answerAsGuest(exchange: Exchange, { id: group }: NamedSpace): Promise<ServerResponse> {
  const { node, access, gateway } = exchange.context;
  parseQuery(exchange.target.query, []);
  await ensureAllowed(exchange, (caller) => access.problemWithNeed(caller, "user"));
  return jsonResponse({ node, group }, { status: 200 }, guestStatus({ node, group }, gateway));
}

/** Throws NO_SPACE where there is none, which names the others: to users alone. */
async function spaceNamed(exchange: Exchange, name: string): Promise<NamedSpace> {
  const { spaces, access } = exchange.context;
  const known = spaces.named(name);
  if (known !== null) return known;
  await ensureAllowed(exchange, (caller) => access.problemWithNeed(caller, "user"));
  return spaces.find(name);
}
