/**
 * Presents old credentials to one node: as a peer, as a server, in new requests, and on the connections and streams that it
 * opened while the credentials were valid. Checks everything that it gets (U16, U17 and U21).
 */
import type { RouteDefinition } from "../../../api/route_definition.ts";
import { apiRoutes } from "../../../api/routes.ts";
import type { Client } from "../../../client/client.ts";
import type { HttpRequest } from "../../../client/http/exchange.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { pick, sample } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import { serverOf } from "../../world/incarnation.ts";
import { errorOfStatus, type Session } from "../clients/session.ts";
import { unsimulatedReason } from "../coverage.ts";
import type { ManagedCluster } from "./managed_cluster.ts";
import { PeerConnection } from "./node_tls.ts";
import type { OldCredentials } from "./old_credentials.ts";
import { newestValueIn } from "./revocations.ts";

/** Resolves to the response if the node has served the request. */
type Attempt = readonly [name: string, send: () => Promise<unknown>];

/** The key that the rightful client keeps changing. */
export const dataKey = "data";
/** The prefix of the keys that intruders write after their credentials have ended. No such key may ever exist. */
export const forbiddenPrefix = "forbidden/";

const key = Buffer.from(dataKey);
/** The routes that need credentials and no arguments, apart from the streams. */
const readPaths = Object.entries<RouteDefinition>(apiRoutes)
  .filter(([route, { needs }]) => needs !== "nothing" && unsimulatedReason(route) === undefined)
  .flatMap(([route]) => /^GET (?!\/rpc|\/v1\/(?:watch|events))([^{]+)$/.exec(route)?.[1] ?? []);
const streamRequests = {
  "Maintenance/Snapshot": {},
  "Watch/Watch": { create_request: { key, start_revision: 1 } },
  "Lease/LeaseKeepAlive": { ID: 1 },
};

export class Intruder {
  private readonly session: Session;
  private client: Client | null = null;
  private peerConnection: PeerConnection | null = null;
  /** The requests that are held back on open streams until the credentials have ended. */
  private readonly heldBack: Attempt[] = [];

  constructor(
    private readonly cluster: ManagedCluster,
    readonly credentials: OldCredentials,
    readonly host: Host,
  ) {
    const { pair, token } = credentials;
    const material = { ...pair, rejectUnauthorized: false };
    const options = { timeoutMs: 1000, space: cluster.space, ...(token !== undefined && { token }) };
    this.session = cluster.newSession(`intruder ${cluster.clients.length}`, () => material, options);
  }

  /** Opens a connection of each protocol, and each kind of stream. */
  openStreams(): void {
    const { session, host, cluster } = this;
    for (const [method, request] of Object.entries(streamRequests)) {
      const { promise, resolve } = Promise.withResolvers<unknown>();
      const stream = session.open(host, method, Infinity, {
        onMessage: (message) =>
          resolve(message["canceled"] === true ? new ProaError("FORBIDDEN", "cancelled") : message),
        onEnd: (status) => resolve(errorOfStatus(status)),
      });
      stream.sendHeaders();
      const send = (): Promise<unknown> => {
        stream.send(request);
        return promise.finally(() => stream.cancel());
      };
      this.heldBack.push([`${method} on an open stream`, send]);
    }
    const read = (): Promise<unknown> => this.library.get(dataKey, { consistency: "stale" });
    cluster.spawn(read().catch(asProaError));
    this.heldBack.push(["a read on an open connection", read]);
    const onMessage = (message: unknown): void => this.checkData("a running watch", message);
    session
      .open(host, "Watch/Watch", Infinity, { onMessage, onEnd: () => undefined })
      .send({ create_request: { key } });
    const take = async (body: ReadableStream<Uint8Array>): Promise<void> => {
      // The HTTP client would take a violation for a broken connection.
      for await (const chunk of body) cluster.spawn(Promise.resolve(chunk).then(onMessage));
    };
    cluster.spawn(session.http(host, { method: "GET", path: `/v1/watch?key=${dataKey}`, take }).catch(asProaError));
  }

  /** Sends `count` new requests and, if the node must reject them by now, those that were held back. */
  sendRequests(count: number): void {
    const isDue = this.credentials.revocation()?.binds(this.host) === true;
    const attempts = [
      ...(isDue ? this.heldBack.splice(0) : []),
      ...sample(this.session.random, this.attempts(), count),
    ];
    for (const attempt of attempts) this.cluster.spawn(this.attempt(attempt));
  }

  /** After a revocation was acknowledged, writes and linearizable reads fail even on a node that has missed it. */
  async sendLinearizable(): Promise<void> {
    const { session, host } = this;
    // In another space, a write that its client has given up may still be applied once `default` has no leader.
    const written = `${this.cluster.space === defaultSpace ? forbiddenPrefix : "permitted/"}n${host.id}`;
    const attempts: readonly Attempt[] = [
      ["a put over HTTP", () => session.http(host, { method: "PUT", path: `/v1/kv/${written}`, body: "" })],
      ["a get over HTTP", () => session.http(host, { method: "GET", path: `/v1/kv/${dataKey}` })],
      ["a new join token", () => session.http(host, { method: "POST", path: "/v1/join/tokens", body: "{}" })],
      ["a put of the library", () => this.library.put(written, "")],
      ["a get of the library", () => this.library.get(dataKey)],
      ["KV/Put", () => session.etcd(host, "KV/Put", { key: Buffer.from(written) })],
      ["KV/Range", () => session.etcd(host, "KV/Range", { key })],
    ];
    const expectFailure = async ([name, send]: Attempt): Promise<void> =>
      this.expect((await send().catch(asProaError)) instanceof ProaError, `gets a response to ${name}`);
    await Promise.all(sample(session.random, attempts, 3).map(expectFailure));
  }

  /** A peer receives the log and the snapshots, with the key of the CA. A server receives forwarded requests. */
  poseAsNode(): void {
    const { cluster, host } = this;
    const { pair, nodeId } = this.credentials;
    const tls = cluster.tlsOf(host.id);
    if (tls === null || pair === undefined || nodeId === undefined || nodeId === host.id) return;
    const connection = new PeerConnection();
    tls.acceptPeer(pair, nodeId, connection);
    if (!connection.isClosed) this.peerConnection = connection;
    const revocation = this.credentials.revocation();
    if (revocation?.binds(host) !== true) return;
    this.expect(connection.isClosed, "is accepted as a peer");
    // The connection of a removed node stays open, so that the node learns of its removal (rule M11).
    if (revocation.invariant !== "U16") return;
    this.expect(this.peerConnection?.isClosed !== false, "keeps its connection as a peer");
    const checkServer = async (): Promise<void> => {
      const material = await tls.service.security.materialFor(serverOf(nodeId).service);
      this.expect(cluster.cryptography.verify(pair, material?.ca ?? "") === null, "is trusted as a server");
    };
    cluster.spawn(checkServer());
  }

  /** The connections have ended with the former process. */
  onRestart(): void {
    this.peerConnection = null;
    const hadStreams = this.heldBack.splice(0).length > 0;
    if (hadStreams && this.credentials.revocation() === undefined) this.openStreams();
  }

  private get library(): Client {
    return (this.client ??= this.cluster.connect(this.session, this.host));
  }

  private attempts(): readonly Attempt[] {
    const { session, host, cluster } = this;
    const written = `${this.credentials.revocation()?.invariant === "U16" ? forbiddenPrefix : "permitted/"}n${host.id}`;
    const http = (method: HttpRequest["method"], path: string): Attempt => {
      const request = { method, path, ...(method !== "GET" && { body: "{}" }) };
      return [`${method} ${path}`, async () => (await session.http(host, request)).body];
    };
    const range = { key, serializable: true };
    return [
      http("GET", pick(session.random, readPaths)),
      http("GET", pick(session.random, ["/api/status", "/v1/join/members"])),
      http("GET", `/v1/kv/${dataKey}?consistency=stale`),
      http("GET", "/v1/snapshot?consistency=stale"),
      http("PUT", `/v1/kv/${written}`),
      http("POST", "/v1/join/tokens"),
      ["a read of the library", () => this.library.get(dataKey, { consistency: "stale" })],
      ["a write of the library", () => this.library.put(written, "")],
      ["KV/Range", () => session.etcd(host, "KV/Range", range)],
      ["KV/Range over JSON", () => session.gateway(host, cluster.etcdMethod("KV/Range"), range)],
      ["KV/Put", () => session.etcd(host, "KV/Put", { key: Buffer.from(written) })],
    ];
  }

  private async attempt([name, send]: Attempt): Promise<void> {
    const { cluster, credentials, host } = this;
    const { incarnations } = host;
    const mustFail = credentials.revocation()?.binds(host) === true;
    const response = await send().catch(asProaError);
    const error = response instanceof ProaError ? response : null;
    const text = (): string => `${credentials.name} at n${host.id}: ${name}: ${error?.message ?? "served"}`;
    cluster.trace.note(error?.code.length ?? 0, text);
    check(error?.code !== "INTERNAL", "U10", text);
    if (error !== null) return;
    const hasCaEnded = credentials.revocation()?.invariant === "U16";
    // A restarted node may have to learn again that a removal is committed (rule P15).
    if (hasCaEnded || host.incarnations === incarnations) this.expect(!mustFail, `gets a response to ${name}`);
    // The requests in flight of a removed node may complete.
    if (hasCaEnded) this.checkData(name, response);
  }

  private checkData(source: string, response: unknown): void {
    const firstValue = this.credentials.revocation()?.firstValueAt(this.host);
    if (firstValue !== undefined)
      this.expect(newestValueIn(textOf(response)) < firstValue, `gets later data from ${source}`);
  }

  private expect(condition: boolean, violation: string): void {
    const { invariant = "U16", reason } = this.credentials.revocation() ?? {};
    check(condition, invariant, () => `at n${this.host.id}, ${this.credentials.name} ${violation}, although ${reason}`);
  }
}

/** All strings and bytes in a response. */
function textOf(response: unknown): string {
  if (response instanceof Uint8Array) return Buffer.from(response).toString("latin1");
  return typeof response === "object" && response !== null
    ? Object.values(response).map(textOf).join()
    : String(response);
}
