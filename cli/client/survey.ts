/** Queries the status of every node of a cluster concurrently. */
import { noEndpointError } from "../../src/client/call_errors.ts";
import { attemptsOf, clusterView, contactMsMax, recoveryFailureOf, type Survey } from "../../src/api/cluster_view.ts";
import { sleep } from "../../src/lib/async/sleep.ts";
import { attemptOf, type EndpointFailure, failureOfError } from "../../src/api/endpoints.ts";
import type { HttpClient, IsEnough } from "../../src/client/http/client.ts";
import { isNodeReport, parseNodeReport, type NodeReport } from "../../src/api/node_status.ts";
import { parseServerError } from "../../src/client/http/server_error.ts";
import { isSameCluster } from "../../src/lib/messages/connected_command.ts";
import { ProaError } from "../../src/lib/errors.ts";
import type { Exchange } from "../../src/client/http/exchange.ts";
import { otherCluster } from "../../src/client/cluster_choice.ts";
import { requestOf } from "../../src/api/build_request.ts";

/** The timeout of a status request, in milliseconds. A node responds without waiting for other nodes. */
const statusTimeoutMs = 1000;

export interface LocatedSurvey extends Survey {
  /** The endpoint at which each node responded. */
  readonly endpointOf: ReadonlyMap<NodeReport, string>;
  /** Whether a member has also tried the silent nodes. A replica of `proa/raft` cannot. */
  readonly isRelayed?: boolean;
}

/**
 * The reports of the nodes at `endpoints` and of all other nodes that they list, one per node. Throws UNAUTHORIZED or
 * FORBIDDEN if no member admits this user.
 */
export async function survey(client: HttpClient, endpoints: readonly string[]): Promise<LocatedSurvey> {
  const first = await withRelayed(client, await surveyDirectly(client, endpoints));
  const isDoubtful = clusterView(first).nodes.some(({ state }) => state === "replicating");
  if (!isDoubtful || client.remainingMs() < contactMsMax + 2 * statusTimeoutMs) return first;
  await sleep(contactMsMax); // the leader has also heard recently from a node that has just crashed
  return withRelayed(client, await surveyDirectly(client, endpoints));
}

/** The error of a survey without a report. A node that has responded with an error runs, and that error is the cause. */
export function noReportError(action: string, silent: Survey["silent"]): ProaError {
  const attempts = attemptsOf(silent);
  const [error] = silent.flatMap(({ statusError }) => statusError ?? []);
  if (error === undefined) return noEndpointError(action, attempts);
  return new ProaError("UNREACHABLE", { action, problem: "no node gives its status" }, { hint: error.hint, attempts });
}

/**
 * Adds the statuses of unreachable nodes through a reachable node, as is necessary behind a load balancer or a port
 * forward. Those statuses have no entry in `endpointOf`.
 */
async function withRelayed(client: HttpClient, direct: LocatedSurvey): Promise<LocatedSurvey> {
  const [relay] = direct.endpointOf.values();
  const isMissing = (id: number): boolean => !direct.reports.some(({ node_id }) => node_id === id);
  const isComplete = !direct.reports.some(({ servers }) => servers.some(({ id }) => isMissing(id)));
  if (relay === undefined || isComplete) return direct;
  const { nodes = [] } = (await client.tryCall(relay, "GET /v1/nodes", {}, statusTimeoutMs)) ?? {};
  const relayed = nodes.flatMap(({ id, status, age_ms }) =>
    isMissing(id) && isNodeReport(status) && age_ms < statusTimeoutMs ? [status] : [],
  );
  const reports = [...direct.reports, ...relayed].sort((a, b) => a.node_id - b.node_id);
  return { ...direct, reports, isRelayed: nodes.length > 0 };
}

/** The part of {@link survey} that finds the nodes to which this client can connect. */
export async function surveyDirectly(client: HttpClient, endpoints: readonly string[]): Promise<LocatedSurvey> {
  const queried = new Set(endpoints);
  let early: readonly Reply[] = [];
  // A host that is switched off must not use up the time in which the members that no endpoint names are queried.
  const configured = await queryAll(client, endpoints, async (results) => {
    const known = results.flatMap((result) => replyOf(result).report ?? []);
    if (!known.every((one) => known.every((other) => isSameCluster(one, other)))) return false;
    const others = unqueriedMembers(known, queried);
    for (const endpoint of others) queried.add(endpoint);
    early = await queryAll(client, others);
    const all = [...known, ...early.flatMap(({ report }) => report ?? [])];
    return known.length > 0 && client.clusters?.hasMajority === true && unqueriedMembers(all, new Set()).length === 0;
  });
  const replies = withoutOtherClusters(client, configured);
  const known = replies.flatMap(({ report }) => report ?? []);
  const isForeign = ({ report }: Reply): boolean =>
    report !== null && !known.every((own) => isSameCluster(own, report));
  const learned = [...early, ...(await queryAll(client, unqueriedMembers(known, queried)))];
  const all = [
    ...replies,
    ...learned.map((reply) => (isForeign(reply) ? { ...reply, ...otherCluster, report: null } : reply)),
  ];
  // A removed node cannot speak for the members that deny this client.
  const [denial] = all.flatMap((reply) => reply.denial ?? []);
  if (denial !== undefined && all.every(({ report }) => report === null || report.removed)) throw denial;
  const reports = new Map<string, NodeReport>();
  const endpointOf = new Map<NodeReport, string>();
  for (const { endpoint, report } of all) {
    if (report === null) continue;
    reports.set(`${report.cluster_id}/${report.node_id}`, report);
    endpointOf.set(report, endpoint);
  }
  const recoveryAt = (endpoint: string): EndpointFailure | null => {
    const { report } = [...configured, ...learned].find((reply) => reply.endpoint === endpoint) ?? {};
    return report && known[0] ? recoveryFailureOf(report, known[0]) : null;
  };
  const silent = all
    .filter(({ report }) => report === null)
    .map((each) => underOwnName({ ...each, ...recoveryAt(each.endpoint) }));
  return { reports: [...reports.values()].sort((a, b) => a.node_id - b.node_id), silent, endpointOf };
}

/** The endpoints of the members that `known` lists but does not include, except those in `queried`. */
function unqueriedMembers(known: readonly NodeReport[], queried: ReadonlySet<string>): readonly string[] {
  const missing = known
    .flatMap(({ servers }) => servers)
    .filter(({ id, service }) => !known.some(({ node_id }) => node_id === id) && !queried.has(service));
  return [...new Set(missing.map(({ service }) => service))];
}

/** The failure of a member is looked up by the endpoint that the cluster lists, which is never pinned. */
function underOwnName(reply: Reply): Reply {
  const { endpoint, message: reason } = attemptOf(reply.endpoint, reply);
  return { ...reply, endpoint, reason };
}

/** Reports the nodes of other clusters as silent, so that they cannot pass for members. */
function withoutOtherClusters({ clusters, platform }: HttpClient, replies: readonly Reply[]): readonly Reply[] {
  for (const { endpoint, report } of replies) if (report !== null) clusters?.record(endpoint, report);
  clusters?.choose();
  const now = platform.clock.now();
  if (replies.some(({ report }) => report !== null && report.leader !== null && clusters?.isChosen(report)))
    clusters?.onServed();
  else clusters?.onFailed({ startedAt: now, now });
  return replies.map((reply) => {
    const failure = reply.report === null ? null : clusters?.failureOf(reply.endpoint);
    return failure ? { ...reply, ...failure, report: null } : reply;
  });
}

/** Without a report, the other fields say why. `rejection` is a certificate error, and `denial` the node's own error. */
export interface Reply extends EndpointFailure {
  readonly endpoint: string;
  readonly report: NodeReport | null;
  readonly denial?: ProaError | null;
}

/** The report of the node at each endpoint, without discovering other nodes. */
export async function queryAll(
  client: HttpClient,
  endpoints: readonly string[],
  isEnough?: IsEnough,
): Promise<readonly Reply[]> {
  return (await client.queryEach(endpoints, requestOf("GET /api/status", {}), statusTimeoutMs, isEnough)).map(replyOf);
}

function replyOf({ endpoint, ...result }: Exchange & { readonly endpoint: string }): Reply {
  if (result.kind === "failed") {
    const { cause, reason, sent, rejection } = result;
    return {
      endpoint,
      report: null,
      cause,
      reason,
      isDown: sent === "no",
      ...(rejection?.code === "TLS_FAILED" && { rejection }),
    };
  }
  const { status, body } = result.response;
  const statusError = status === 200 ? null : parseServerError(body, status);
  const denial = status === 401 || status === 403 ? statusError : null;
  const cause = denial === null ? "rejected" : failureOfError(denial).cause;
  const reason = statusError?.message ?? `HTTP ${status}`;
  return { endpoint, report: parseNodeReport(body), cause, reason, statusError, denial };
}
