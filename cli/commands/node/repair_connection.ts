/** Connects `proa node repair` to the node's cluster. The files that normally serve that purpose may be the corrupt ones. */
import { rootRole } from "../../../src/auth/rules.ts";
import type { Authentication } from "../../../src/client/credentials.ts";
import { plainHttp, type Security } from "../../../src/client/security.ts";
import { type ClusterIdentity, isSameCluster } from "../../../src/lib/messages/connected_command.ts";
import { nullIfFailed, unlessFailed } from "../../../src/lib/errors.ts";
import { ClientFiles } from "../../../src/net/tls/client_files.ts";
import { validFor } from "../../../src/net/tls/member_certificate.ts";
import { trustOnly } from "../../../src/net/tls/trust.ts";
import { authorityInData } from "../../../src/recovery/local_repair.ts";
import { corruptPkiFiles } from "../../../src/server/managed/corrupt_pki.ts";
import { PkiDirectory } from "../../../src/server/managed/pki_directory.ts";
import { inheritedSecurity } from "../../../src/server/recorded_security.ts";
import { isEtcdMemberDirectory } from "../../../src/storage/mod.ts";
import { clientOf } from "../../client/client.ts";
import { hasContext } from "../../client/contexts.ts";
import { endpointsOf, explicitEndpoints } from "../../client/endpoints.ts";
import { isExplicit, selectsCluster, withoutContext } from "../../client/other_cluster.ts";
import { surveyDirectly } from "../../client/survey.ts";
import type { nodeDirectoryOf } from "../../config/resolve.ts";
import type { Context } from "../../context.ts";
import { knownAddresses, peersIn, recordedCluster } from "./known_peers.ts";
import { dayMs } from "../../../src/lib/time/duration.ts";

type Settings = Awaited<ReturnType<typeof nodeDirectoryOf>>;

interface Route {
  readonly endpoints: readonly string[];
  readonly authentication: Authentication;
}

/** Long enough for the download of a large store. */
const certificateLifetimeMs = dayMs;

/** The node that is repaired. */
export interface RepairedNode extends ClusterIdentity {
  readonly nodeId: number;
}

/** Returns a context with the endpoints of the other members, and with credentials for them. */
export async function connectToPeers(settings: Settings, node: RepairedNode, given: Context): Promise<Context> {
  // A repair compares statuses instead, because the only other voter may not know its lineage without a quorum.
  const context = { ...given, authentication: { ...given.authentication, clusterId: undefined } };
  const routes = await routesOf(settings, node, context);
  const use = ({ endpoints, authentication }: Route): Context => ({
    ...context,
    globals: { ...context.globals, endpoints },
    authentication,
  });
  for (const route of routes) {
    const found = await peersAt(use(route), settings.data, node);
    if (found.length > 0) return use({ ...route, endpoints: found });
  }
  return routes[0] === undefined ? context : use(routes[0]);
}

/**
 * The routes to try, in order. Flags and variables win over the data directory. The current context comes last, and its
 * credentials go to the recorded peers only if it leads to their cluster.
 */
async function routesOf(settings: Settings, node: RepairedNode, context: Context): Promise<Route[]> {
  const { nodeId, cluster_id: clusterId, lineage = null } = node;
  const { globals, authentication: selected } = context;
  const { data } = settings;
  const isChosen = !hasContext(globals) || globals.isContextTyped === true;
  const chosen = isChosen ? explicitEndpoints(context) : null;
  const recorded = knownAddresses(data, nodeId, context);
  const known = [...new Set([...peersIn(settings, nodeId), ...recorded.peers])];
  const { security, isRoot } = await ownCredentials(settings, context);
  const explicit = (await withoutContext(context)).authentication;
  const own = { ...explicit, security };
  // A given certificate may name a user with the role root, which the certificate of a static node does not.
  const candidatesWith = (given: Authentication): readonly Authentication[] => {
    if (isChosen && globals.tls !== undefined) return [given];
    if (security === plainHttp) return [given]; // a password that was meant for TLS is never sent without it
    return isRoot ? [own, given] : [given, own];
  };
  const routesTo = (endpoints: readonly string[], candidates: readonly Authentication[]): Route[] =>
    endpoints.length === 0 ? [] : candidates.map((authentication) => ({ endpoints, authentication }));
  if (chosen !== null) return routesTo(chosen, candidatesWith(selected));
  const addresses = [...known, ...recorded.own, ...recordedCluster(data, security, context).addresses];
  const cluster = { clusterId, lineage: () => Promise.resolve(lineage), addresses };
  const isSame = isExplicit(context) || (await selectsCluster(cluster, context));
  return [
    ...routesTo(known, [...new Set([...(isSame ? candidatesWith(selected) : []), ...candidatesWith(explicit)])]),
    ...routesTo(endpointsOf(context), isSame || known.length === 0 ? candidatesWith(selected) : [selected]),
  ];
}

/** The endpoints at which other members respond. An endpoint of the node itself only helps to find them. */
async function peersAt(context: Context, data: string, node: RepairedNode): Promise<readonly string[]> {
  const { nodeId } = node;
  const found = await surveyDirectly(clientOf(context), endpointsOf(context)).catch(nullIfFailed);
  const members = [...(found?.endpointOf ?? [])].filter(([report]) => isSameCluster(report, node));
  const direct = members.flatMap(([report, endpoint]) => (report.node_id === nodeId ? [] : endpoint));
  // A member of `proa etcd` may have only its peer port, which a survey does not try.
  const peerPorts = isEtcdMemberDirectory(data) ? (members[0]?.[0].servers ?? []) : [];
  const responds = (id: number): boolean => id === nodeId || members.some(([report]) => report.node_id === id);
  return [...direct, ...peerPorts.flatMap(({ id, replicate }) => (responds(id) ? [] : replicate))];
}

/** The administrator's certificate of a managed node, or else the node's own. */
async function ownCredentials(
  settings: Settings,
  { runtime }: Context,
): Promise<{ security: Security; isRoot: boolean }> {
  const { data } = settings;
  const pki = new PkiDirectory(data);
  const recorded =
    settings.cert === undefined ? unlessFailed(() => inheritedSecurity({ data, servers: [] })) : settings;
  const { cert, key = null, ca = null } = recorded ?? {};
  if (cert !== undefined && !pki.has("member.json"))
    return { security: new ClientFiles({ cert, key, ca }), isRoot: false };
  const corrupt = unlessFailed(() => corruptPkiFiles(pki)) ?? [];
  // The directory holds the key of the CA. A new certificate also works if that of root is corrupt or has expired.
  const isCaIntact = pki.has("member.json") && !corrupt.includes("ca.crt") && !corrupt.includes("ca.key");
  const stored = isCaIntact ? unlessFailed(() => pki.authority()) : null;
  const authority = stored ?? authorityInData({ runtime, directory: data });
  if (authority === null)
    return pki.has("root.crt")
      ? { security: new ClientFiles(pki.pathsOf("root")), isRoot: true }
      : { security: plainHttp, isRoot: false };
  const { issueCertificate } = await import("../../../src/net/tls/issue.ts");
  const request = {
    kind: "client",
    subject: { commonName: rootRole },
    validity: validFor(certificateLifetimeMs),
  } as const;
  const cas = stored === null ? [authority.cert] : pki.trusted();
  const material = { ...trustOnly(cas.join("")), ...(await issueCertificate(authority, request)) };
  const explain: Security["explain"] = async (endpoint, timeoutMs) =>
    (await import("../../../src/net/tls/explain.ts")).explainFailure(
      endpoint,
      { material, paths: pki.pathsOf("root") },
      timeoutMs,
    );
  return { security: { materialFor: () => material, explain }, isRoot: true };
}
