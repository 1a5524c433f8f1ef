/** Examines a cluster through the client of a command, and adds what only this machine knows. */
import { setTimeout as sleep } from "node:timers/promises";
import { adminOf } from "../../client/admin.ts";
import { clientOf } from "../../client/client.ts";
import { leaderOf, type Survey } from "../../../src/api/cluster_view.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { withPortDiagnosis } from "../../client/replicate_ports.ts";
import { type LocatedSurvey, noReportError, survey } from "../../client/survey.ts";
import { stoppedNodeHint } from "../../client/stopped_node.ts";
import type { Context } from "../../context.ts";
import type { RouteInput } from "../../../src/api/types.ts";
import { isShortTimeout } from "../../../src/client/call_errors.ts";
import { collect, reportTimeoutMs } from "../../../src/doctor/collect.ts";
import { machineId } from "../../../src/runtime/host_statistics.ts";
import { isReplica } from "../../../src/api/node_status.ts";
import type { Examination, ReplicaHash } from "../../../src/doctor/examination.ts";
import type { Security } from "../../../src/client/security.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import { nodeTimeoutMsMax } from "../../../src/client/retry.ts";
import { asProaError, ProaError } from "../../../src/lib/errors.ts";
import { expiryWarningMs } from "../../../src/net/tls/member_certificate.ts";
import { runningDemoServices } from "../../../src/demo/demo_services.ts";

/** Throws if no node responds because the endpoints are not client ports. */
export async function examine(context: Context): Promise<Examination> {
  const endpoints = endpointsOf(context);
  const demo = runningDemoServices(context.env);
  const client = clientOf(context);
  let located: LocatedSurvey = { reports: [], silent: [], endpointOf: new Map() };
  const collected = await collect({
    deadline: context.deadline,
    survey: async () => (located = await survey(client, endpoints)),
    async get(id, route, query) {
      const nodes = [...located.endpointOf];
      const wanted = id ?? leaderOf(located.reports)?.node_id;
      const [, endpoint] =
        nodes.find(([{ node_id }]) => node_id === wanted) ?? (id === null ? nodes[0] : undefined) ?? [];
      return endpoint === undefined
        ? null
        : client.tryCall(endpoint, route, { query } as RouteInput<typeof route>, reportTimeoutMs);
    },
  });
  if (collected.reports.length === 0) await rejectWrongConnection(collected, context);
  const replicas = [...located.endpointOf].filter(([report]) => isReplica(report) && !report.removed);
  return {
    ...collected,
    machines: await withFileReports(collected.machines, located, client, context.deadline),
    replicaHashes: await hashReplicas(
      client,
      new Map(replicas.map(([{ node_id }, at]) => [node_id, at])),
      context.deadline,
    ),
    here: machineId(),
    ownCertificate: await ownCertificateOf({ ...context.authentication, endpoints }, context),
    isDemo:
      demo === null
        ? context.globals.endpoints === null && collected.reports.length === 0 && stoppedNodeHint(context.env) === null
        : endpoints.every((endpoint) => demo.endpoints.includes(endpoint)),
  };
}

/** A separate request, because reading files would distort the other measurements. */
async function withFileReports(
  machines: Examination["machines"],
  { endpointOf }: LocatedSurvey,
  client: HttpClient,
  deadline: number,
): Promise<Examination["machines"]> {
  const timeoutMs = Math.min(reportTimeoutMs, Math.floor(deadline - performance.now()) - marginMs);
  const entries = [...machines].map(async ([id, machine]) => {
    const [, endpoint] = [...endpointOf].find(([{ node_id }]) => node_id === id) ?? [];
    if (endpoint === undefined || machine.start === null || timeoutMs < 1) return [id, machine] as const;
    const report = await client.tryCall(endpoint, "GET /v1/machine", { query: { files: true } }, timeoutMs);
    return [id, report?.node_id === id ? { ...machine, files: report.files } : machine] as const;
  });
  return new Map(await Promise.all(entries));
}

/** The client certificate of a connection. */
export async function ownCertificateOf(
  connection: {
    readonly security: Security;
    readonly endpoints: readonly string[];
  },
  context: Context,
): Promise<Examination["ownCertificate"]> {
  const { cert } = (await connection.security.materialFor(connection.endpoints[0] ?? "")) ?? {};
  if (cert === undefined) return null;
  const { certificateDetails, parseCertificate } = await import("../../../src/net/tls/inspect.ts");
  const { name, from, until } = certificateDetails(parseCertificate(cert, "the client certificate"));
  const steps = await (await import("../../client/error_hints.ts")).renewalSteps(context);
  const isRenewed = until.getTime() - Date.now() < expiryWarningMs && (await renewsCertificate(context));
  return { name, from: from.getTime(), until: until.getTime(), isRenewed, renewal: steps ?? undefined };
}

/** A request without a machine changes nothing. A cluster that cannot answer it cannot renew either. */
async function renewsCertificate(context: Context): Promise<boolean> {
  if (context.authentication.keeper === undefined) return false;
  const update = await adminOf(context).updateContext({}, { timeoutMs: reportTimeoutMs }).catch(asProaError);
  return !(update instanceof ProaError) && update.renew_in_ms !== null;
}

/** No node has responded. Throws if the cause is on this side: certificates, ports or a short timeout. */
async function rejectWrongConnection({ silent }: Survey, { globals, authentication }: Context): Promise<void> {
  const rejections = await Promise.all(
    silent.map(({ endpoint }) => authentication.security.explain(endpoint, reportTimeoutMs)),
  );
  const rejection = rejections.find((found) => found !== null);
  if (rejection !== undefined) throw rejection;
  const error = noReportError("reach the cluster", silent);
  const explained = await withPortDiagnosis(error, authentication);
  if (explained !== error) throw explained;
  if (isShortTimeout(globals.timeoutMs) && silent.some(({ cause }) => cause === "timeout"))
    throw error.with({ code: "CHECK_FAILED" });
}

const attemptsMax = 4;
/** The pause between the two samples that show how fast the log grows. Milliseconds. */
const sampleMs = 40;
/** The time left for a response to arrive before the deadline. Milliseconds. */
const marginMs = 200;

/** The hashes of as many replicas as possible at one index. Under writes, that index must still lie ahead of all of them. */
export async function hashReplicas(
  client: HttpClient,
  endpoints: ReadonlyMap<number, string>,
  deadline: number,
): Promise<readonly ReplicaHash[]> {
  const ask = async (index: number): Promise<readonly ReplicaHash[]> => {
    const timeoutMs = Math.min(nodeTimeoutMsMax, Math.floor(deadline - performance.now()) - marginMs);
    if (timeoutMs < 1) return [];
    const input = { query: { index }, headers: { "x-proa-timeout-ms": String(timeoutMs) } };
    const responses = await Promise.all(
      [...endpoints].map(async ([id, endpoint]) => {
        const hash = await client.tryCall(endpoint, "GET /v1/hash", input, timeoutMs + marginMs);
        return hash === null ? [] : [{ ...hash, id }];
      }),
    );
    return responses.flat();
  };
  const newestOf = (responses: readonly ReplicaHash[]): number => Math.max(0, ...responses.map(({ index }) => index));
  let best: readonly ReplicaHash[] = [];
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const first = await ask(0);
    if (first.length < 2 || best.length >= first.length) break;
    await sleep(sampleMs);
    const newest = newestOf(await ask(0));
    const target = newest + 4 * Math.max(0, newest - newestOf(first));
    const hashed = (await ask(target)).filter(({ index, hash }) => index === target && hash !== null);
    if (hashed.length > best.length) best = hashed;
  }
  return best;
}
