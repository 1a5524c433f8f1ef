/** Decides how a member with an empty data directory enters its cluster. */
import { createHash } from "node:crypto";
import { HttpClient } from "../../../src/client/http/client.ts";
import { setProcessSecurity } from "../../../src/client/security.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { serviceAddresses } from "../../../src/lib/member_url.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { formatHostPort, formatServers } from "../../../src/api/server_list.ts";
import type { NodeTlsSettings } from "../../../src/net/tls/node_tls.ts";
import type { NodeSettingValues } from "../../config/node_settings.ts";
import type { Environment } from "../../context.ts";
import { choice } from "../../parser/values.ts";
import { statusOf } from "../node/join.ts";
import { type EtcdFlags, etcdUsageError } from "./flags.ts";
import { type InitialCluster, initialClusterOf, nameOf } from "./initial_cluster.ts";
import { checkPeerHost } from "./security.ts";

export interface BootstrapSettings extends Partial<Pick<NodeSettingValues, "id" | "servers" | "join">> {
  readonly clusterId?: string;
}

/** The responding member may not have applied `member add` yet. */
const lookupRetry = { attempts: 5, pauseMs: 300 };
/** How long a member of a new cluster waits to learn whether the cluster already runs. Milliseconds. */
const surveyTimeoutMs = 3000;

export async function bootstrapSettingsOf(
  flags: EtcdFlags,
  tls: NodeTlsSettings | null,
  env: Environment,
): Promise<BootstrapSettings> {
  for (const name of ["discovery", "discovery-srv", "discovery-endpoints", "discovery-token"])
    if (flags.text(name) !== undefined)
      throw etcdUsageError(`--${name} is not supported`, "list the members with --initial-cluster");
  const cluster = initialClusterOf(flags, env);
  const { self, servers, token } = cluster;
  if (tls !== null && servers.length > 1) checkPeerHost(tls, self.replicate.host);
  if (tls !== null && servers.length > 1) {
    const { secureNode } = await import("../../../src/server/secure_node.ts");
    setProcessSecurity(secureNode(tls, { log: () => undefined }).service.security);
  }
  const keyFile = env["PROA_CLUSTER_KEY_FILE"];
  const address = formatHostPort(self.replicate);
  const add = `etcdctl member add ${nameOf(flags)} --peer-urls ${flags.text("initial-advertise-peer-urls") ?? "URL"}`;
  const replace = (id: number): string => `run etcdctl member remove ${id.toString(16)}, then ${add}`;
  if (flags.get("initial-cluster-state", choice("new", "existing")) !== "existing") {
    const hash = createHash("sha256").update(`${token}\n${formatServers(servers)}`);
    const clusterId = hash.digest("hex").slice(0, 32);
    const running = await statusIfRunning(cluster, keyFile);
    const id = running === null || running.cluster_id === clusterId ? undefined : idAt(address, running);
    if (id === undefined) return { id: self.id, servers, clusterId };
    throw etcdUsageError(
      `The data directory is empty, but ${address} is a member of a running cluster that was restored or created with other --initial-* flags`,
      `restore the snapshot or use the flags of the other members; if the data is lost, ${replace(id)}`,
    );
  }
  if (servers.length === 1)
    throw etcdUsageError("--initial-cluster-state existing requires other members in --initial-cluster");
  const join = endpointsOf(cluster);
  for (let attempt = 1; ; attempt++) {
    const status = await statusOf(join, keyFile);
    const id = idAt(address, status);
    if (id !== undefined && !status.members.voters.includes(id)) return { id, join };
    if (attempt < lookupRetry.attempts) await sleep(lookupRetry.pauseMs);
    else if (id === undefined)
      throw etcdUsageError(`The cluster has no member with the peer address ${address}`, `run ${add}`);
    else throw etcdUsageError(`The member at ${address} has run before, but its data directory is empty`, replace(id));
  }
}

type Status = Awaited<ReturnType<typeof statusOf>>;

/** The current member with this peer address. */
function idAt(address: string, { servers, members }: Status): number | undefined {
  return servers.findLast(({ id, replicate }) => replicate.toLowerCase() === address && !members.retired.includes(id))
    ?.id;
}

/** Asks the other members once, so that the first member of a new cluster starts without delay. */
async function statusIfRunning({ self, servers }: InitialCluster, keyFile: string | undefined): Promise<Status | null> {
  const endpoints = servers.filter((server) => server !== self).map(({ service }) => formatHostPort(service));
  if (endpoints.length === 0) return null;
  const client = new HttpClient({ endpoints, deadline: performance.now() + surveyTimeoutMs, trace: () => undefined });
  try {
    const results = await client.queryEach(endpoints, { method: "GET", path: "/livez" }, surveyTimeoutMs / 2);
    const running = results.filter(({ kind }) => kind === "answered").map(({ endpoint }) => endpoint);
    return running.length === 0 ? null : await statusOf(running, keyFile, surveyTimeoutMs);
  } catch (error) {
    if (error instanceof ProaError) return null; // The peer connections report a wrong certificate or key.
    throw error;
  }
}

/** A member keeps its service port when others come and go, so the port can differ from the one derived now. */
function endpointsOf({ self, servers }: InitialCluster): readonly string[] {
  const others = servers.filter((server) => server !== self);
  const peers = servers.map(({ replicate }) => formatHostPort(replicate));
  const alternatives = others.flatMap(({ replicate }) => serviceAddresses(formatHostPort(replicate)).slice(0, 2));
  const derived = others.map(({ service }) => formatHostPort(service));
  return [...new Set([...derived, ...alternatives])].filter((address) => !peers.includes(address));
}
