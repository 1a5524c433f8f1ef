/** Dispatches requests to handlers. A request without a handler is rejected here, with the valid alternatives. */
import { invalidRequest, type ProaError } from "../../lib/errors.ts";
import { ServerResponse } from "../../net/http/response.ts";
import { isMemberCertificate } from "../../service/access/ca_trust.ts";
import { holdUntilCaughtUp, isGateOpen } from "../../service/access/startup_gate.ts";
import { authorize, withRequirement } from "../../service/call.ts";
import { groupZero } from "../../service/group.ts";
import { misdirected } from "../../service/routing/peer_http.ts";
import { settingsHandlers } from "./cluster/settings_routes.ts";
import { snapshotHandlers } from "./cluster/snapshot_routes.ts";
import { eventHandlers } from "./events/event_routes.ts";
import { batchHandlers } from "./keys/batch_routes.ts";
import { documentHandlers } from "./keys/document_routes.ts";
import { historyHandlers } from "./keys/history_routes.ts";
import { kvHandlers } from "./keys/kv_routes.ts";
import { leaseHandlers } from "./keys/lease_routes.ts";
import { type Exchange, type Handler, type Route, type RouteMethod, timeoutOf } from "./request/exchange.ts";
import { emptyResponse, errorResponse, viewHeaders } from "./request/responses.ts";
import type { SpaceTarget } from "./spaces/in_space.ts";
import { relayToHost } from "./spaces/relay.ts";
import { watchHandlers } from "./watch/watch_routes.ts";
import { type RouteName, apiRoutes, spaceRoutes } from "../../api/routes.ts";
import { nodeHandlers } from "./cluster/node_routes.ts";
import { clusterHandlers } from "./cluster/cluster_routes.ts";
import { joinHandlers } from "./cluster/join_routes.ts";
import { spaceHandlers } from "./spaces/space_routes.ts";
import { accessHandlers } from "./access_routes.ts";
import { sliceWeightMax, spend } from "../../service/slices.ts";
import { routeHandlers } from "./request/handlers.ts";

/** Generating the document takes a quarter of a second. */
const openapiTexts = new WeakMap<object, Promise<string>>();

const metaHandlers = routeHandlers({
  "GET /rpc"({ context, request, upgrade }) {
    const response = request.method === "GET" ? upgrade(viewHeaders(context)) : null;
    if (response !== null) return response;
    throw invalidRequest(
      "open /rpc",
      "the request is not a WebSocket handshake",
      "it speaks the binary batch protocol; everything else is under /v1",
    );
  },
  /** Loads the generator on demand, because the document is rarely requested. */
  async "GET /v1/openapi.json"({ context, routes }) {
    const { openapiDocument } = await import("../../api/openapi.ts");
    const names = routes.flatMap(({ methods }) => Object.values(methods).map(({ name }) => name));
    const generate = async (): Promise<string> => {
      const document = await openapiDocument(names, context.node.status(groupZero).version, () =>
        spend(sliceWeightMax),
      );
      return `${JSON.stringify(document)}\n`;
    };
    const text = openapiTexts.getOrInsertComputed(routes, generate);
    return new ServerResponse(await text, { headers: { ...viewHeaders(context), "content-type": "application/json" } });
  },
});

/** Only a node that was started with `--allow-faults` has these. */
type OptionalRoute = `${"GET" | "POST"} /v1/${"faults" | "demo"}`;

const handlers: Readonly<Record<Exclude<RouteName, OptionalRoute>, Handler>> = {
  ...kvHandlers,
  ...batchHandlers,
  ...leaseHandlers,
  ...historyHandlers,
  ...documentHandlers,
  ...watchHandlers,
  ...eventHandlers,
  ...settingsHandlers,
  ...snapshotHandlers,
  ...metaHandlers,
  ...nodeHandlers,
  ...clusterHandlers,
  ...joinHandlers,
  ...spaceHandlers,
  ...accessHandlers,
};

/** Groups the rows of the route table by path, with the handlers of every node and `optional`. The first match is used. */
export function routesWith(optional: Partial<Record<OptionalRoute, Handler>> = {}): readonly Route[] {
  const all: Partial<Record<RouteName, Handler>> = { ...handlers, ...optional };
  const routes = new Map<string, Route>();
  for (const name of Object.keys(apiRoutes) as RouteName[]) {
    const [method = "", path = ""] = name.split(" ");
    const handler = all[name];
    if (handler === undefined) continue;
    const methods = { ...routes.get(path)?.methods, [method]: { ...apiRoutes[name], name, handler } };
    routes.set(path, { path, matches: matcherOf(path), methods, inSpaces: name in spaceRoutes });
  }
  return [...routes.values()];
}

/** Keys and names may contain slashes. Other placeholders stand for one segment. */
function matcherOf(template: string): Route["matches"] {
  if (!template.includes("{")) return (path) => path === template;
  const pattern = new RegExp(`^${template.replace(/\{(?:key|name)\}$/, "[^]*").replace(/\{\w+\}/, "[^/]*")}$`);
  return (path) => pattern.test(path);
}

/**
 * Serves `exchange` with `route`, or reports that there is no route. HEAD runs as GET, so the caller must drop the
 * body. Throws the handler's {@link ProaError}.
 */
export async function serveRoute(exchange: Exchange, route: Route | undefined): Promise<ServerResponse> {
  const { request, target, context } = exchange;
  const isOptions = request.method === "OPTIONS";
  if (isOptions && target.path === "/") return emptyResponse(context, { status: 204, headers: { allow: anyMethod } });
  if (route === undefined) return errorResponse(context, unknownRoute(target.path, exchange.routes), { status: 404 });
  const allow = allowHeaderOf(route);
  if (isOptions) return emptyResponse(context, { status: 204, headers: { allow } });
  const method = methodOf(request);
  const routeMethod = routeMethodOf(route, method);
  if (routeMethod !== undefined) {
    const { needs, name } = routeMethod;
    // The handler accepts only the announcement of that member's own address.
    const mayBeMove =
      name === "POST /v1/members" && context.access.guard.awaitedMember(exchange.caller.credentials) !== null;
    if (needs !== "nothing" && !mayBeMove) await authorize(exchange, needs);
    const isRemote = routeMethod.needsReplica === true && !context.node.hosts(context.group);
    return isRemote
      ? relayToHost(exchange)
      : await routeMethod.handler(needs === "keys" ? exchange : withRequirement(exchange, needs));
  }
  return errorResponse(context, methodNotAllowed(route, request.method, allow), { status: 405, headers: { allow } });
}

/** A member that still has a certificate of the old CA may need these to find its peers, before a leader can be elected. */
const discoveryRoutes: ReadonlySet<RouteName> = new Set([
  "GET /api/status",
  "GET /v1/join/members",
  "POST /v1/members",
]);

/** Holds a request until this node has caught up with `space`. Resolves with the error response if it does not in time. */
export function awaitCaughtUp(exchange: Exchange, route: Route, space: string): Promise<ServerResponse | null> | null {
  const { context, request, forwardedTo } = exchange;
  const { node, access, spaces } = context;
  const groupOf = (): number | null => spaces.named(space)?.id ?? null;
  const { credentials } = exchange.caller;
  if (isGateOpen(context, groupOf(), credentials)) return null;
  const method = methodOf(request);
  const routeMethod = routeMethodOf(route, method);
  if (routeMethod === undefined) return null;
  const { early, needs, name } = routeMethod;
  if (early === "always" && needs === "nothing") return null;
  const isDiscovery = discoveryRoutes.has(name) && isMemberCertificate(credentials.certificate);
  if (isDiscovery || access.trust?.mayHaveEnded(credentials) !== true) {
    if (early === "always" || access.freshness.hasCaughtUp(groupOf() ?? groupZero)) return null;
    // Diagnostics hold no data of a space, so they need only the policy.
    if (early === "founding" && node.catchUpOf(groupZero) !== "behind") return null;
  }
  const kind = needs !== "keys" ? "other" : method === "GET" ? "read" : "write";
  const failsFast = forwardedTo !== undefined;
  return new Promise((resolve) => {
    holdUntilCaughtUp(
      context,
      {
        kind,
        credentials,
        groupOf,
        timeoutMs: timeoutOf(request.headers, context.limits),
        bytes: request.url.length,
        failsFast,
      },
      (error) => resolve(error && errorResponse(context, error, failsFast ? { status: misdirected } : {})),
    );
  });
}

function methodOf({ method }: Exchange["request"]): string {
  return method === "HEAD" ? "GET" : method;
}

function routeMethodOf({ methods }: Route, method: string): RouteMethod | undefined {
  return Object.hasOwn(methods, method) ? methods[method] : undefined;
}

/** The methods that `OPTIONS` reports for the whole server. Each is supported by some route. */
const anyMethod = "GET, HEAD, PUT, POST, PATCH, DELETE";

function allowHeaderOf({ methods }: Route): string {
  return [...Object.keys(methods), ...(Object.hasOwn(methods, "GET") ? ["HEAD"] : [])].join(", ");
}

/** The route of a path, or of the rest of the path if it names a space. */
export function routeOf(all: readonly Route[], path: string, inSpace: SpaceTarget | null): Route | undefined {
  if (inSpace === null) return all.find(({ matches }) => matches(path));
  return all.find(({ matches, inSpaces }) => inSpaces && matches(inSpace.path));
}

function unknownRoute(path: string, routes: readonly Route[]): ProaError {
  const truncated = path.length > 100 ? `${path.slice(0, 100)}…` : path;
  return invalidRequest(
    `serve ${truncated}`,
    "there is no such route",
    `the routes are ${routes.map((route) => route.path).join(", ")}`,
  ).with({ reason: "unknown_route" });
}

function methodNotAllowed(route: Route, method: string, allow: string): ProaError {
  return invalidRequest(`${method} ${route.path}`, "the method is not allowed", `use ${allow}`);
}
