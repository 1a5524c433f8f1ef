/** The connections over which requests are forwarded to leaders. Each is opened on first use. */
import { diagnose } from "../../client/http/diagnose.ts";
import { type Interruption, noResponse, RpcConnection, type RpcOutcome } from "../../client/rpc/connection.ts";
import { plainHttp, type Security } from "../../client/security.ts";
import type { Clock, NodeService } from "../../store/groups/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { RpcRequest } from "../../wire/mod.ts";
import { type Access, ownCaller } from "../access/access.ts";
import { groupZero } from "../group.ts";
import type { PeerLinks } from "./peer_links.ts";
import type { Platform } from "../../runtime/platform.ts";
import type { ServiceLimits } from "../limits.ts";

/**
 * How long a request waits for a connection. Well below client timeouts, so that the next leader can still be tried.
 * Milliseconds.
 */
const promptConnectMs = 1000;
/** The limit for a connection that opens in the background, where it delays no request. Milliseconds. */
const backgroundConnectMs = 20_000;

/**
 * All clients share a connection, and a busy leader may be silent for a second or two. So a request with a short timeout
 * drops the connection only after this silence, which is less than the default timeout. Milliseconds.
 */
const silenceMsMin = 4000;

/** A connection is kept after a message of this size, however small the memory budget. Bytes. */
const keptBytesMin = 2 * 1024 * 1024;

/** How long the diagnosis of a failed TLS connection may take, and how long its result is used. Milliseconds. */
const diagnosisMs = 1000;

/** How often the certificate of this node is compared with those that its connections have presented. Milliseconds. */
const reloadIntervalMs = 50;
/** How long the requests on a replaced connection may still take. Milliseconds. */
const retiredMsMax = 2000;

/** Lets a forwarding connection use the descriptors reserved for peers. It grants no permission. */
export const peerHeader = "x-proa-peer";

export interface LeaderConnectionsOptions {
  readonly access: Access;
  readonly node: NodeService;
  readonly clock: Clock;
  readonly platform: Platform;
  /** Injects faults into requests between nodes; null in production. */
  readonly links: PeerLinks | null;
  readonly security: Security;
  readonly limits: Pick<ServiceLimits, "workBytesMax">;
}

interface Diagnosis {
  readonly startedAt: number;
  readonly done: Promise<void>;
  /** The certificate problem. Until the diagnosis is done, that of the diagnosis just before it. */
  refusal: Interruption | null;
}

export class LeaderConnections {
  private readonly access: Access;
  private readonly node: NodeService;
  private readonly clock: Clock;
  private readonly platform: Platform;
  private readonly links: PeerLinks | null;
  private readonly security: Security;
  /** Keyed by endpoint, so that a node that moved is reached at its new address. */
  private readonly connections = new Map<string, RpcConnection>();
  /** Connections to nodes that are too distant for {@link promptConnectMs}, by endpoint. Used only while they are open. */
  private readonly slowConnections = new Map<string, RpcConnection>();
  /** Replaced connections whose requests have not ended yet, with their endpoints. */
  private readonly retired = new Map<RpcConnection, string>();
  private nextReloadAt = 0;
  /** The latest diagnosis of each endpoint. */
  private readonly diagnoses = new Map<string, Diagnosis>();
  /** The connections that have carried a message above {@link keptBytesMax}. */
  private readonly enlarged = new Set<RpcConnection>();
  private readonly keptBytesMax: number;
  private closed = false;

  constructor({ node, clock, platform, links, security, access, limits }: LeaderConnectionsOptions) {
    this.keptBytesMax = Math.max(keptBytesMin, limits.workBytesMax / 16);
    this.access = access;
    this.node = node;
    this.clock = clock;
    this.platform = platform;
    this.links = links;
    this.security = security;
  }

  /** Sends `request` to `leader`. `done` is called exactly once, within the request's timeout. */
  forward(leader: NodeId, request: Omit<RpcRequest, "requestId">, done: (outcome: RpcOutcome) => void): void {
    const server = this.node.servers.find(({ id }) => id === leader);
    if (server === undefined) done({ kind: "notSent", reason: "its address is not known" });
    else if (this.links === null) this.send(server.service, request, done);
    else {
      const send = (sent: typeof request, onResponse: typeof done): void => this.send(server.service, sent, onResponse);
      this.links.forward(leader, request, send, done);
    }
  }

  /** Why the node did not accept a request; null if it did. A connection that stays silent meanwhile is dropped. */
  ping(id: NodeId, timeoutMs: number): Promise<string | null> {
    return new Promise((resolve) => {
      this.forward(id, this.statusRequest(timeoutMs), (outcome) => {
        if ("response" in outcome) resolve(outcome.kind === "done" ? null : outcome.error.message);
        // Deferred, because the connection is still ending its other requests.
        else if (outcome.isAbandoned === true) this.clock.defer(() => resolve(this.ping(id, timeoutMs)));
        else {
          const diagnosis = outcome.cause === "connection_failed" ? this.diagnoses.get(this.endpointOf(id)) : undefined;
          resolve(diagnosis?.done.then(() => (diagnosis.refusal ?? outcome).reason) ?? outcome.reason);
        }
      });
    });
  }

  /** The time since the last response of the node. */
  silentMs(id: NodeId): number {
    return this.clock.now() - Math.max(...this.connectionsTo(id).map(({ heardAt }) => heardAt));
  }

  /** The next request connects again, and so resolves the node's name again. */
  disconnect(id: NodeId): void {
    for (const connection of this.connectionsTo(id))
      connection.disconnect({ reason: "the leader has changed", isAbandoned: true });
  }

  /** The next requests get new connections, for which both ends verify the certificates again. Those in flight may finish. */
  replace(isOutdated: (connection: RpcConnection) => boolean = () => true): void {
    const { clock, retired } = this;
    for (const pool of [this.connections, this.slowConnections]) {
      for (const [endpoint, connection] of pool) {
        if (!isOutdated(connection)) continue;
        pool.delete(endpoint);
        retired.set(connection, endpoint);
        const abandon = (): void => connection.disconnect({ reason: "it was replaced", isAbandoned: true });
        const cancel = clock.at(clock.now() + retiredMsMax, abandon);
        connection.retire(() => {
          cancel();
          retired.delete(connection);
          this.enlarged.delete(connection);
        });
      }
    }
  }

  /** Ends the requests to a node that has not responded to a ping. */
  dropSilent(id: NodeId): void {
    for (const connection of this.connectionsTo(id)) connection.disconnect(noResponse);
  }

  close(): void {
    this.closed = true;
    for (const connection of [...this.connections.values(), ...this.slowConnections.values(), ...this.retired.keys()])
      connection.close();
  }

  private send(endpoint: string, request: Omit<RpcRequest, "requestId">, done: (outcome: RpcOutcome) => void): void {
    // The other node closes a connection when the CA of its certificate ends.
    if (this.security !== plainHttp && this.clock.now() >= this.nextReloadAt) {
      this.nextReloadAt = this.clock.now() + reloadIntervalMs;
      this.replace((connection) => connection.newerMaterial() !== null);
    }
    const connection = this.connection(this.connections, endpoint, promptConnectMs);
    const distant = this.slowConnections.get(endpoint);
    if (connection.isOpen) {
      // Nothing tests an unused connection, so it could still lead to the old address of a node that has moved.
      if (distant?.isOpen === true && distant.inFlight === 0) distant.disconnect({ reason: "it is not needed" });
      return connection.request(request, (outcome) => {
        this.replaceIfEnlarged(connection, request, outcome);
        done(outcome);
      });
    }
    if (distant?.isOpen === true) return distant.request(request, done);
    const startedAt = this.clock.now();
    connection.request(request, (outcome) => {
      // A node that is down refuses the connection at once, and needs no second attempt.
      const wasSlow = this.clock.now() - startedAt >= Math.min(promptConnectMs, request.timeoutMs) / 2;
      if (outcome.kind === "notSent" && wasSlow && !this.closed) this.connectInBackground(endpoint);
      const isUnexplained = outcome.kind === "notSent" && outcome.cause === "connection_failed";
      done(isUnexplained ? { ...outcome, ...this.certificateRefusal(endpoint) } : outcome);
    });
  }

  /** The runtime's WebSocket never shrinks its buffers, so only a new connection frees what a large message took. */
  private replaceIfEnlarged(connection: RpcConnection, { body }: Pick<RpcRequest, "body">, outcome: RpcOutcome): void {
    const responseBytes = outcome.kind === "done" ? outcome.response.body.length : 0;
    if (Math.max(body.length, responseBytes) > this.keptBytesMax) this.enlarged.add(connection);
    if (this.enlarged.size === 0 || connection.inFlight > 0) return;
    this.clock.defer(() => {
      if (connection.inFlight === 0 && this.enlarged.delete(connection))
        connection.disconnect({ reason: "its buffers are too large" });
    });
  }

  /** A WebSocket does not report why it failed. A request in the background finds the cause for the next retries. */
  private certificateRefusal(endpoint: string): Interruption | null {
    const { clock, platform, security } = this;
    if (security === plainHttp || this.closed) return null;
    const { startedAt = -Infinity, refusal = null } = this.diagnoses.get(endpoint) ?? {};
    const ageMs = clock.now() - startedAt;
    if (ageMs < diagnosisMs) return refusal;
    const done = diagnose(endpoint, { platform, security, authorization: null }, diagnosisMs).then(
      ({ cause, reason }) => {
        diagnosis.refusal = cause === "certificate" ? { cause, reason } : null;
      },
    );
    const diagnosis: Diagnosis = { startedAt: clock.now(), done, refusal: ageMs < 2 * diagnosisMs ? refusal : null };
    this.diagnoses.set(endpoint, diagnosis);
    return diagnosis.refusal;
  }

  /** Opens a connection with a status request. The router's retries use the connection once it is open. */
  private connectInBackground(endpoint: string): void {
    const connection = this.connection(this.slowConnections, endpoint, backgroundConnectMs);
    if (connection.isOpen || connection.inFlight > 0) return;
    connection.request(this.statusRequest(backgroundConnectMs), () => undefined);
  }

  private statusRequest(timeoutMs: number): Omit<RpcRequest, "requestId"> {
    const token = this.access.delegationTokenOf(ownCaller);
    const request = { kind: "status", consistency: "stale", group: groupZero, count: 0, hops: 1, timeoutMs } as const;
    return { ...request, body: new Uint8Array(0), ...(token !== null && { proof: token }) };
  }

  private connectionsTo(id: NodeId): readonly RpcConnection[] {
    const endpoint = this.endpointOf(id);
    const retired = this.retired.keys().filter((connection) => this.retired.get(connection) === endpoint);
    return [...[this.connections, this.slowConnections].flatMap((pool) => pool.get(endpoint) ?? []), ...retired];
  }

  private endpointOf(id: NodeId): string {
    return this.node.servers.find((server) => server.id === id)?.service ?? "";
  }

  private connection(pool: Map<string, RpcConnection>, endpoint: string, connectTimeoutMs: number): RpcConnection {
    const open = pool.get(endpoint);
    if (open !== undefined) return open;
    const { clock: timers, platform, security } = this;
    const authorization = null; // each request carries its own delegation token
    const headers = () => ({ [peerHeader]: this.access.headersFor()["authorization"] ?? "yes" });
    const connection = new RpcConnection({
      endpoint,
      timers,
      platform,
      connectTimeoutMs,
      silenceMsMin,
      security,
      authorization,
      headers,
      deferBundle: (callback) => timers.defer(callback),
    });
    pool.set(endpoint, connection);
    return connection;
  }
}
