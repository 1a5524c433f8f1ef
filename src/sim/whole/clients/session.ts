/** One client with its user and space, and its ways to reach the cluster: the library, HTTP and the etcd API. */
import { Client } from "../../../client/client.ts";
import type { Identity } from "../checks/calls.ts";
import type { Host } from "../../world/host.ts";
import { type HttpRequest, type HttpResponse, exchange } from "../../../client/http/exchange.ts";
import type { Fields, MessageOf, MessageType } from "../../../protocols/etcd/proto/schema.ts";
import { type StreamListener, SimChannel } from "../world/grpc.ts";
import type { Random } from "../../../lib/random.ts";
import type { ClientMachine, WholeCluster } from "../world/whole_cluster.ts";
import { ProaError } from "../../../lib/errors.ts";
import { happens, shuffled } from "../../run/random_draws.ts";
import { parseJson } from "../../../lib/json.ts";
import { serverOf } from "../../world/incarnation.ts";
import { parseServerError } from "../../../client/http/server_error.ts";
import { textOfBytes } from "../checks/ledger.ts";
import { HttpClient } from "../../../client/http/client.ts";
import { decodeMessage, writeMessage } from "../../../protocols/etcd/mod.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { type Credentials, authorizationOf } from "../../../client/credentials.ts";
import type { Platform } from "../../../runtime/platform.ts";
import { type Security, plainHttp } from "../../../client/security.ts";
import { type GrpcStatus, grpcCodes } from "../../../net/http2/mod.ts";
import { spaceHeader } from "../../../protocols/etcd/clients.ts";
import { pathInSpace } from "../../../client/space_path.ts";
import type { WholeNode } from "../world/whole_node.ts";
import { AuthenticateRequest, AuthenticateResponse } from "../../../protocols/etcd/proto/auth_messages.ts";

export interface SessionOptions {
  /** The password of a user is its name. */
  readonly user: "root" | "alice" | null;
  readonly space: string;
  readonly timeoutMs: number;
  readonly usesToken?: boolean;
}

/** The errors after which an etcd client may assume nothing about its write. */
const timedOut = "etcdserver: request timed out";

export class Session {
  readonly random: Random;
  readonly space: string;
  identity: Identity;
  private readonly machine: ClientMachine;
  private token: string | null = null;
  private client: Client | null = null;
  private readonly channels = new Map<WholeNode | Host, SimChannel>();

  constructor(
    readonly cluster: WholeCluster,
    readonly name: string,
    readonly options: SessionOptions,
  ) {
    this.machine = cluster.newClient(name);
    this.random = this.machine.random;
    this.space = options.space;
    cluster.sockets.disposals.add(() => this.client?.close());
    this.identity = { user: options.usesToken === true ? null : options.user };
  }

  get library(): Client {
    const { credentials, space, endpoints } = this;
    const options = { endpoints, space, timeoutMs: this.options.timeoutMs, ...(credentials && { credentials }) };
    return (this.client ??= new Client(options, this.machine.platform));
  }

  /** Gets a new token after a denial, though not always, so that old tokens keep being presented. */
  async onError(error: ProaError | null): Promise<void> {
    const { user, usesToken = false } = this.options;
    if (!usesToken || user === null || error?.code !== "UNAUTHORIZED") return;
    // During the faults, old tokens stay in use and nodes that are behind issue new ones.
    const leader = this.cluster.haveFaultsEnded ? this.cluster.leader : null;
    if (leader === null && this.token !== null && happens(this.random, 0.5)) return;
    const { policies } = this.cluster.ledger;
    const token = await this.signIn(leader ?? this.cluster.pickNode(this.random), user).catch(errorOfCall);
    if (token instanceof ProaError) return;
    this.token = token;
    this.identity = { user, signers: [...policies] };
    this.client?.close();
    this.client = null;
  }

  /** A token of the etcd API is extended by its uses, which the nodes share. */
  private async signIn(host: Host, user: string): Promise<string> {
    if (happens(this.random, 0.5)) {
      const method = ["/etcdserverpb.Auth/Authenticate", AuthenticateRequest, AuthenticateResponse] as const;
      return (await this.etcd(host, method, { name: user, password: user })).token;
    }
    const request = { method: "POST", path: "/v1/auth/token", body: JSON.stringify({ user, password: user }) } as const;
    return (parseJson((await this.http(host, request)).body) as { token: string }).token;
  }

  /** Sends one request to one node. Rejects with a `ProaError` unless it succeeds. */
  async http(host: Host, request: HttpRequest, timeoutMs = this.options.timeoutMs): Promise<HttpResponse> {
    const headers = { "content-type": "application/json", "x-proa-timeout-ms": String(timeoutMs), ...request.headers };
    const path = pathInSpace(request.path, this.space);
    const limits = { headersTimeoutMs: timeoutMs + 100, totalTimeoutMs: timeoutMs + 100 };
    const result = await exchange(serverOf(host.id).service, { ...request, path, headers }, limits, this.sender);
    if (result.kind === "failed")
      throw new ProaError(result.sent === "no" ? "UNREACHABLE" : "OUTCOME_UNKNOWN", result.reason);
    const { status, body } = result.response;
    if (status < 400) return result.response;
    throw parseServerError(body, status) ?? new ProaError("NO_LEADER", textOfBytes(body));
  }

  /** The client that the commands use, which tries all nodes. Its deadline starts now. */
  httpClient(): HttpClient {
    const deadline = this.cluster.timeline.now + this.options.timeoutMs;
    return new HttpClient({
      ...this.sender,
      space: this.space,
      endpoints: shuffled(this.random, this.endpoints),
      deadline,
    });
  }

  /** Resolves to the first response of an etcd call. Rejects with a `ProaError`. */
  etcd<Request extends Fields, Response extends Fields>(
    host: Host,
    [path, requestType, responseType]: readonly [string, MessageType<Request>, MessageType<Response>],
    request: Partial<MessageOf<MessageType<Request>>>,
  ): Promise<MessageOf<MessageType<Response>>> {
    return new Promise((resolve, reject) => {
      const cancel = this.stream(host, [path, requestType], request, this.options.timeoutMs, {
        onMessage(message) {
          cancel();
          resolve(decodeMessage(responseType, message));
        },
        onEnd: (status) => reject(errorOfStatus(status)),
      });
    });
  }

  /** Closes the channel if the call is still open after `timeoutMs`. Returns a function that cancels the call. */
  stream<Request extends Fields>(
    host: Host,
    [path, type]: readonly [string, MessageType<Request>],
    request: Partial<MessageOf<MessageType<Request>>>,
    timeoutMs: number,
    listener: StreamListener,
  ): () => void {
    let channel = this.channels.get(this.targetOf(host));
    if (channel === undefined || channel.isClosed)
      this.channels.set(
        this.targetOf(host),
        (channel = new SimChannel(this.cluster.sockets, this.machine.process, `n${host.id}:3`)),
      );
    const writer = new ByteWriter(64);
    writeMessage(writer, type, request);
    const metadata = { [spaceHeader]: this.space, ...(this.token !== null && { token: this.token }) };
    return channel.start(path, metadata, writer.take(), timeoutMs, listener);
  }

  /** The pings of gRPC are not simulated. Instead, a restarted node gets a new channel. */
  private targetOf(host: Host): WholeNode | Host {
    return this.cluster.wholeNodeOf(host) ?? host;
  }

  private get endpoints(): readonly string[] {
    return this.cluster.machines.map(({ id }) => serverOf(id).service);
  }

  private get credentials(): Credentials | null {
    const { user } = this.identity;
    return this.token === null ? (user === null ? null : { user, password: user }) : { token: this.token };
  }

  private get sender(): {
    readonly platform: Platform;
    readonly security: Security;
    readonly authorization: string | null;
  } {
    const { credentials } = this;
    return {
      platform: this.machine.platform,
      security: plainHttp,
      authorization: credentials && authorizationOf(credentials),
    };
  }
}

export function errorOfStatus(status: GrpcStatus | null): ProaError {
  if (status === null || status.message === timedOut)
    return new ProaError("OUTCOME_UNKNOWN", status?.message ?? "connection lost");
  if (status.code === grpcCodes.internal) return new ProaError("INTERNAL", status.message);
  const needsToken = /user name is empty|invalid auth token/.test(status.message);
  return new ProaError(needsToken ? "UNAUTHORIZED" : "NO_LEADER", status.message);
}

/** Failures are expected while there are faults. Any other exception is a bug. */
export function errorOfCall(error: unknown): ProaError {
  if (error instanceof ProaError) return error;
  throw error;
}
