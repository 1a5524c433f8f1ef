/** The service port of a replica: the part of the HTTP API that does not concern keys. */
import { ProaError } from "../../lib/errors.ts";
import type { MachineNode } from "../../raft_app/mod.ts";
import { ServerResponse } from "../../net/http/response.ts";
import type { ServeOptions, ServerRequest } from "../../net/http/types.ts";
import { timeoutOf } from "../../protocols/rest/request/exchange.ts";
import { systemClock } from "../../runtime/system_clock.ts";
import { OriginCheck } from "../../service/access/origin_check.ts";
import { checkClient, type ServiceTls, tlsHeader } from "../../service/access/tls.ts";
import { statusJson } from "../../service/cluster/status_json.ts";
import { otherEndpoints } from "../../service/errors.ts";
import { defaultServiceLimits as limits } from "../../service/limits.ts";
import { expose } from "../../service/metrics/exposition.ts";
import { replicaMetrics } from "../../service/metrics/table.ts";
import { BodyReceiver } from "../../service/request_bodies.ts";
import { type ReplicaAdmin, forwardedHeader } from "./admin.ts";
import { contentTypes, statusOf } from "../../api/http.ts";
import { clusterHeader } from "../../client/cluster_choice.ts";
import type { StateAccess } from "./state_access.ts";
import { isLoopback } from "../../transport/mod.ts";
import { chunkedHeaders } from "../../protocols/rest/request/responses.ts";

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
  private readonly bodies = new BodyReceiver(systemClock, limits);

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
    const { node, admin, tls } = this.options;
    const { method, headers } = request;
    const { pathname: path = "", searchParams: query } = URL.parse(request.url) ?? {};
    this.origins.check(headers);
    if (tls !== null) checkClient(request.client, path, tls);
    if (method === "POST" && (path === "/v1/members" || path === "/v1/leader/transfer")) {
      const deadline = systemClock.now() + timeoutOf(headers, limits);
      const bodyRequest = { action: "read the request", what: "the body", bytesMax: limits.jsonBytesMax, deadline };
      const body = await this.bodies.receive(request, bodyRequest);
      return this.json(200, await admin.run({ path, body, deadline, mayForward: !headers.has(forwardedHeader) }));
    }
    switch (method === "GET" || method === "HEAD" ? path : "") {
      case "/livez":
        return this.json(200, { ok: true });
      case "/readyz":
        return this.readiness();
      case "/api/status":
      case "/v1/status":
        return this.json(200, { ...statusJson(node.status()), exact_values: node.group.machine.hasExactValues });
      case "/v1/members": {
        const { leader, members, servers, removed } = node.status();
        if (removed) throw new ProaError("REMOVED", "This replica was removed from the cluster");
        return this.json(200, { leader, ...members, servers });
      }
      case "/metrics":
        return this.respond(200, this.metrics(), { "content-type": contentTypes.prometheus });
      case "/v1/snapshot":
        this.checkStateAccess(request);
        return this.backup(query?.get("consistency") ?? "linearizable", request);
      case "/v1/hash": {
        this.checkStateAccess(request);
        const index = Number(query?.get("index") ?? NaN);
        if (!Number.isSafeInteger(index))
          throw new ProaError("INVALID_REQUEST", "The parameter index must be an integer");
        return this.json(200, await this.options.state.hashAt(index, systemClock.now() + timeoutOf(headers, limits)));
      }
      default:
        throw new ProaError("INVALID_REQUEST", "This node is a proa/raft replica, not a key-value store", {
          hint: "replicas support only status, health checks, metrics, backups, membership changes and leadership transfer",
        });
    }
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

  private async backup(consistency: string, { headers, method }: ServerRequest): Promise<ServerResponse> {
    if (consistency !== "linearizable" && consistency !== "stale")
      throw new ProaError("INVALID_REQUEST", "The parameter consistency must be linearizable or stale");
    if (method === "HEAD") return this.respond(200, "", { "content-type": "application/octet-stream" });
    const timeoutMs = 0.8 * timeoutOf(headers, limits); // a refusal must arrive before the client gives up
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
