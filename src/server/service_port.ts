/** The service port of a node: listens for HTTP and WebSocket requests, and dispatches them. */
import type { AuditLog } from "../auth/audit_log.ts";
import { plainHttp } from "../client/security.ts";
import { ProaError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import { ServerResponse } from "../net/http/response.ts";
import type { ConnectionLimit, ServerRequest, Upgrade } from "../net/http/types.ts";
import type { Clock, NodeService } from "../store/groups/mod.ts";
import { type DemoOrders, demoRoute } from "../protocols/rest/cluster/demo_routes.ts";
import { type FaultOrders, faultRoute } from "../protocols/rest/cluster/fault_routes.ts";
import { type Page, wantsPage } from "../protocols/rest/page.ts";
import { type Route, timeoutOf } from "../protocols/rest/request/exchange.ts";
import { errorResponse } from "../protocols/rest/request/responses.ts";
import { parseTarget } from "../protocols/rest/request/target.ts";
import { answer, awaitCaughtUp, routeOf, routes } from "../protocols/rest/routes.ts";
import { answerInSpace, pathInSpaces, spaceTargetOf } from "../protocols/rest/spaces/in_space.ts";
import { newRpcCounters, type RpcCounters, RpcService } from "../protocols/rpc/rpc.ts";
import type { Machine } from "../runtime/host_statistics.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { Access } from "../service/access/access.ts";
import { busy } from "../service/access/access_errors.ts";
import { auditLeaders } from "../service/access/audit.ts";
import { Admission } from "../service/access/origin_check.ts";
import { checkClient, type ServiceTls, tlsHeader } from "../service/access/tls.ts";
import { BackupScheduler } from "../service/backup/scheduler.ts";
import { deny } from "../service/call.ts";
import { EventStreams } from "../service/cluster/event_streams.ts";
import { agreeOnLevel } from "../service/cluster/level.ts";
import { NodeSurveys } from "../service/cluster/node_survey.ts";
import { SnapshotStreams } from "../service/cluster/snapshot_streams.ts";
import type { ServiceContext } from "../service/context.ts";
import { groupZero } from "../service/group.ts";
import type { ServiceLimits } from "../service/limits.ts";
import { RequestCounts } from "../service/metrics/request_counts.ts";
import { Pipeline } from "../service/pipeline.ts";
import { BodyReceiver } from "../service/request_bodies.ts";
import { forwardTargetOf } from "../service/routing/peer_http.ts";
import type { PeerLinks } from "../service/routing/peer_links.ts";
import { Router } from "../service/routing/router.ts";
import { type NamedSpace, ServedSpaces } from "../service/spaces/served_spaces.ts";
import type { StartFacts } from "../service/start_facts.ts";
import { Watches } from "../service/watch/watches.ts";
import { defaultSpace } from "../wire/mod.ts";
import { newConnectionLimit } from "./connection_limit.ts";
import { containedClock } from "./node_boundary.ts";

export interface ServiceOptions {
  readonly node: NodeService;
  readonly runtime: Pick<Runtime, "serve">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: ServiceLimits;
  readonly hostname: string;
  /** 0 lets the system choose. */
  readonly port: number;
  /** Host names that browsers may use besides those of the members. */
  readonly allowedHosts?: readonly string[];
  /** How many more files and connections this process can open. If omitted, connections are not limited. */
  readonly spareDescriptors?: number;
  /** With fault injection: the handler of fault commands, and the faulty links for requests to other nodes. */
  readonly breakable?: { readonly orders: FaultOrders; readonly links: PeerLinks } | null;
  /** The dashboard that browsers get at `/`; null to serve none. */
  readonly page?: Page | null;
  /** For a node of a demo: the handler of commands that kill and start nodes. */
  readonly demo?: DemoOrders | null;
  /** The audit log for changes and denials. If omitted, nothing is audited. */
  readonly audit?: AuditLog | null;
  /** The source of process and disk metrics. If omitted, those metrics are absent. */
  readonly machine?: Machine;
  /** Null or omitted for plain HTTP. */
  readonly tls?: ServiceTls | null;
  /** The start settings that the node reports to clients. */
  readonly start?: StartFacts;
}

export interface Service {
  readonly port: number;
  /** The connection budget, which the other client ports of this node share. */
  readonly connectionLimit: ConnectionLimit;
  readonly counters: Readonly<RpcCounters>;
  /** Stops accepting store requests. Resolves when the requests in flight have completed. */
  drain(): Promise<void>;
  /** The context of the request handlers, shared with protocols on other ports. */
  readonly context: ServiceContext;
  /** The headers for this node's requests to the service ports of peers. */
  headersForPeers(): Readonly<Record<string, string>>;
  /** Responds to every waiting request, then closes every connection. Stop the node afterwards. */
  stop(): Promise<void>;
}

/** Starts listening. Rejects with a {@link ProaError} (PORT_BUSY) if the port is in use. */
export async function createService(options: ServiceOptions): Promise<Service> {
  const clock = containedClock(options.clock);
  const { node, limits, logger, breakable = null, tls = null } = options;
  const links = breakable?.links ?? null;
  const security = tls?.security ?? plainHttp;
  const { audit = null } = options;
  const access = new Access({
    node,
    clock,
    limits,
    audit,
    needsCertificateWithoutUsers: tls?.clientProblem !== undefined,
  });
  const router = new Router({ node, clock, limits, links, security, access });
  const pipeline: Pipeline = new Pipeline({
    node,
    clock,
    limits,
    access,
    router,
    raiseLevel: (call, level) => agreeOnLevel({ ...call, context }, level),
  });
  const newWatches = ({ name: space, id: group }: NamedSpace): Watches =>
    new Watches({ node, clock, limits, access, space, group });
  const watches = newWatches({ name: defaultSpace, id: groupZero });
  const events = new EventStreams({ node, clock, limits });
  const snapshots = new SnapshotStreams({ node, clock, limits });
  const surveys = new NodeSurveys({ node, clock, access, security, router });
  const bodies = new BodyReceiver(clock, limits);
  const requests = new RequestCounts();
  const { page = null, demo = null } = options;
  const served = [
    ...routes,
    ...(breakable === null ? [] : [faultRoute(breakable.orders)]),
    ...(demo === null ? [] : [demoRoute(demo)]),
  ];
  const { machine = null, start = null } = options;
  const spaces: ServedSpaces<ServiceContext> = new ServedSpaces({
    node,
    access,
    newContext: (space) =>
      space.id === groupZero
        ? context
        : {
            ...context,
            space: space.name,
            group: space.id,
            watches: newWatches(space),
            events: new EventStreams({ node, group: space.id, clock, limits }),
          },
  });
  const context: ServiceContext = {
    node,
    space: defaultSpace,
    group: groupZero,
    spaces,
    pipeline,
    router,
    access,
    watches,
    events,
    snapshots,
    surveys,
    clock,
    limits,
    bodies,
    requests,
    machine,
    start,
    certificates: tls?.certificates ?? (() => []),
  };
  const admission = new Admission({
    hostname: options.hostname,
    allowedHosts: options.allowedHosts ?? [],
    servers: () => node.servers,
  });
  const counters = newRpcCounters();
  const { spareDescriptors = Infinity } = options;
  const { memoryLimitBytes } = options.limits;
  const connectionLimit = newConnectionLimit({ node, clock, logger, access, spareDescriptors, memoryLimitBytes });
  const server = options.runtime.serve({
    hostname: options.hostname,
    port: options.port,
    listen: tls?.listen,
    fetch: (request, upgrade) => serve({ context, routes: served, admission, tls, page }, request, upgrade),
    connectionLimit,
    webSocket: new RpcService({
      context,
      logger,
      counters,
      spaceOf: ({ url }) => spaceTargetOf(parseTarget(url).path)?.name ?? null,
    }),
  });
  await server.bound;
  const backups = new BackupScheduler(context, logger);
  const stopTelling = audit === null ? () => undefined : auditLeaders(audit, node);
  return {
    port: server.port,
    connectionLimit,
    counters,
    headersForPeers: () => access.headersFor(),
    drain: () => router.drain(),
    context,
    async stop() {
      stopTelling();
      access.freshness.stop();
      router.stop();
      watches.stop();
      spaces.stop();
      events.stop();
      backups.stop();
      snapshots.stop();
      await server.stop();
    },
  };
}

/** One password check takes less than this, so a request with a very short timeout still reaches its route. */
const identifyMsMin = 1000;

/** The metrics label of a request: the path of its route, once that is known. */
interface Asked {
  route: string | null;
}

interface Door {
  readonly context: ServiceContext;
  readonly routes: readonly Route[];
  readonly admission: Admission;
  readonly tls: ServiceTls | null;
  readonly page: Page | null;
}

/** Any exception other than a {@link ProaError} is a bug, which the HTTP server reports as an internal error. */
async function serve(door: Door, request: ServerRequest, upgrade: Upgrade): Promise<ServerResponse> {
  const asked: Asked = { route: null };
  const { status, headers, body } = await answerOrError(door, asked, request, upgrade);
  door.context.requests.addHttp({ route: asked.route, method: request.method, code: status });
  const said = { ...headers, ...door.admission.headersFor(request.headers) };
  const isAskable = door.tls !== null && !request.client.isEncrypted;
  return new ServerResponse(body, { status, headers: isAskable ? { ...said, [tlsHeader]: "yes" } : said });
}

/**
 * Runs the checks that precede routing, then the route. The order matters: each step requires the earlier checks to
 * have passed.
 */
async function answerOrError(
  { context, routes, admission, tls, page }: Door,
  asked: Asked,
  request: ServerRequest,
  upgrade: Upgrade,
): Promise<ServerResponse> {
  try {
    admission.check(request.headers);
    const deadline = context.clock.now() + timeoutOf(request.headers, context.limits);
    const target = parseTarget(request.url);
    const isPage = page !== null && target.path === "/" && wantsPage(request);
    // Without a certificate a browser gets the static page, which explains how to sign in, but no member addresses.
    const lacksCertificate =
      tls?.needsCertificate === true && request.client.isEncrypted && request.client.certificate === null;
    if (tls !== null && !(isPage && lacksCertificate)) checkClient(request.client, target.path, tls);
    if (isPage) {
      asked.route = "/";
      return await page({ request, servers: lacksCertificate ? [] : context.node.servers });
    }
    const inSpace = spaceTargetOf(target.path);
    const route = routeOf(routes, target.path, inSpace);
    asked.route = route === undefined ? null : inSpace === null ? route.path : pathInSpaces(route);
    const caller = context.access.callerOf(request);
    const label = `${request.method} ${asked.route ?? "other"}`;
    const forwardedTo = forwardTargetOf(request.headers);
    const exchange = { context, routes, request, target, upgrade, deadline, caller, label, forwardedTo };
    const refusal = route === undefined ? null : await awaitCaughtUp(exchange, route, inSpace?.name ?? defaultSpace);
    if (refusal !== null) return refusal;
    const identifyingAt = context.clock.now();
    await context.access.identify(caller);
    // A password check that used up the timeout would otherwise be reported as a slow leader.
    if (context.clock.now() - identifyingAt > Math.max(identifyMsMin, 0.8 * (deadline - identifyingAt))) throw busy();
    if (inSpace === null || route === undefined) return await answer(exchange, route);
    const asking = { ...exchange, target: { path: inSpace.path, query: target.query } };
    return await answerInSpace(asking, { name: inSpace.name, route }, answer);
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    // The service audits its own denials. The checks of origin and certificate come before any route.
    if (asked.route === null)
      deny({ context, caller: context.access.callerOf(request), label: `${request.method} other` }, error);
    return errorResponse(context, error);
  }
}
