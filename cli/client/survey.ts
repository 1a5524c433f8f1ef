/** Queries the status of every node of a cluster concurrently. */
import type { Survey } from "../../src/api/cluster_view.ts";
import { failureOfError } from "../../src/api/endpoints.ts";
import type { HttpClient } from "../../src/client/http/client.ts";
import { isNodeReport, parseNodeReport, type NodeReport } from "../../src/api/node_status.ts";
import { parseServerError } from "../../src/client/http/server_error.ts";
import type { AttemptCause, ProaError } from "../../src/lib/errors.ts";
import type { Exchange } from "../../src/client/http/exchange.ts";
import { otherCluster } from "../../src/client/cluster_choice.ts";

/** The timeout of a status request, in milliseconds. A node responds without waiting for other nodes. */
const statusTimeoutMs = 1000;

export interface LocatedSurvey extends Survey {
  /** The endpoint at which each node responded. */
  readonly endpointOf: ReadonlyMap<NodeReport, string>;
}

/**
 * The reports of the nodes at `endpoints` and of all other nodes that they list, one per node. Throws UNAUTHORIZED or
 * FORBIDDEN if no node admits this user.
 */
export async function survey(client: HttpClient, endpoints: readonly string[]): Promise<LocatedSurvey> {
  const queried = new Set(endpoints);
  const replies = withoutOtherClusters(client, await queryAll(client, endpoints));
  const known = replies.flatMap(({ report }) => report ?? []);
  const rejection = replies.find((reply) => reply.rejection !== null)?.rejection ?? null;
  if (known.length === 0 && rejection !== null) throw rejection;
  const others = known.flatMap(({ servers, node_id }) => {
    const unknown = servers.filter(
      ({ id, service }) => id !== node_id && !known.some((report) => report.node_id === id) && !queried.has(service),
    );
    return unknown.map(({ service }) => service);
  });
  const isForeign = ({ report }: Reply): boolean => report !== null && report.cluster_id !== known[0]?.cluster_id;
  const learned = await queryAll(client, [...new Set(others)]);
  const all = [
    ...replies,
    ...learned.map((reply) => (isForeign(reply) ? { ...reply, ...otherCluster, report: null } : reply)),
  ];
  const reports = new Map<string, NodeReport>();
  const endpointOf = new Map<NodeReport, string>();
  for (const { endpoint, report } of all) {
    if (report === null) continue;
    reports.set(`${report.cluster_id}/${report.node_id}`, report);
    endpointOf.set(report, endpoint);
  }
  const silent = all.flatMap(({ endpoint, report, cause, reason, isDown = false, tlsError }) =>
    report === null ? [{ endpoint, cause, reason, isDown, ...(tlsError && { rejection: tlsError }) }] : [],
  );
  return { reports: [...reports.values()].sort((a, b) => a.node_id - b.node_id), silent, endpointOf };
}

/**
 * Like {@link survey}, but gets the statuses of unreachable nodes through a reachable node, as is necessary behind a
 * load balancer or a port forward. Those statuses have no entry in `endpointOf`.
 */
export async function surveyAll(client: HttpClient, endpoints: readonly string[]): Promise<LocatedSurvey> {
  const direct = await survey(client, endpoints);
  const [relay] = direct.endpointOf.values();
  if (relay === undefined || direct.silent.length === 0) return direct;
  const { nodes = [] } = (await client.tryCall(relay, "GET /v1/nodes", {}, statusTimeoutMs)) ?? {};
  const relayed = nodes
    .flatMap(({ status, age_ms }) => (isNodeReport(status) && age_ms < statusTimeoutMs ? [status] : []))
    .filter(({ node_id }) => !direct.reports.some((report) => report.node_id === node_id));
  return { ...direct, reports: [...direct.reports, ...relayed].sort((a, b) => a.node_id - b.node_id) };
}

/** Reports the nodes of other clusters as silent, so that they cannot pass for members. */
function withoutOtherClusters({ clusters }: HttpClient, replies: readonly Reply[]): readonly Reply[] {
  for (const { endpoint, report } of replies) if (report !== null) clusters?.record(endpoint, report.cluster_id);
  return replies.map((reply) => {
    const failure = reply.report === null ? null : clusters?.failureOf(reply.endpoint);
    return failure ? { ...reply, report: null, cause: failure.cause, reason: failure.reason } : reply;
  });
}

export interface Reply {
  readonly endpoint: string;
  readonly report: NodeReport | null;
  /** Why there is no report. */
  readonly cause?: AttemptCause | undefined;
  readonly reason: string;
  readonly isDown?: boolean;
  /** The error if the certificates of the node and the client do not match. */
  readonly tlsError?: ProaError | undefined;
  /** The error if the node denied access to this user. */
  readonly rejection: ProaError | null;
}

/** The report of the node at each endpoint, without discovering other nodes. */
export async function queryAll(client: HttpClient, endpoints: readonly string[]): Promise<readonly Reply[]> {
  return (await client.queryEach(endpoints, { method: "GET", path: "/api/status" }, statusTimeoutMs)).map(replyOf);
}

function replyOf({ endpoint, ...result }: Exchange & { readonly endpoint: string }): Reply {
  if (result.kind === "failed")
    return {
      endpoint,
      report: null,
      cause: result.cause,
      reason: result.reason,
      isDown: result.sent === "no",
      tlsError: result.rejection?.code === "TLS_FAILED" ? result.rejection : undefined,
      rejection: null,
    };
  const { status, body } = result.response;
  const report = parseNodeReport(body);
  const rejection = status === 401 || status === 403 ? parseServerError(body, status) : null;
  const cause = rejection === null ? "rejected" : failureOfError(rejection).cause;
  return { endpoint, report, cause, reason: report === null ? `HTTP ${status}` : "", rejection };
}
