/**
 * Sends one HTTP request exactly once, on a new connection. Bun's `fetch` resends a request only on a connection from its
 * pool, which the application shares, so the request stays out of that pool. Deno's `fetch` resends a request of any method
 * if the connection drops before the response starts, and like that of Node.js it rejects the ports that browsers block.
 * Those two runtimes use `node:http` instead, with an agent for each request.
 */
import type { IncomingMessage } from "node:http";
import { onNode } from "../lib/on_node.ts";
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
}

/** The options of an agent that connects directly. With `NODE_USE_ENV_PROXY`, Deno's agents read the proxy variables. */
export const withoutProxy: object = { proxyEnv: {} };

/** `Connection: close` does not keep a request from a pooled connection, and HTTP/2 ignores `keepalive`. */
const newConnectionOnBun = { keepalive: false, protocol: "http1.1" } as const;

/**
 * Resolves as soon as the response starts, and follows no redirects. `url` starts with `http://` even with TLS. Rejects
 * with an error that `classifyFetchFailure` understands.
 */
export function fetchOnce(url: string, { tls = null, ...request }: SingleRequest): Promise<Response> {
  const headers = { ...request.headers, Connection: "close" };
  if (onNode || "Deno" in globalThis) return fetchByNode(url, { ...request, headers }, tls);
  const [target, connection] = pinnedOnBun({ url: tls === null ? url : withTls(url), headers, tls }, request.address);
  // Through a forward proxy, an unsent request would look like a lost one.
  const options = { ...request, ...connection, ...newConnectionOnBun, redirect: "manual", proxy: false } as const;
  return fetch(target, options);
}

async function fetchByNode(
  url: string,
  { method, headers, body, signal, address }: SingleRequest,
  tls: ClientMaterial | null,
): Promise<Response> {
  const { request, Agent } = tls === null ? await import("node:http") : await import("node:https");
  const target = tls === null ? url : withTls(url);
  const { Readable } = await import("node:stream");
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const secure = tls === null ? {} : connectionOptions(tls, target);
    const agent = new Agent(withoutProxy);
    const outgoing = request(target, { ...secure, ...pinnedOnNode(address), method, headers, signal, agent }, resolve);
    outgoing.on("error", reject);
    outgoing.end(body);
  });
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
