/** The connections of one client to one node: HTTP, the library, and etcd's gRPC. */
import { readFileSync } from "node:fs";
import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import { GrpcClient } from "../../cli/import/grpc_client.ts";
import { Client } from "../../src/client/client.ts";
import { type Platform, systemPlatform } from "../../src/runtime/platform.ts";

/** The client ports of a node on loopback. */
export interface Ports {
  readonly service: number;
  readonly etcd: number;
}

/** The files with which a user connects to a secure cluster. */
export interface Identity {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface LinkOptions {
  readonly ports: Ports;
  readonly identity: Identity | null;
  readonly space: string;
  /** The timeout that requests state to the node. */
  readonly timeoutMs: number;
}

export const host = "127.0.0.1";

/** Each connection opens on its first use. */
export class Link {
  readonly timeoutMs: number;
  /** The path of the REST routes of the space. */
  readonly root: string;
  private readonly tls: Record<keyof Identity, Buffer> | null;
  private readonly agent: http.Agent;
  private client: Client | null = null;
  private grpcClient: Promise<GrpcClient> | null = null;
  private isClosed = false;

  constructor(private readonly options: LinkOptions) {
    const { identity, space } = options;
    this.timeoutMs = options.timeoutMs;
    this.root = space === "default" ? "/v1" : `/v1/spaces/${space}`;
    this.tls = identity && {
      ca: readFileSync(identity.ca),
      cert: readFileSync(identity.cert),
      key: readFileSync(identity.key),
    };
    this.agent = new (identity === null ? http : https).Agent({ keepAlive: true });
  }

  /** Resolves with the unread body of a successful response, and otherwise rejects with the status and the error. */
  async request(method: string, path: string, body?: Uint8Array | string): Promise<AsyncIterable<Buffer>> {
    this.requireOpen();
    const { ports, space } = this.options;
    const isEtcd = path.startsWith("/v3/");
    const headers = isEtcd ? { "proa-space": space } : { "X-Proa-Timeout-Ms": this.timeoutMs };
    const target = { host, port: isEtcd ? ports.etcd : ports.service, method, path, headers, agent: this.agent };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      (this.tls === null ? http : https)
        .request({ ...target, ...this.tls }, resolve)
        .on("error", reject)
        .end(body);
    });
    if (response.statusCode === 200) return response;
    const text = (await bytesOf(response)).toString();
    throw new Error(`${response.statusCode} ${/"message":"((?:[^"\\]|\\.)*)"/.exec(text)?.[1] ?? text}`);
  }

  /** A POST if there is a body, and otherwise a GET. The response is not validated. */
  async json<T>(path: string, body?: object): Promise<T> {
    const response = await this.request(body === undefined ? "GET" : "POST", path, body && JSON.stringify(body));
    return JSON.parse((await bytesOf(response)).toString()) as T;
  }

  /** The library would move to the leader, so every address that it discovers is redirected to this node. */
  get library(): Client {
    this.requireOpen();
    const { ports, identity, space, timeoutMs } = this.options;
    const endpoint = `${host}:${ports.service}`;
    const platform: Platform = {
      ...systemPlatform,
      openWebSocket: (_, path, options) => systemPlatform.openWebSocket(endpoint, path, options),
    };
    const options = { endpoints: [endpoint], space, timeoutMs };
    return (this.client ??= new Client({ ...options, ...(identity && { tls: identity }) }, platform));
  }

  grpc(): Promise<GrpcClient> {
    this.requireOpen();
    const { ports, space } = this.options;
    const metadata = { "proa-space": space };
    return (this.grpcClient ??= GrpcClient.connect({
      host,
      port: ports.etcd,
      metadata,
      ...(this.tls && { tls: this.tls }),
    }));
  }

  /** Fails the calls in flight. */
  close(): void {
    this.isClosed = true;
    this.agent.destroy();
    this.client?.close();
    this.grpcClient?.then((client) => client.close(), ignore);
  }

  private requireOpen(): void {
    if (this.isClosed) throw new Error("the link is closed");
  }
}

/** Runs `use` on a new link, and closes the link afterwards. Rejects at the deadline. */
export async function withLink<T>(options: LinkOptions, use: (link: Link) => Promise<T>): Promise<T> {
  const link = new Link(options);
  try {
    return await within(options.timeoutMs, use(link));
  } finally {
    link.close();
  }
}

/** Rejects if `work` has not settled in time. The work itself continues. */
export function within<T>(timeoutMs: number, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error("no response before the client's deadline")), timeoutMs);
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

export async function bytesOf(body: AsyncIterable<Buffer>): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(body));
}

export const ignore = (): void => undefined;
