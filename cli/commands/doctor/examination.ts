/** Collects the input of the checks from all nodes. Responses that miss the deadline count as unknown. */
import { clientOf } from "../../client/client.ts";
import { assessHealth, attemptsOf, clusterView, leaderOf, type Survey } from "../../../src/api/cluster_view.ts";
import { demoServices, endpointsOf } from "../../client/endpoints.ts";
import { withPortDiagnosis } from "../../client/replicate_ports.ts";
import { tlsPathsOf } from "../../client/security.ts";
import { survey, type LocatedSurvey } from "../../client/survey.ts";
import type { Context } from "../../context.ts";
import { productVersion } from "../../version.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import type { NodeReport } from "../../../src/api/node_status.ts";
import { noEndpointError } from "../../../src/client/call_errors.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import {
  type AskMachine,
  hasOwnCa,
  laggingPeers,
  measureSync,
  readMachine,
  roundTripsOf,
} from "../../../src/doctor/measurements.ts";
import { machineId } from "../../../src/runtime/host_statistics.ts";
import { type Examination, isReplica, type SpaceReport } from "../../../src/doctor/examination.ts";
import { processSecurity } from "../../../src/client/security.ts";
import { hashReplicas } from "./replica_hashes.ts";

/**
 * The delay before the second survey. It exceeds an election timeout, so that a node that was just partitioned is
 * detected. Milliseconds.
 */
const resurveyDelayMs = 1200;
/** How long a cluster may be without a leader before that is reported: the longest election timer. Milliseconds. */
const electionWaitMs = 2000;
/** The timeout for a machine report, which may wait for the node's disk. Milliseconds. */
const reportTimeoutMs = 1800;

/** Throws if no node responds because the endpoints are not client ports. */
export async function examine(context: Context): Promise<Examination> {
  const endpoints = endpointsOf(context);
  const demo = demoServices(context.env);
  const client = clientOf(context);
  const poll = async (afterMs: number): Promise<LocatedSurvey> => {
    await sleep(Math.min(afterMs, Math.max(0, (context.deadline - performance.now()) / 2)));
    return survey(client, endpoints);
  };
  const first = await poll(0);
  let latest = first;
  let machines: Examination["machines"] = new Map();
  if (first.reports.length > 0)
    [machines, latest] = await Promise.all([machinesOf(client, first), poll(resurveyDelayMs)]);
  else await rejectWrongConnection(first);
  // A busy node may miss one request, and an election ends soon.
  const isUnsettled =
    leaderOf(latest.reports) === null ||
    clusterView(latest).unavailable_spaces.length > 0 ||
    latest.reports.length < first.reports.length;
  if (isUnsettled && first.reports.length > 0) latest = await poll(electionWaitMs);
  const leader = leaderOf(latest.reports);
  const endpoint = (leader && latest.endpointOf.get(leader)) ?? [...latest.endpointOf.values()][0] ?? "";
  const replicas = [...latest.endpointOf].filter(([report]) => isReplica(report) && !report.removed);
  return {
    endpoints,
    reports: latest.reports,
    silent: latest.silent,
    ...assessHealth(latest),
    machines,
    lagging: leader === null ? [] : laggingPeers(leader, leaderOf(first.reports)),
    roundTrips: roundTripsOf(first.reports, latest.reports),
    spaces: leader === null ? [] : await spacesAt(client, endpoint, leader),
    hasUsers:
      leader === null ? null : ((await client.tryCall(endpoint, "GET /v1/auth", {}, reportTimeoutMs))?.enabled ?? null),
    backup:
      leader === null
        ? undefined
        : ((await client.tryCall(endpoint, "GET /v1/backup", {}, reportTimeoutMs)) ?? undefined),
    ca:
      leader === null ? undefined : ((await client.tryCall(endpoint, "GET /v1/ca", {}, reportTimeoutMs)) ?? undefined),
    replicaHashes: await hashReplicas(
      client,
      new Map(replicas.map(([{ node_id }, at]) => [node_id, at])),
      context.deadline,
    ),
    here: machineId(),
    ownCertificate: await ownCertificateOf(context),
    version: productVersion,
    isManaged: hasOwnCa(machines),
    isDemo:
      demo === null
        ? context.globals.endpoints === null && latest.reports.length === 0
        : endpoints.every((endpoint) => demo.endpoints.includes(endpoint)),
  };
}

/** The client certificate that `context` connects with. */
export async function ownCertificateOf(context: Context): Promise<Examination["ownCertificate"]> {
  const path = tlsPathsOf(context)?.cert ?? null;
  if (path === null) return null;
  const [{ readPemFile }, { certificateDetails, parseCertificate }] = await Promise.all([
    import("../../../src/net/tls/pem.ts"),
    import("../../../src/net/tls/inspect.ts"),
  ]);
  const { name, from, until } = certificateDetails(parseCertificate(readPemFile(path).certificates[0] ?? "", path));
  return { name, from: from.getTime(), until: until.getTime() };
}

/** No node has responded. Throws if the cause is on this side: wrong certificates, or ports that are not for clients. */
async function rejectWrongConnection({ silent }: Survey): Promise<void> {
  const rejections = await Promise.all(
    silent.map(({ endpoint }) => processSecurity().explain(endpoint, reportTimeoutMs)),
  );
  const rejection = rejections.find((found) => found !== null);
  if (rejection !== undefined) throw rejection;
  const error = noEndpointError("reach the cluster", attemptsOf(silent));
  const explained = await withPortDiagnosis(error);
  if (explained !== error) throw explained;
}

/** Older builds do not report unavailable spaces. There, a space without a leader gets time for an election. */
async function spacesAt(client: HttpClient, endpoint: string, { health }: NodeReport): Promise<readonly SpaceReport[]> {
  const poll = async (): Promise<readonly SpaceReport[]> => {
    const { spaces = [] } = (await client.tryCall(endpoint, "GET /v1/spaces", {}, reportTimeoutMs)) ?? {};
    return spaces.filter(({ id }) => id !== 0);
  };
  const first = await poll();
  if (health !== undefined || first.every(({ leader }) => leader !== null)) return first;
  await sleep(electionWaitMs);
  return poll();
}

async function machinesOf(
  client: HttpClient,
  { reports, endpointOf }: LocatedSurvey,
): Promise<Examination["machines"]> {
  const entries = await Promise.all(
    reports.map(async (report) => {
      const endpoint = endpointOf.get(report);
      if (endpoint === undefined) return [];
      const ask: AskMachine = (sync) =>
        client.tryCall(endpoint, "GET /v1/machine", { query: { sync } }, reportTimeoutMs);
      const machine = await readMachine(ask);
      return machine === null ? [] : [[report.node_id, { ...machine, sync_ms: await measureSync(ask) }] as const];
    }),
  );
  return new Map(entries.flat());
}
