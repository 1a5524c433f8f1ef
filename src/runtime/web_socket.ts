/**
 * A direct WebSocket from a client to a node. Bun never uses a proxy. Deno honors `HTTP_PROXY` unless it is given the
 * socket to use. On Node.js, our own adapter is used. Deno uses that adapter for TLS, because its own WebSocket
 * then honors `HTTPS_PROXY`, and trusts the public CAs in addition to the given CAs.
 */
import type { ClientMaterial } from "../net/tls/credentials.ts";
import { NodeWebSocket } from "./node_web_socket.ts";
import { onNode } from "../lib/on_node.ts";
import { connectionOptions } from "./secure_context.ts";
import { pinnedOnBun, pinnedOnNode } from "./host_addresses.ts";

/** The part of Deno that is used here; Deno's own types are not installed. */
interface DenoClients {
  readonly permissions: { querySync(permission: { readonly name: "env" }): { readonly state: string } };
  createHttpClient(options: DenoClientOptions): { close(): void };
}

type DenoClientOptions =
  | { readonly proxy: { readonly transport: "tcp"; readonly hostname: string; readonly port: number } }
  | { readonly caCerts?: readonly string[]; readonly cert?: string; readonly key?: string };

/** Both runtimes accept options after the URL, each in its own format. */
type WebSocketConstructor = new (url: string, options: object) => WebSocket;

export interface WebSocketOptions {
  /** The certificates for TLS; null for a plain connection. */
  readonly tls?: ClientMaterial | null;
  /** The IP address to connect to. Default: any address of the host. */
  readonly address?: string | undefined;
  /** Additional headers for the handshake. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** Connects to `path` of `endpoint`, which is `host:port`, an IPv6 host in brackets. */
export function openWebSocket(
  endpoint: string,
  path: string,
  { tls = null, headers = {}, address }: WebSocketOptions = {},
): WebSocket {
  const url = `${tls === null ? "ws" : "wss"}://${endpoint}${path}`;
  const { Deno: deno } = globalThis as { readonly Deno?: DenoClients };
  // The adapter implements what a client uses. Its package reads environment variables when it is loaded.
  if (onNode || (tls !== null && deno?.permissions.querySync({ name: "env" }).state === "granted"))
    return new NodeWebSocket(url, {
      ...(tls !== null && connectionOptions(tls, url)),
      ...pinnedOnNode(address),
      headers,
    }) as unknown as WebSocket;
  const Socket = WebSocket as unknown as WebSocketConstructor;
  // The node declines the compression that Bun offers.
  if (deno === undefined) return new Socket(...pinnedOnBun({ url, headers, tls }, address));
  const client = deno.createHttpClient(tls === null ? directClientOptions(url, address) : tlsClientOptions(tls));
  const socket = new Socket(url, { client, headers });
  socket.addEventListener("close", () => client.close());
  return socket;
}

function directClientOptions(url: string, address: string | undefined): DenoClientOptions {
  const { hostname, port } = new URL(url);
  const host = address ?? hostname.replace(/^\[|\]$/g, "");
  return { proxy: { transport: "tcp", hostname: host, port: Number(port || 80) } };
}

function tlsClientOptions({ ca, cert, key }: ClientMaterial): DenoClientOptions {
  const clientCertificate = cert === undefined || key === undefined ? {} : { cert, key };
  return ca === undefined ? clientCertificate : { caCerts: [ca], ...clientCertificate };
}
