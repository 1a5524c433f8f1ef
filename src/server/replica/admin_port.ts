/** The service port of a replica: the part of the HTTP API that does not concern keys. */
import { ProaError } from "../../lib/errors.ts";
import type { MachineNode } from "../../raft_app/mod.ts";
import { ServerResponse } from "../../net/http/response.ts";
import type { ServeOptions, ServerRequest } from "../../net/http/types.ts";
import { timeoutOf } from "../../protocols/rest/request/exchange.ts";
import { systemClock } from "../../runtime/system_clock.ts";
import { systemPlatform } from "../../runtime/platform.ts";
import { ExpiredCertificates } from "../../service/access/expired_certificates.ts";
import { OriginCheck } from "../../service/access/origin_check.ts";
import { checkClient, type ServiceTls, tlsHeader } from "../../service/access/tls.ts";
import { statusJson } from "../../service/cluster/status_json.ts";
import { otherEndpoints } from "../../service/errors.ts";
import { defaultServiceLimits as limits } from "../../service/limits.ts";
import { expose } from "../../service/metrics/exposition.ts";
import { replicaMetrics } from "../../service/metrics/table.ts";
import { BodyReceiver } from "../../service/request_bodies.ts";
import type { ReplicaAdmin, AdminAttempt } from "./admin.ts";
import { contentTypes, statusOf } from "../../api/http.ts";
import { clusterHeader } from "../../client/cluster_choice.ts";
import type { StateAccess } from "./state_access.ts";
import { isLoopback } from "../../transport/mod.ts";
import { chunkedHeaders } from "../../protocols/rest/request/responses.ts";
import { bindHandlers, type Received } from "../../protocols/rest/request/handlers.ts";
import { forwardTargetOf } from "../../service/routing/peer_http.ts";

export interface AdminPortOptions {
  readonly node: MachineNode;
  readonly admin: ReplicaAdmin;
  readonly state: StateAccess;
  readonly hostname: string;
  readonly port: number;
  readonly allowedHosts: readonly string[];
  readonly tls: ServiceTls | null;
}

/** Leaves the process's file descriptors to the application. */
const connectionsMax = 128;

export class AdminPort {
  private readonly origins: OriginCheck;
  private readonly expired = new ExpiredCertificates(systemClock, systemPlatform);
  private readonly context = { bodies: new BodyReceiver(systemClock, limits), limits };

  /** The rows of the route table that a replica serves. */
  private readonly handlers: Readonly<Record<string, (received: Received) => Promise<ServerResponse>>> = bindHandlers(
    {
      "GET /livez": () => ({ ok: true }) as const,
      "GET /readyz": () => this.readiness(),
      "GET /api/status": () => this.status(),
      "GET /v1/status": () => this.status(),
      "GET /metrics": () => this.respond(200, this.metrics(), { "content-type": contentTypes.prometheus }),
      "GET /v1/members": () => {
        const { leader, members, servers, removed } = this.options.node.status();
        if (removed) throw new ProaError("REMOVED", "This replica was removed from the cluster");
        return { leader, ...members, servers };
      },
      "POST /v1/members": (received, { body }) => this.options.admin.changeMembers(body, attemptOf(received)),
      "POST /v1/leader/transfer": (received, { body }) => this.options.admin.transfer(body, attemptOf(received)),
      "GET /v1/snapshot": ({ request }, { query }) => this.backup(query.consistency ?? "linearizable", request),
      "GET /v1/hash": ({ request, deadline }, { query: { index } }) => {
        this.checkStateAccess(request);
        if (index === undefined) throw new ProaError("INVALID_REQUEST", "The parameter index must be an integer");
        return this.options.state.hashAt(index, deadline);
      },
    },
    (_: Received, value) => this.json(200, value),
  );

  constructor(private readonly options: AdminPortOptions) {
    this.origins = new OriginCheck({ ...options, servers: () => options.node.servers });
  }

  get serveOptions(): ServeOptions {
    const { hostname, port, tls } = this.options;
    const ignore = (): void => undefined;
    return {
      hostname,
      port,
      listen: tls?.listen,
      revocations: this.expired,
      fetch: (request) => this.route(request).catch((error: unknown) => this.failure(error)),
      webSocket: { messageBytesMax: 0, open: () => ({ message: ignore, close: ignore }) }, // no route upgrades
      connectionLimit: {
        connectionsMax: () => connectionsMax,
        idleMsMin: 1000,
        rejectionResponse: () => this.failure(new ProaError("OVERLOADED", "The client port has too many connections")),
        onIdleClosed: ignore,
      },
    };
  }

  private async route(request: ServerRequest): Promise<ServerResponse> {
    const { tls } = this.options;
    const { pathname: path = "", search = "" } = URL.parse(request.url) ?? {};
    this.origins.check(request.headers);
    if (tls !== null) checkClient(request.client, path, tls);
    const expiry = this.expired.check(request.client.certificate);
    if (expiry !== null) throw expiry;
    const handler = this.handlers[`${request.method === "HEAD" ? "GET" : request.method} ${path}`];
    if (handler === undefined)
      throw new ProaError("INVALID_REQUEST", "This node is a proa/raft replica, not a key-value store", {
        hint: "replicas support only status, health checks, metrics, backups, membership changes and leadership transfer",
      });
    const receivedAt = systemClock.now();
    return handler({
      context: this.context,
      request,
      target: { path, query: search.slice(1) },
      // Only the routes that wait check the header.
      get deadline() {
        return receivedAt + timeoutOf(request.headers, limits);
      },
    });
  }

  private status(): ServerResponse {
    const { node } = this.options;
    return this.json(200, { ...statusJson(node.status()), exact_values: node.group.machine.hasExactValues });
  }

  /** Without protection, any client could obtain the state anyway, by adding a replica. */
  private checkStateAccess({ client }: ServerRequest): void {
    const { node, tls } = this.options;
    const isProtected = tls !== null || node.status().transport.key !== null;
    if (!isProtected || client.certificate !== null || isLoopback(client.address)) return;
    throw new ProaError(
      "FORBIDDEN",
      "This replica serves its state only on loopback, or to a client with a certificate",
      {
        hint: "run the command on the replica's host, or call replica.backup()",
      },
    );
  }

  private async backup(consistency: "linearizable" | "stale", request: ServerRequest): Promise<ServerResponse> {
    this.checkStateAccess(request);
    if (request.method === "HEAD") return this.respond(200, "", { "content-type": "application/octet-stream" });
    const timeoutMs = 0.8 * timeoutOf(request.headers, limits); // a refusal must arrive before the client gives up
    const { backup } = await this.options.state.openBackup({ consistency, timeoutMs });
    return this.respond(200, backup.stream(), {
      "content-type": "application/octet-stream",
      "content-disposition": `attachment; filename="${backup.fileName}"`,
      "cache-control": "no-store",
      ...chunkedHeaders,
    });
  }

  private readiness(): ServerResponse {
    const { node } = this.options;
    const { closeReason } = node;
    if (closeReason === null && node.group.ready) return this.json(200, { ok: true });
    const reasons = [closeReason === null ? "no leader is ready" : `the replica was ${closeReason}`];
    return this.json(503, {
      ok: false,
      reasons,
      ...(closeReason === "removed" && { elsewhere: otherEndpoints(node) }),
    });
  }

  private metrics(): string {
    const { node } = this.options;
    const { metrics: counted, pendingWrites } = node.group;
    const readings = {
      status: node.status(),
      node: { counted, load: { pendingWrites }, syncs: node.syncs, peers: node.peers },
    };
    return expose(replicaMetrics, readings, "prometheus");
  }

  private failure(error: unknown): ServerResponse {
    if (!(error instanceof ProaError)) throw error; // the server reports it and responds with status 500
    return this.json(statusOf(error), error, error.exit === 3 ? { "retry-after": "1" } : {});
  }

  private json(status: number, value: unknown, headers: Record<string, string> = {}): ServerResponse {
    return this.respond(status, `${JSON.stringify(value)}\n`, { "content-type": "application/json", ...headers });
  }

  private respond(
    status: number,
    body: string | ReadableStream<Uint8Array<ArrayBuffer>>,
    headers: Record<string, string>,
  ): ServerResponse {
    const { node, tls } = this.options;
    const { term, leader } = node.leadership;
    const view = {
      "x-proa-node": String(node.id),
      [clusterHeader]: node.clusterId,
      "x-proa-term": String(term),
      "x-proa-leader": String(leader ?? ""),
    };
    return new ServerResponse(body, {
      status,
      headers: { ...view, ...(tls !== null && { [tlsHeader]: "yes" }), ...headers },
    });
  }
}

/** A forwarded request is not forwarded again (rule C4). */
function attemptOf({ request, deadline }: Received): AdminAttempt {
  return { deadline, mayForward: forwardTargetOf(request.headers) === undefined };
}
