/**
 * Sends one HTTP request exactly once, on a new connection. Bun's `fetch` resends a request only on a connection from its
 * pool, which the application shares, so the request stays out of that pool. Deno's `fetch` resends a request of any method
 * if the connection drops before the response starts, and like that of Node.js it rejects the ports that browsers block.
 * Those two runtimes use `node:http` instead, with an agent for each request. The only exception is a GET that allows it.
 */
import type { Agent, IncomingMessage } from "node:http";
import { onNode } from "../lib/on_node.ts";
import { hasCode } from "../lib/system_errors.ts";
import { connectionOptions } from "./secure_context.ts";
import type { ClientMaterial } from "../net/tls/credentials.ts";
import { pinnedOnBun, pinnedOnNode } from "./host_addresses.ts";

export interface SingleRequest {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer> | string;
  /** Aborts the request and the response body. */
  readonly signal: AbortSignal;
  /** The client certificate and trusted CAs for TLS; null or omitted for plain HTTP. */
  readonly tls?: ClientMaterial | null;
  /** The IP address to connect to. Default: any address of the host. */
  readonly address?: string | undefined;
  /**
   * Lets a GET share a connection with other such requests. It is sent again if the server has closed that connection, so it
   * must change nothing. Other methods ignore this option.
   */
  readonly mayShare?: boolean;
}

/** The options of an agent that connects directly. With `NODE_USE_ENV_PROXY`, Deno's agents read the proxy variables. */
export const withoutProxy: object = { proxyEnv: {} };

/** `Connection: close` does not keep a request from a pooled connection, and HTTP/2 ignores `keepalive`. */
const newConnectionOnBun = { keepalive: false, protocol: "http1.1" } as const;

/** How long a shared connection waits for the next request. It never keeps the process alive. */
const idleSeconds = 2;

/**
 * Resolves as soon as the response starts, and follows no redirects. `url` starts with `http://` even with TLS. Rejects
 * with an error that `classifyFetchFailure` understands.
 */
export function fetchOnce(url: string, { tls = null, mayShare, ...request }: SingleRequest): Promise<Response> {
  const isShared = mayShare === true && request.method === "GET";
  const headers = isShared ? request.headers : { ...request.headers, Connection: "close" };
  if (onNode || "Deno" in globalThis) return fetchByNode(url, { ...request, headers, mayShare: isShared }, tls);
  const [target, connection] = pinnedOnBun({ url: tls === null ? url : withTls(url), headers, tls }, request.address);
  // Through a forward proxy, an unsent request would look like a lost one.
  const options = { ...request, ...connection, redirect: "manual", proxy: false } as const;
  if (!isShared) return fetch(target, { ...options, ...newConnectionOnBun });
  // The session holds the TLS options, so that a check of the host runs once for each connection.
  const { tls: secure, ...plain } = options as typeof options & { readonly tls?: object };
  const create = () =>
    new Bun.FetchSession({ ...(secure && { tls: secure }), keepAlive: { idleTimeout: idleSeconds } });
  return sessions.of(url, request.address, tls, create).fetch(target, { ...plain, protocol: "http1.1" });
}

/** One pool of connections for each server and each identity, so a request with new certificates gets a new connection. */
class Pools<Pool> {
  private readonly plain = new Map<string, Pool>();
  private readonly secure = new WeakMap<ClientMaterial, Map<string, Pool>>();

  of(url: string, address: string | undefined, tls: ClientMaterial | null, create: () => Pool): Pool {
    const pools = tls === null ? this.plain : this.secure.getOrInsert(tls, new Map());
    return pools.getOrInsertComputed(`${new URL(url).host} ${address}`, create);
  }
}

const sessions = new Pools<Bun.FetchSession>();
const agents = new Pools<Agent>();

async function fetchByNode(
  url: string,
  { method, headers, body, signal, address, mayShare }: SingleRequest,
  tls: ClientMaterial | null,
): Promise<Response> {
  const { request, Agent } = tls === null ? await import("node:http") : await import("node:https");
  const target = tls === null ? url : withTls(url);
  const { Readable } = await import("node:stream");
  const secure = tls === null ? {} : connectionOptions(tls, target);
  const options = { ...pinnedOnNode(address), method, headers, signal };
  const send = (agent: Agent): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      let hasResponse = false;
      const outgoing = request(target, { ...options, agent }, resolve).on("response", () => (hasResponse = true));
      outgoing.on("error", (error) => {
        // As on Bun, an idle connection that the server has closed is no failure of that server.
        const wasClosed = ["ECONNRESET", "EPIPE"].some((code) => hasCode(error, code));
        if (wasClosed && outgoing.reusedSocket && !hasResponse) resolve(send(agent));
        else reject(error);
      });
      outgoing.end(body);
    });
  const create = (): Agent => new Agent({ ...withoutProxy, ...secure, keepAlive: true, timeout: idleSeconds * 1000 });
  const response = await send(
    mayShare === true ? agents.of(url, address, tls, create) : new Agent({ ...withoutProxy, ...secure }),
  );
  const status = response.statusCode ?? 0;
  const responseHeaders = new Headers();
  for (const [name, values] of Object.entries(response.headersDistinct))
    for (const value of values ?? []) responseHeaders.append(name, value);
  const stream: unknown = Readable.toWeb(response);
  return new Response(nullBodyStatuses.has(status) ? null : (stream as ReadableStream), {
    status,
    headers: responseHeaders,
  });
}

function withTls(url: string): string {
  return url.replace(/^http:/, "https:");
}

/** Statuses whose responses have no body. */
const nullBodyStatuses: ReadonlySet<number> = new Set([204, 205, 304]);
