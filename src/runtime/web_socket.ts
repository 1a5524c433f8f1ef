/**
 * A WebSocket of a client to a node, without a detour: Bun never sends one through a proxy, Deno does where the environment
 * names one (`HTTP_PROXY`), unless it is told the socket to use; with TLS it takes no such word, and obeys `HTTPS_PROXY`.
 * Node.js has one of ours.
 */
import type { ClientMaterial } from "../net/tls/credentials.ts";
import { onNode } from "./on_node.ts";
import { NodeWebSocket } from "./node_web_socket.ts";

/** The part of Deno that is used here; Deno's own types are not installed. */
interface DenoClients {
  createHttpClient(options: DenoClientOptions): { close(): void };
}

type DenoClientOptions =
  | { readonly proxy: { readonly transport: "tcp"; readonly hostname: string; readonly port: number } }
  | { readonly caCerts?: readonly string[]; readonly cert?: string; readonly key?: string };

/** Both runtimes take more than the URL, each in its own form. */
type OptionedSocket = new (url: string, options: object) => WebSocket;

export interface WebSocketOptions {
  /** Speaks TLS, with these certificates; null: it does not. */
  readonly tls?: ClientMaterial | null;
  /** What the handshake carries besides. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** Connects to `path` of `endpoint`, which is `host:port`, an IPv6 host in brackets. */
export function openWebSocket(
  endpoint: string,
  path: string,
  { tls = null, headers = {} }: WebSocketOptions = {},
): WebSocket {
  const url = `${tls === null ? "ws" : "wss"}://${endpoint}${path}`;
  if (onNode) return new NodeWebSocket(url, { ...tls, headers }) as unknown as WebSocket; // it has what a client uses
  const Socket = WebSocket as unknown as OptionedSocket;
  // What compression Bun offers the node declines.
  if (!("Deno" in globalThis)) return new Socket(url, { headers, ...(tls !== null && { tls: { ...tls } }) });
  const deno = (globalThis as unknown as { readonly Deno: DenoClients }).Deno;
  const client = deno.createHttpClient(tls === null ? directTo(url) : trusting(tls));
  const socket = new Socket(url, { client, headers });
  socket.addEventListener("close", () => {
    client.close();
  });
  return socket;
}

function directTo(url: string): DenoClientOptions {
  const { hostname, port } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, "");
  return { proxy: { transport: "tcp", hostname: host, port: Number(port || 80) } };
}

function trusting({ ca, cert, key }: ClientMaterial): DenoClientOptions {
  const own = cert === undefined || key === undefined ? {} : { cert, key };
  return ca === undefined ? own : { caCerts: [ca], ...own };
}
