/** Constructs the Raft node and its peer transport from the settings. */
import { createHash, randomBytes } from "node:crypto";
import { Store } from "../store/mod.ts";
import { seededRandom } from "../lib/random.ts";
import { formatHostPort, type HostPort } from "../api/server_list.ts";
import type { PeerTls } from "../net/tls/peer_tls.ts";
import { Node, type NodeConfig, type NodePorts } from "../store/groups/mod.ts";
import { type Message, newMembership, noMembership } from "../raft/mod.ts";
import { systemClock, timeOfDay } from "../runtime/system_clock.ts";
import type { Identity } from "../storage/mod.ts";
import {
  defaultDatagramLimits,
  defaultTcpLimits,
  TcpTransport,
  UdpTransport,
  type ClusterKey,
} from "../transport/mod.ts";
import { serversOf, etcdAddressOf, parseAddress } from "./addresses.ts";
import type { NodeSettings, NodeEnvironment } from "./settings.ts";

interface NodeIdentity {
  readonly identity: Identity;
  readonly key: ClusterKey | null;
  readonly acceptsUnauthenticatedPeers: () => boolean;
}

export function newNode(
  settings: NodeSettings,
  identity: NodeIdentity,
  dependencies: Pick<NodePorts, "storage" | "snapshots" | "transport" | "logger">,
): Node {
  return new Node(nodeConfigOf(settings, identity), {
    ...dependencies,
    clock: systemClock,
    timeOfDay,
    random: seededRandom(randomBytes(4).readUInt32BE()),
    newMachine: () => new Store(randomBytes(4).readInt32BE()),
  });
}

/** The configuration of the driver, for a store node or a replica of `proa/raft`. */
export function nodeConfigOf(
  settings: NodeSettings,
  { identity, key, acceptsUnauthenticatedPeers }: NodeIdentity,
): NodeConfig {
  const { id, cluster, limits, version, join, observers } = settings;
  const servers = serversOf(settings);
  const own = servers.find((server) => server.id === id);
  const voters = servers.map((server) => server.id).filter((server) => !observers.includes(server));
  const bootstrap =
    join === null && voters.length > 0 ? newMembership({ voters, learners: observers, servers }) : noMembership;
  return {
    id,
    cluster,
    clusterId: identity.clusterId,
    directoryNumber: identity.directoryNumber,
    version,
    pid: process.pid,
    servers,
    bootstrap,
    limits,
    transportKind: settings.transport.kind,
    etcd: own === undefined ? null : etcdAddressOf(parseAddress(own), settings),
    clusterKey: key?.fingerprint ?? null,
    acceptsUnauthenticatedPeers,
  };
}

export function newTransport(
  { id, transport }: NodeSettings,
  transportOptions: {
    readonly clusterId: string;
    readonly listen: () => HostPort;
    readonly key: ClusterKey | null;
    readonly tls: PeerTls | null;
    readonly admitsFormerPeer: (message: Message) => boolean;
  },
  { runtime, logger }: NodeEnvironment,
): TcpTransport | UdpTransport {
  const shared = { ...transportOptions, self: id, peers: [], logger };
  if (transport.kind === "tcp") return new TcpTransport({ ...shared, limits: defaultTcpLimits });
  const { mtu } = transport;
  return new UdpTransport({
    ...shared,
    mtu,
    limits: defaultDatagramLimits,
    openUdp: (options) => runtime.openUdp(options),
  });
}

/**
 * The cluster id for a directory that has none yet: the same on all nodes, because all are started with the same list.
 * Directories that have one keep it, so that a cluster may move to other addresses.
 */
export function clusterIdOf({ cluster, clusterId, servers, join }: NodeSettings): string {
  if (clusterId !== undefined) return clusterId;
  if (join !== null) return join.clusterId;
  const hash = createHash("sha256").update(`${cluster}\n`);
  for (const { id, replicate } of servers) hash.update(`${String(id)},${formatHostPort(replicate)}\n`);
  return hash.digest("hex").slice(0, 32);
}
