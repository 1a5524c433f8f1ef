/** Sends the dashboard's requests to the members with the user's credentials. Never sends a write twice. */
import { ClusterChoice, clusterHeader, otherCluster } from "../../../src/client/cluster_choice.ts";
import { HttpClient } from "../../../src/client/http/client.ts";
import { type Exchange, exchange, type HttpRequest, type HttpResponse } from "../../../src/client/http/exchange.ts";
import type { Security } from "../../../src/client/security.ts";
import { type Attempt, proa, ProaError } from "../../../src/lib/errors.ts";
import { attemptsOf } from "../../../src/api/cluster_view.ts";
import { attemptOf } from "../../../src/api/endpoints.ts";
import { unreachable } from "../../../src/client/call_errors.ts";
import { queryAll, surveyDirectly } from "../../client/survey.ts";
import { Members } from "./members.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";

/** How to reach a cluster, and as which user. */
export interface Connection {
  readonly endpoints: readonly string[];
  readonly security: Security;
  /** The `Authorization` header; null sends none. */
  readonly authorization: string | null;
}

/** The age at which a request triggers a new survey of the members. Milliseconds. */
const membersAgeMsMax = 5000;
const surveyTimeoutMs = 3000;
const probeTimeoutMs = 1500;
/** Longer than the page waits for any response. Milliseconds. */
const responseTimeoutMs = 35_000;

export class Forwarder {
  private surveyedAt = systemPlatform.clock.now();
  private hasReportedReplacement = false;

  private constructor(
    private readonly connection: Connection,
    private readonly members: Members,
    private readonly onReplaced: (error: ProaError) => void,
  ) {}

  /**
   * Throws if no node responds before `deadline`, or if the cluster rejects the credentials. `onReplaced` is called once
   * if another cluster takes over the endpoints.
   */
  static async connect(
    connection: Connection,
    deadline: number,
    onReplaced: (error: ProaError) => void = () => undefined,
  ): Promise<Forwarder> {
    const { endpoints } = connection;
    const clusters = new ClusterChoice(endpoints);
    const { reports, silent } = await surveyDirectly(new HttpClient({ ...connection, deadline, clusters }), endpoints);
    const [first] = reports;
    if (first === undefined) {
      const hint = ["diagnose the connection with: ", proa`doctor`];
      const rejection = silent.find((failure) => failure.rejection !== undefined)?.rejection;
      throw rejection ?? unreachable("open the dashboard", attemptsOf(silent)).with({ hint });
    }
    const members = new Members(first.cluster_id, endpoints, (some) =>
      queryAll(new HttpClient({ ...connection, deadline: systemPlatform.clock.now() + surveyTimeoutMs }), some),
    );
    await members.refresh();
    return new Forwarder(connection, members, onReplaced);
  }

  /** The response of node `id`, or of any member for null. Throws UNREACHABLE, OUTCOME_UNKNOWN or UNAUTHORIZED. */
  async send(id: number | null, request: HttpRequest): Promise<HttpResponse> {
    const { members } = this;
    if (systemPlatform.clock.now() > this.surveyedAt + membersAgeMsMax) {
      this.surveyedAt = systemPlatform.clock.now();
      members.refresh().catch(() => undefined); // the requests themselves report unusable certificate files
    }
    if (members.endpointsOf(null).length === 0) await members.refresh();
    const isWrite = request.method !== "GET";
    const attempts: Attempt[] = [];
    for (const endpoint of members.endpointsOf(id)) {
      // A write cannot be repeated elsewhere, so it goes only to a node that has just responded as a member.
      const probe = isWrite ? await this.ask(endpoint, { method: "GET", path: "/livez" }, probeTimeoutMs) : null;
      const result = probe?.kind === "failed" ? probe : await this.ask(endpoint, request, responseTimeoutMs);
      if (result.kind === "answered") return result.response;
      members.markFailed(endpoint);
      if (isWrite && result !== probe && result.sent !== "no")
        throw new ProaError("OUTCOME_UNKNOWN", "The outcome is unknown: the request was sent, and no response arrived");
      attempts.push(attemptOf(endpoint, { ...result, reason: result.rejection?.message ?? result.reason }));
    }
    if (attempts.some(({ cause }) => cause === "other_cluster")) await members.refresh();
    if (members.isReplaced) throw this.replacedError();
    throw new ProaError("UNREACHABLE", id === null ? "No node responds" : `Node ${id} does not respond`, { attempts });
  }

  /** The session is for one cluster, so that no change that was prepared in the page reaches other data. */
  private replacedError(): ProaError {
    const message = "The endpoints now belong to another cluster, as after a restore or a recovery";
    const error = new ProaError("UNAUTHORIZED", message, { hint: "stop the dashboard, and run proa ui again" });
    if (!this.hasReportedReplacement) this.onReplaced(error);
    this.hasReportedReplacement = true;
    return error;
  }

  private async ask(endpoint: string, request: HttpRequest, timeoutMs: number): Promise<Exchange> {
    const limits = { headersTimeoutMs: timeoutMs, totalTimeoutMs: timeoutMs };
    const result = await exchange(endpoint, request, limits, this.connection);
    const cluster = result.kind === "answered" ? result.response.headers.get(clusterHeader) : null;
    if (cluster === null || cluster === this.members.clusterId) return result;
    return { kind: "failed", sent: "maybe", cause: "other_cluster", reason: otherCluster.reason };
  }
}
