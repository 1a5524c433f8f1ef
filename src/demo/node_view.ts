/** Queries the status of a local node. A node that does not respond in time yields null, not an error. */
import { exchange, type HttpResponse } from "../client/http/exchange.ts";
import type { Security } from "../client/security.ts";
import { isRecord, parseJson } from "../lib/json.ts";
import { isPositiveInteger } from "../host/state_file.ts";

/** The fields of `GET /api/status` that a local cluster uses. */
export interface NodeView {
  readonly id: number;
  readonly pid: number;
  readonly role: string;
  readonly term: number;
}

/** The timeout in milliseconds: long enough for a busy machine, and short enough to wait for a paused node. */
const responseTimeoutMs = 1000;

/** The node's own view; null if no node responds at `service` (`host:port`). */
export async function nodeView(service: string, security?: Security): Promise<NodeView | null> {
  const response = await get(service, "/api/status", { security });
  if (response?.status === 401) return anonymousView(await get(service, "/livez", { security }));
  const status = response === null ? null : parseJson(response.body);
  if (!isRecord(status)) return null;
  const { node_id: id, pid, role, term } = status;
  if (!isPositiveInteger(id) || !isPositiveInteger(pid)) return null;
  return typeof role === "string" && typeof term === "number" ? { id, pid, role, term } : null;
}

/** The view that a node with authentication enabled gives to anonymous clients. */
function anonymousView(response: HttpResponse | null): NodeView | null {
  const number = (name: string): number => Number(response?.headers.get(name) ?? 0);
  const [id, pid] = [number("X-Proa-Node"), number("X-Proa-Pid")];
  if (!isPositiveInteger(id) || !isPositiveInteger(pid)) return null;
  return { id, pid, role: number("X-Proa-Leader") === id ? "leader" : "follower", term: number("X-Proa-Term") };
}

/** Where a node listens, each as `host:port`. */
export interface ServerView {
  readonly id: number;
  readonly replicate: string;
  readonly service: string;
}

/** The cluster that a node reports. */
export interface ClusterView {
  readonly clusterId: string;
  readonly cluster: string;
  readonly servers: readonly ServerView[];
}

/** The cluster of the node at `service`; null if the node does not report it. */
export async function clusterView(service: string, options: RequestOptions = {}): Promise<ClusterView | null> {
  const response = await get(service, "/api/status", options);
  return response === null ? null : parseClusterView(parseJson(response.body));
}

/** The same from a response to `GET /api/status`. */
export function parseClusterView(status: unknown): ClusterView | null {
  if (!isRecord(status)) return null;
  const { cluster_id: clusterId, cluster, servers } = status;
  if (typeof clusterId !== "string" || typeof cluster !== "string" || !Array.isArray(servers)) return null;
  return { clusterId, cluster, servers: servers.filter(isServer) };
}

function isServer(value: unknown): value is ServerView {
  if (!isRecord(value)) return false;
  const { id, replicate, service } = value;
  return isPositiveInteger(id) && typeof replicate === "string" && typeof service === "string";
}

/** Whether the node can serve a linearizable request now. */
export async function nodeIsReady(service: string, security?: Security): Promise<boolean> {
  return (await get(service, "/readyz", { security }))?.status === 200;
}

/** The TLS settings for the request. Default: those of this process. */
interface RequestOptions {
  readonly security?: Security | undefined;
  readonly headers?: Readonly<Record<string, string>>;
}

async function get(
  service: string,
  path: string,
  { security, headers = {} }: RequestOptions = {},
): Promise<HttpResponse | null> {
  const limits = { headersTimeoutMs: responseTimeoutMs, totalTimeoutMs: responseTimeoutMs };
  const result = await exchange(service, { method: "GET", path, headers }, limits, security);
  return result.kind === "answered" ? result.response : null;
}
