/** Dispatches requests to handlers. A request without a handler is rejected here, with the valid alternatives. */
import { invalidRequest, type ProaError } from "../../lib/errors.ts";
import type { ServerResponse } from "../../net/http/response.ts";
import { holdUntilCaughtUp } from "../../service/access/startup_gate.ts";
import { authorize, withRequirement } from "../../service/call.ts";
import { groupZero } from "../../service/group.ts";
import { misdirected } from "../../service/routing/peer_http.ts";
import { getAuth, postAuth, postToken } from "./access/sign_in_routes.ts";
import {
  deleteRole,
  deleteUser,
  getRole,
  getRoles,
  getUser,
  getUsers,
  isRolePath,
  isUserPath,
  patchRole,
  patchUser,
  postRoles,
  postUsers,
} from "./access/user_routes.ts";
import { getLive, getReady, getStatus, postTransfer } from "./cluster/cluster_routes.ts";
import { postCompact } from "./cluster/compact_routes.ts";
import {
  deleteJoinToken,
  getJoin,
  getJoinMembers,
  getJoinTokens,
  isJoinTokenPath,
  postJoin,
  postJoinTokens,
} from "./cluster/join_routes.ts";
import { postLevel } from "./cluster/level_routes.ts";
import { getMachine } from "./cluster/machine_route.ts";
import { getMembers, postMembers } from "./cluster/members_routes.ts";
import { getNodes } from "./cluster/nodes_routes.ts";
import { getBackupStatus, getSettings, patchSettings } from "./cluster/settings_routes.ts";
import { getSnapshot } from "./cluster/snapshot_routes.ts";
import { getEvents } from "./events/event_routes.ts";
import { postBatch } from "./keys/batch_routes.ts";
import { getHistory } from "./keys/history_routes.ts";
import {
  deleteInQuery,
  deleteKeyInPath,
  getInQuery,
  getKeyInPath,
  keyPathPrefix,
  putInQuery,
  putKeyInPath,
} from "./keys/kv_routes.ts";
import {
  deleteLease,
  getLease,
  getLeases,
  isKeepAlivePath,
  isLeasePath,
  postKeepAlive,
  postLeases,
} from "./keys/lease_routes.ts";
import { postTxn } from "./keys/txn_routes.ts";
import { getMetrics } from "./metrics_route.ts";
import {
  diagnostic,
  type Exchange,
  forAnonymous,
  forKeys,
  forRoot,
  forUsers,
  type Handler,
  probe,
  type RequestHeaders,
  type Route,
  type RouteMethod,
  timeoutOf,
} from "./request/exchange.ts";
import { emptyResponse, errorResponse, jsonResponse, viewHeaders } from "./request/responses.ts";
import { parseQuery } from "./request/target.ts";
import type { SpaceTarget } from "./spaces/in_space.ts";
import { relayToHost } from "./spaces/relay.ts";
import { deleteSpace, getSpace, getSpaces, isSpacePath, patchSpace, postSpaces } from "./spaces/space_routes.ts";
import { getWatch } from "./watch/watch_routes.ts";

const openRpc: Handler = ({ context, request, upgrade }) => {
  const response = request.method === "GET" ? upgrade(viewHeaders(context)) : null;
  if (response !== null) return response;
  throw invalidRequest(
    "open /rpc",
    "the request is not a WebSocket handshake",
    "it speaks the binary batch protocol; everything else is under /v1",
  );
};

/** Loads the generator on demand, because the document is rarely requested. */
const getOpenapi: Handler = async (exchange) => {
  const { context, target } = exchange;
  parseQuery(target.query, []);
  const { openapiDocument } = await import("./openapi/document.ts");
  const { node } = context;
  return jsonResponse(context, { status: 200 }, openapiDocument(exchange.routes, node.status(groupZero).version));
};

/** The routes of one space. They address `default` as listed, and any space under `/v1/spaces/{space}`. */
const routesOfSpaces: readonly Route[] = [
  {
    path: `${keyPathPrefix}{key}`,
    matches: (path) => path.startsWith(keyPathPrefix),
    methods: { GET: forKeys(getKeyInPath), PUT: forKeys(putKeyInPath), DELETE: forKeys(deleteKeyInPath) },
    takesId: true,
  },
  {
    ...exact("/v1/kv", { GET: forKeys(getInQuery), PUT: forKeys(putInQuery), DELETE: forKeys(deleteInQuery) }),
    takesId: true,
  },
  exact("/v1/batch", { POST: forKeys(postBatch) }),
  { ...exact("/v1/txn", { POST: forKeys(postTxn) }), takesId: true },
  { ...exact("/v1/leases", { GET: forKeys(getLeases), POST: forKeys(postLeases) }), takesId: true },
  {
    path: "/v1/leases/{id}",
    matches: isLeasePath,
    methods: { GET: forKeys(getLease), DELETE: forKeys(deleteLease) },
    takesId: true,
  },
  {
    path: "/v1/leases/{id}/keep-alive",
    matches: isKeepAlivePath,
    methods: { POST: forKeys(postKeepAlive) },
    takesId: true,
  },
  exact("/v1/history", { GET: forKeys(getHistory) }),
  { ...exact("/v1/watch", { GET: forKeys(getWatch) }), needsReplica: true },
  { ...exact("/v1/events", { GET: diagnostic(forUsers(getEvents)) }), needsReplica: true },
  exact("/v1/nodes", { GET: diagnostic(forUsers(getNodes)) }),
  exact("/v1/settings", { GET: forUsers(getSettings), PATCH: forRoot(patchSettings) }),
  { ...exact("/v1/snapshot", { GET: forRoot(getSnapshot) }), needsReplica: true }, // with the digests of all passwords
  exact("/v1/leader/transfer", { POST: forRoot(postTransfer) }),
  exact("/v1/compact", { POST: forRoot(postCompact) }),
  exact("/api/status", { GET: probe(forUsers(getStatus)) }),
  { ...exact("/readyz", { GET: probe(forAnonymous(getReady)) }), needsReplica: true },
  exact("/rpc", { GET: probe(forAnonymous(openRpc)) }), // each of its frames is checked
];

/** The routes of the node and of the whole cluster. */
const routesOfNodes: readonly Route[] = [
  exact("/v1/spaces", { GET: forUsers(getSpaces), POST: forRoot(postSpaces) }),
  {
    path: "/v1/spaces/{space}",
    matches: isSpacePath,
    methods: { GET: forUsers(getSpace), PATCH: forRoot(patchSpace), DELETE: forRoot(deleteSpace) },
  },
  exact("/v1/backup", { GET: forRoot(getBackupStatus) }),
  exact("/v1/members", { GET: diagnostic(forUsers(getMembers)), POST: forRoot(postMembers) }),
  exact("/v1/join", { GET: forAnonymous(getJoin), POST: forAnonymous(postJoin) }), // the join token is the credential
  exact("/v1/join/members", { GET: diagnostic(forAnonymous(getJoinMembers)) }), // the handler accepts peers and users
  exact("/v1/join/tokens", { GET: forRoot(getJoinTokens), POST: forRoot(postJoinTokens) }),
  { path: "/v1/join/tokens/{name}", matches: isJoinTokenPath, methods: { DELETE: forRoot(deleteJoinToken) } },
  exact("/v1/level", { POST: forRoot(postLevel) }),
  exact("/v1/auth", { GET: diagnostic(forAnonymous(getAuth)), POST: forRoot(postAuth) }),
  exact("/v1/auth/token", { POST: forAnonymous(postToken) }),
  exact("/v1/users", { GET: forRoot(getUsers), POST: forRoot(postUsers) }),
  {
    path: "/v1/users/{name}",
    matches: isUserPath,
    methods: { GET: forUsers(getUser), PATCH: forUsers(patchUser), DELETE: forRoot(deleteUser) },
  },
  exact("/v1/roles", { GET: forRoot(getRoles), POST: forRoot(postRoles) }),
  {
    path: "/v1/roles/{name}",
    matches: isRolePath,
    methods: { GET: forUsers(getRole), PATCH: forRoot(patchRole), DELETE: forRoot(deleteRole) },
  },
  exact("/v1/machine", { GET: diagnostic(forUsers(getMachine)) }),
  exact("/v1/openapi.json", { GET: diagnostic(forUsers(getOpenapi)) }),
  exact("/metrics", { GET: diagnostic(forUsers(getMetrics)) }),
  exact("/livez", { GET: probe(forAnonymous(getLive)) }),
];

/** The routes that every node has. The first match is used. */
export const routes: readonly Route[] = [
  ...routesOfSpaces.map((route) => ({ ...route, inSpaces: true }) as const),
  ...routesOfNodes,
];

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
    if (route.takesId !== true || method === "GET") rejectIdempotencyKey(request.headers, `${method} ${route.path}`);
    const { needs } = routeMethod;
    if (needs !== "nothing") await authorize(exchange, needs);
    const isRemote = route.needsReplica === true && !context.node.hosts(context.group);
    return isRemote
      ? relayToHost(exchange)
      : routeMethod.handler(needs === "keys" ? exchange : withRequirement(exchange, needs));
  }
  return errorResponse(context, methodNotAllowed(route, request.method, allow), { status: 405, headers: { allow } });
}

/** Holds a request until this node has caught up with `space`. Resolves with the error response if it does not in time. */
export function awaitCaughtUp(exchange: Exchange, route: Route, space: string): Promise<ServerResponse | null> | null {
  const { context, request, forwardedTo } = exchange;
  const { node, access, spaces } = context;
  const groupOf = (): number | null => spaces.named(space)?.id ?? null;
  if (access.freshness.hasCaughtUp(groupOf() ?? groupZero)) return null;
  const method = methodOf(request);
  const routeMethod = routeMethodOf(route, method);
  if (routeMethod === undefined || routeMethod.early === "always") return null;
  // Diagnostics hold no data of a space, so they need only the policy.
  if (routeMethod.early === "founding" && node.catchUpOf(groupZero) !== "behind") return null;
  const kind = routeMethod.needs !== "keys" ? "other" : method === "GET" ? "read" : "write";
  const failsFast = forwardedTo !== undefined;
  return new Promise((resolve) => {
    holdUntilCaughtUp(
      context,
      { kind, groupOf, timeoutMs: timeoutOf(request.headers, context.limits), bytes: request.url.length, failsFast },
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

/** Rejects an `Idempotency-Key` that would be ignored, because the client would assume that a retry is safe. */
function rejectIdempotencyKey(headers: RequestHeaders, subject: string): void {
  if (!headers.has("idempotency-key")) return;
  throw invalidRequest(
    `${subject} with an Idempotency-Key`,
    "this request does not support the header",
    "omit it, or write with PUT, DELETE, POST /v1/txn or POST /v1/leases",
  );
}

/** The route of a path, or of the rest of the path if it names a space. */
export function routeOf(all: readonly Route[], path: string, inSpace: SpaceTarget | null): Route | undefined {
  if (inSpace === null) return all.find(({ matches }) => matches(path));
  return all.find(({ matches, inSpaces }) => inSpaces === true && matches(inSpace.path));
}

function exact(path: string, methods: Route["methods"]): Route {
  return { path, matches: (requested) => requested === path, methods };
}

function unknownRoute(path: string, routes: readonly Route[]): ProaError {
  const truncated = path.length > 100 ? `${path.slice(0, 100)}…` : path;
  return invalidRequest(
    `serve ${truncated}`,
    "there is no such route",
    `the routes are ${routes.map((route) => route.path).join(", ")}`,
  );
}

function methodNotAllowed(route: Route, method: string, allow: string): ProaError {
  return invalidRequest(`${method} ${route.path}`, "the method is not allowed", `use ${allow}`);
}
