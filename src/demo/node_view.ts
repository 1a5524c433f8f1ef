/** Queries the status of a local node. A node that does not respond in time yields null, not an error. */
import { exchange, type HttpAnswer } from "../client/http/exchange.ts";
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
const answerMs = 1000;

/** The node's own view; null if no node responds at `service` (`host:port`). */
export async function nodeView(service: string, security?: Security): Promise<NodeView | null> {
  const answer = await get(service, "/api/status", { security });
  if (answer?.status === 401) return viewOfStranger(await get(service, "/livez", { security }));
  const status = answer === null ? null : parseJson(answer.body);
  if (!isRecord(status)) return null;
  const { node_id: id, pid, role, term } = status;
  if (!isPositiveInteger(id) || !isPositiveInteger(pid)) return null;
  return typeof role === "string" && typeof term === "number" ? { id, pid, role, term } : null;
}

/** The view that a node with authentication enabled gives to anonymous clients. */
function viewOfStranger(answer: HttpAnswer | null): NodeView | null {
  const number = (name: string): number => Number(answer?.headers.get(name) ?? 0);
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
export async function clusterView(service: string, how: Manner = {}): Promise<ClusterView | null> {
  const answer = await get(service, "/api/status", how);
  return answer === null ? null : clusterViewIn(parseJson(answer.body));
}

/** The same from a response to `GET /api/status`. */
export function clusterViewIn(status: unknown): ClusterView | null {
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
interface Manner {
  readonly security?: Security | undefined;
  readonly headers?: Readonly<Record<string, string>>;
}

async function get(service: string, path: string, { security, headers = {} }: Manner = {}): Promise<HttpAnswer | null> {
  const limits = { beginWithinMs: answerMs, endWithinMs: answerMs };
  const result = await exchange(service, { method: "GET", path, headers }, limits, security);
  return result.kind === "answered" ? result.answer : null;
}
