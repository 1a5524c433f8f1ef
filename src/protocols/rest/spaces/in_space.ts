/** Requests whose path names a space: the routes of `default`, behind `/v1/spaces/NAME`. */
import { utf8Text } from "../../../client/keys/key_text.ts";
import { pathInSpace, spaceInPath } from "../../../client/space_path.ts";
import { ProaError } from "../../../lib/errors.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { authorize } from "../../../service/call.ts";
import { misdirected } from "../../../service/routing/peer_http.ts";
import type { NamedSpace } from "../../../service/spaces/served_spaces.ts";
import type { Exchange, Route } from "../request/exchange.ts";
import { errorResponse } from "../request/responses.ts";
import { decodedBytes } from "../request/target.ts";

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
  if (exchange.forwardedTo !== undefined) {
    const error = new ProaError("NO_LEADER", `Cannot serve the request: this node does not host the space ${name}`);
    return errorResponse(context, error, { status: misdirected });
  }
  return answer({ ...exchange, context: { ...context, space: name, group: space.id } }, route);
}

/** Throws NO_SPACE where there is none, which names the others: to users alone. */
async function spaceNamed(exchange: Exchange, name: string): Promise<NamedSpace> {
  const { spaces } = exchange.context;
  const known = spaces.named(name);
  if (known !== null) return known;
  await authorize(exchange, "user");
  return spaces.find(name);
}
