/** Decides how a member with an empty data directory enters its cluster. */
import { createHash } from "node:crypto";
import { setProcessSecurity } from "../../../src/client/security.ts";
import { serviceAddresses } from "../../../src/lib/member_url.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { formatHostPort, formatServers } from "../../../src/local/server_list.ts";
import type { NodeTlsSettings } from "../../../src/net/tls/node_tls.ts";
import type { NodeSettingValues } from "../../config/node_settings.ts";
import type { Environment } from "../../context.ts";
import { choice } from "../../parser/values.ts";
import { type EtcdFlags, usage } from "./flags.ts";
import { type InitialCluster, initialClusterOf, nameOf } from "./initial_cluster.ts";
import { checkPeerHost } from "./security.ts";

export interface Entry extends Partial<Pick<NodeSettingValues, "id" | "servers" | "join">> {
  readonly clusterId?: string;
}

/** The member that answers may not have applied `member add` yet. */
const lookup = { attempts: 5, pauseMs: 300 };

export async function entryOf(flags: EtcdFlags, tls: NodeTlsSettings | null, env: Environment): Promise<Entry> {
  for (const name of ["discovery", "discovery-srv", "discovery-endpoints", "discovery-token"])
    if (flags.text(name) !== undefined)
      throw usage(`--${name} is not supported`, "list the members with --initial-cluster");
  const cluster = initialClusterOf(flags, env);
  const { self, servers, token } = cluster;
  if (tls !== null && servers.length > 1) checkPeerHost(tls, self.replicate.host);
  if (flags.get("initial-cluster-state", choice("new", "existing")) !== "existing") {
    const hash = createHash("sha256").update(`${token}\n${formatServers(servers)}`);
    return { id: self.id, servers, clusterId: hash.digest("hex").slice(0, 32) };
  }
  if (servers.length === 1) throw usage("--initial-cluster-state existing requires other members in --initial-cluster");
  if (tls !== null) {
    const { secureNode } = await import("../../../src/server/secure_node.ts");
    setProcessSecurity(secureNode(tls, { log: () => undefined }).service.security);
  }
  const { statusOf } = await import("../node/join.ts");
  const join = endpointsOf(cluster);
  const address = formatHostPort(self.replicate);
  const add = `etcdctl member add ${nameOf(flags)} --peer-urls ${flags.text("initial-advertise-peer-urls") ?? "URL"}`;
  for (let attempt = 1; ; attempt++) {
    const { members, servers: current } = await statusOf(join, env["PROA_CLUSTER_KEY_FILE"]);
    const { id } = current.findLast(({ replicate }) => replicate.toLowerCase() === address) ?? {};
    if (id !== undefined && ![...members.voters, ...members.retired].includes(id)) return { id, join };
    if (attempt < lookup.attempts) await sleep(lookup.pauseMs);
    else if (id === undefined) throw usage(`The cluster has no member with the peer address ${address}`, `run ${add}`);
    else {
      const hint = `run etcdctl member remove ${id.toString(16)}, then ${add}`;
      throw usage(`The member at ${address} has run before, but its data directory is empty`, hint);
    }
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
