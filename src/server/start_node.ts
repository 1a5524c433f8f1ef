/** Gives every port of a node its body: disk, network, clock, service port. What it starts runs until it is stopped. */
import { createHash, randomBytes } from "node:crypto";
import { AuditLog } from "../auth/audit_log.ts";
import { assert } from "../lib/assert.ts";
import { errorCode } from "../lib/system_errors.ts";
import { createService } from "./service_port.ts";
import { defaultServiceLimits } from "../service/limits.ts";
import type { Breakable } from "./fault_injection.ts";
import { checkClusters } from "./cluster_check.ts";
import { Store } from "../kv/mod.ts";
import { Disposals } from "../lib/disposals.ts";
import { allKinds, type NodeEvent, textOf } from "../events/mod.ts";
import { ProaError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import { seededRandom } from "../lib/random.ts";
import { sleep } from "../lib/sleep.ts";
import { removeNodeFile, writeNodeFile } from "../local/node_file.ts";
import { listenAt, reachedHere, type ListenAddress } from "../local/listen_address.ts";
import { formatHostPort, parseServers, type HostPort, type ServerAddress } from "../local/server_list.ts";
import { Node, type NodeLimits, type NodePorts, type NodeService } from "../node/mod.ts";
import { membersOf, newMembership, noMembership, type Server } from "../raft/mod.ts";
import type { Runtime } from "../runtime/runtime.ts";
import type { SecureNode } from "./secure_node.ts";
import type { NodeTlsSettings } from "../net/tls/node_tls.ts";
import type { PeerTls } from "../net/tls/peer_tls.ts";
import { spareDescriptors } from "../net/http/descriptors.ts";
import { machineOf } from "../runtime/machine.ts";
import { systemClock, timeOfDay } from "../runtime/system_clock.ts";
import {
  openDataDirectory,
  GroupCommitStorage,
  hasIdentity,
  snapshotsDirectory,
  type Identity,
} from "../storage/mod.ts";
import {
  defaultDatagramLimits,
  defaultTcpLimits,
  isLoopback,
  readClusterKey,
  TcpTransport,
  UdpTransport,
  type ClusterKey,
  type Transport,
} from "../transport/mod.ts";

export interface NodeSettings {
  readonly id: number;
  /** Where nodes listen, as far as the operator says so; a new cluster needs all of them, a node that was started before needs none. */
  readonly servers: readonly ServerAddress[];
  /** Ids from `servers` that only receive the log in a new cluster: its learners. */
  readonly observers: readonly number[];
  /** Where this node listens for other nodes and for clients, if not where they reach it. */
  readonly listen?: { readonly replicate: ListenAddress | null; readonly service: ListenAddress | null };
  /** The running cluster that a new node is to join: it starts with an empty configuration and learns the rest from the log. */
  readonly join: { readonly clusterId: string; readonly servers: readonly Server[] } | null;
  /** The data directory, an absolute path. */
  readonly data: string;
  readonly cluster: string;
  readonly limits: NodeLimits;
  readonly transport: TransportSettings;
  /** Certificates, and who is served without; null, and left out, for a node that speaks no TLS. */
  readonly tls?: NodeTlsSettings | null;
  /** Names that requests of browsers may use besides those of the members. */
  readonly allowedHosts?: readonly string[];
  /** The port on which the node serves the API of etcd; null or left out: none. */
  readonly etcdPort?: number | null;
  /** The space that its clients use where they name none; left out: `default`. */
  readonly etcdSpace?: string;
  /** Where it is written who changed what, an absolute path, and whether each write to a key is. */
  readonly audit?: { readonly path: string; readonly writes: boolean } | null;
  /** The directory that names the links that this node is to break, an absolute path; without it the node takes no such orders. */
  readonly allowFaults?: string | null;
  /** Whether browsers get the dashboard at `/`; they do unless it says no. */
  readonly ui?: boolean;
  readonly version: string;
}

/** What carries the messages between nodes. */
export interface TransportSettings {
  readonly kind: "tcp" | "udp";
  /** The largest datagram, in bytes; null lets the path to each peer decide. Only for `udp`. */
  readonly mtu: number | null;
  /** A file with the secret of the cluster; null where there is none: then the replicate port believes every sender. */
  readonly clusterKeyFile: string | null;
}

interface Surroundings {
  readonly runtime: Runtime;
  readonly logger: Logger;
  /** Told once the node serves; it may not be ready yet. */
  readonly onServing?: (node: NodeService) => void;
}

/** How long a node that stops hands leadership over and answers what is under way, at the most. Milliseconds. */
export const drainMs = 3000;

/**
 * Starts a node. Disposing of what it returns answers all who wait, and lets go of ports and data. Throws a `ProaError`
 * that says what is in the way, and then leaves nothing running.
 */
export async function startNode(settings: NodeSettings, around: Surroundings): Promise<Disposals> {
  const { data, id } = settings;
  const { runtime, logger } = around;
  refuseNowhere(settings);
  await using running = new Disposals();

  const expected = { clusterId: clusterIdOf(settings), cluster: settings.cluster, nodeId: id };
  const { identity, storage: log, snapshots } = openDataDirectory({ runtime, directory: data, expected });
  const storage = new GroupCommitStorage(log, data);
  running.defer(() => {
    storage.close();
  });
  const { clusterKeyFile } = settings.transport;
  const key = clusterKeyFile === null ? null : readClusterKey(clusterKeyFile);
  const { listen: { replicate = null, service: listenService = null } = {} } = settings;
  const listen = (): HostPort => listenAt(selfOf(node, settings).replicate, replicate);
  const secure = await secureBy(settings, logger);
  const peerTls = secure?.peers ?? null;
  const transport = newTransport(settings, { clusterId: identity.clusterId, listen, key, tls: peerTls }, around);
  const breakable = await breakableBy(settings, transport, around);
  const carrier = breakable?.transport ?? transport;
  running.defer(() => {
    carrier.close();
  });
  // Nodes with certificates know each other by them, on TCP.
  const isOpen = key === null && (secure === null || settings.transport.kind === "udp");
  const acceptsStrangers = (): boolean => isOpen && !isLoopback(listen().host);
  const node = newNode(
    settings,
    { identity, key, acceptsStrangers },
    { storage, snapshots, transport: carrier, logger },
  );
  running.defer(() => {
    node.stop();
  });
  refuseOtherMembers(node, settings);
  if (logger.wantsDebug === true) logEvents(node, logger);
  breakable?.listen((links) => {
    node.tell({ kind: "faults-set", facts: { links } });
  });
  const self = selfOf(node, settings);
  if (isOpen) warnOfOpenDoor(listen(), logger);
  if (process.platform === "darwin" && runtime.name === "bun") warnOfWeakSync(logger);
  const meetPeers = (): void => {
    const others = node.servers.filter((server) => server.id !== id);
    transport.setPeers(others.map((server) => ({ id: server.id, ...parseAddress(server).replicate })));
  };
  meetPeers();
  node.onChange((group) => {
    if (group === 0) meetPeers(); // the addresses are those of the cluster's members
  });
  await transport.listen();
  const audit = auditOf(settings, logger);
  if (audit !== null) running.defer(() => audit.close());
  const serviceHere = listenAt(self.service, listenService);
  const { host: hostname, port } = serviceHere;
  const spare = spareDescriptors();
  let etcd: { connections(): number; stop(): Promise<void> } | null = null;
  const service = await createService({
    node,
    runtime,
    clock: systemClock,
    logger,
    limits: defaultServiceLimits,
    hostname,
    port,
    allowedHosts: settings.allowedHosts ?? [],
    spareDescriptors: spare,
    clientsElsewhere: () => etcd?.connections() ?? 0,
    breakable,
    audit,
    demo: breakable?.demo ?? null,
    page: settings.ui === false ? null : async (asked) => (await import("../ui/serve.ts")).servePage(asked),
    machine: machineOf(runtime, { directory: data, snapshots: snapshotsDirectory }),
    tls: secure?.service ?? null,
    start: {
      replicate: formatHostPort(listen()),
      service: formatHostPort(serviceHere),
      directory: data,
      election_timeout_ms: settings.limits.electionTimeoutMs,
      heartbeat_ms: settings.limits.heartbeatMs,
      needs_certificate: secure !== null && secure.service.needsCertificate && !secure.service.acceptsPlain,
      takes_faults: breakable !== null,
    },
  });
  running.defer(() => service.stop());
  if (settings.etcdPort !== undefined && settings.etcdPort !== null) {
    const { startEtcdServer } = await import("../protocols/etcd/mod.ts"); // only nodes that are asked for it load it
    const server = await startEtcdServer({
      ...{ service: service.context, runtime, logger, hostname, port: settings.etcdPort },
      address: etcdAddressOf(self, settings) ?? "",
      ...(settings.etcdSpace !== undefined && { space: settings.etcdSpace }),
      allowedHosts: settings.allowedHosts ?? [],
      spareDescriptors: spare,
      clientsElsewhere: () => service.connections(),
      tls:
        secure === null
          ? null
          : {
              ...secure.service,
              listen: secure.tls.listener({ answersPlain: true, protocols: ["h2", "http/1.1"] }),
            },
    });
    etcd = server;
    running.defer(() => server.stop());
    const scheme = secure === null ? "http" : "https";
    logger.log("info", `node ${String(id)} serves etcd's API at ${scheme}://${etcdAddressOf(self, settings) ?? ""}`);
  }
  breakable?.orders.reload(); // what was ordered before this node could be told
  publish(settings, { self: addressesOf(self), listen: listen(), serviceHere }, logger);
  const { clusterId, cluster } = identity;
  running.defer(
    checkClusters({
      self: id,
      clusterId,
      cluster,
      servers: () => node.servers,
      links: breakable?.links ?? null,
      security: secure?.service.security,
      headers: () => service.headersForPeers(),
      logger,
    }),
  );
  running.defer(() => {
    removeNodeFile(data);
  });
  running.defer(async () => {
    node.tell({ kind: "stopping", facts: {} });
    await Promise.race([Promise.all([service.drain(), handOver(node)]), sleep(drainMs)]);
  });
  around.onServing?.(node);
  return running.move();
}

/** Where clients of etcd reach the node: on the host of its service port. */
function etcdAddressOf({ service }: Pick<ServerAddress, "service">, { etcdPort = null }: NodeSettings): string | null {
  return etcdPort === null ? null : formatHostPort({ host: service.host, port: etcdPort });
}

/** Throws LOCAL_RESOURCE where the file cannot be opened: a node that should say who did what must not start without. */
function auditOf({ id, audit = null }: NodeSettings, logger: Logger): AuditLog | null {
  if (audit === null) return null;
  try {
    return new AuditLog({ ...audit, node: id, logger });
  } catch (error) {
    const reason = errorCode(error);
    if (reason === null) throw error;
    throw new ProaError("LOCAL_RESOURCE", `Cannot open the audit log ${audit.path}: ${reason}`, {
      hint: "make its directory, or name another file with --audit-log",
      cause: error,
    });
  }
}

/** What breaks the links of a node that was started for it; null for all others. */
async function breakableBy(
  { id, allowFaults: directory = null, transport: { kind } }: NodeSettings,
  transport: Transport,
  { logger, runtime: { self } }: Surroundings,
): Promise<Breakable | null> {
  if (directory === null) return null;
  const { makeBreakable } = await import("./fault_injection.ts");
  return makeBreakable(transport, { self: id, directory, kind, logger, program: self });
}

/** The certificates of a node, loaded with what speaks TLS; null for a node without. */
async function secureBy({ tls = null }: NodeSettings, logger: Logger): Promise<SecureNode | null> {
  return tls === null ? null : (await import("./secure_node.ts")).secureNode(tls, logger);
}

/** Writes what the node tells into its log, in the same words. */
function logEvents({ events }: Node, logger: Logger): void {
  const log = (event: NodeEvent): void => {
    logger.log("debug", textOf(event), { kind: event.kind });
  };
  for (const event of events.read({ after: 0, wanted: new Set(allKinds), max: Infinity }).events) log(event);
  events.onEvent(log);
}

/** A node that stops on purpose first hands over all groups that it leads, so that nobody has to wait for an election. */
async function handOver(node: Node): Promise<void> {
  const groups = node.ledGroups.filter((group) => node.status(group).peers.some((peer) => peer.active));
  const ends = groups.map(async (group) => {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    node.transferLeader(group, null, () => resolve(undefined));
    await promise; // whatever came of it: an election does the same, only later
  });
  await Promise.all(ends);
}

/** Bun takes the SQLite of macOS, in which even `fullfsync` only puts writes in order and does not wait for the drive. */
function warnOfWeakSync(logger: Logger): void {
  const reason =
    "the SQLite of macOS does not wait until the drive has written: a power cut may take the newest writes";
  logger.log("warn", "weak durability", { reason, hint: "see docs/reference/runtimes.md, Durability on macOS" });
}

/** Whoever reaches a replicate port without a key can read and change everything. */
function warnOfOpenDoor(replicate: HostPort, logger: Logger): void {
  if (isLoopback(replicate.host)) return;
  const reason = "without --cluster-key-file everybody who reaches the replicate port can read and change all data";
  logger.log("warn", "no cluster key", { replicate: formatHostPort(replicate), reason });
}

function newTransport(
  { id, transport }: NodeSettings,
  how: {
    readonly clusterId: string;
    readonly listen: () => HostPort;
    readonly key: ClusterKey | null;
    readonly tls: PeerTls | null;
  },
  { runtime, logger }: Surroundings,
): TcpTransport | UdpTransport {
  const shared = { ...how, self: id, peers: [], logger };
  if (transport.kind === "tcp") return new TcpTransport({ ...shared, limits: defaultTcpLimits });
  const { mtu } = transport;
  return new UdpTransport({
    ...shared,
    mtu,
    limits: defaultDatagramLimits,
    openUdp: (options) => runtime.openUdp(options),
  });
}

function newNode(
  settings: NodeSettings,
  {
    identity,
    key,
    acceptsStrangers,
  }: { readonly identity: Identity; readonly key: ClusterKey | null; readonly acceptsStrangers: () => boolean },
  ports: Pick<NodePorts, "storage" | "snapshots" | "transport" | "logger">,
): Node {
  const { id, cluster, limits, version, join, observers } = settings;
  const servers = serversOf(settings);
  const own = servers.find((server) => server.id === id);
  const voters = servers.map((server) => server.id).filter((server) => !observers.includes(server));
  const bootstrap =
    join === null && voters.length > 0 ? newMembership({ voters, learners: observers, servers }) : noMembership;
  return new Node(
    {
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
      acceptsStrangers,
    },
    {
      ...ports,
      clock: systemClock,
      timeOfDay,
      random: seededRandom(randomBytes(4).readUInt32BE()),
      newMachine: () => new Store(randomBytes(4).readInt32BE()),
    },
  );
}

/** Tells other commands, and whoever reads the log, that the node serves. */
function publish(
  { data, tls = null }: NodeSettings,
  { self, listen, serviceHere }: { readonly self: Server; readonly listen: HostPort; readonly serviceHere: HostPort },
  logger: Logger,
): void {
  const { id, replicate, service } = self;
  const scheme = tls === null ? "http" : "https";
  const here = formatHostPort(reachedHere(serviceHere));
  const startedAt = new Date().toISOString();
  writeNodeFile(data, {
    ...{ pid: process.pid, id, service, replicate, startedAt },
    ...(here === service ? {} : { serviceHere: here }),
  });
  logger.log("info", `node ${String(id)} serving ${scheme}://${service} (replicate ${replicate}, data ${data})`);
  const places = { replicate: formatHostPort(listen), service: formatHostPort(serviceHere) };
  if (places.replicate === replicate && places.service === service) return;
  logger.log("info", `node ${String(id)} listens at other addresses`, places);
}

/**
 * The cluster id for a directory that has none yet: the same on all nodes, because all are started with the same list.
 * Directories that have one keep it, so that a cluster may move to other addresses.
 */
function clusterIdOf({ cluster, servers, join }: NodeSettings): string {
  if (join !== null) return join.clusterId;
  const hash = createHash("sha256").update(`${cluster}\n`);
  for (const { id, replicate } of servers) hash.update(`${String(id)},${formatHostPort(replicate)}\n`);
  return hash.digest("hex").slice(0, 32);
}

/**
 * A list with a slip in it must not pass unnoticed in a cluster that is as it was made. Once its members have changed, the
 * list only says where nodes are: who belongs to the cluster is written in its log.
 */
function refuseOtherMembers(node: Node, { id, servers, data }: NodeSettings): void {
  const { memberships } = node.inspect(0).log;
  const members = membersOf(memberships.current);
  const listed = servers.map((server) => server.id);
  const isAsMade = memberships.changedIndex === 0 && members.length > 0;
  if (!isAsMade || listed.length === 0 || members.join() === listed.join()) return;
  throw new ProaError(
    "DATA_FOREIGN",
    `Cannot start node ${String(id)}: the server list names nodes ${listed.join(", ")}, but ${data} belongs to a cluster of ${members.join(", ")}`,
    { hint: "list exactly those nodes; only their addresses may change" },
  );
}

/** A new node must be told whom it belongs to. */
function refuseNowhere(settings: NodeSettings): void {
  const { data, servers, join, id } = settings;
  if (join !== null || hasIdentity(data)) return; // a damaged one is refused when the directory is opened
  if (servers.length > 0) {
    if (!servers.some((server) => server.id === id)) throw notListed(id, servers);
    return;
  }
  throw new ProaError("USAGE", `Cannot start node ${String(id)}: ${data} is new, and no cluster is named`, {
    hint: "name all nodes of a new cluster with --servers, or a running one with --join host:port",
  });
}

function selfOf(node: Node, { id, servers }: NodeSettings): ServerAddress {
  const self = node.servers.find((server) => server.id === id);
  if (self !== undefined) return parseAddress(self);
  const own = servers.find((server) => server.id === id);
  if (own !== undefined) return own;
  throw notListed(id, node.servers);
}

function notListed(id: number, servers: readonly { readonly id: number }[]): ProaError {
  const names = servers.map((server) => server.id).join(", ");
  return new ProaError("USAGE", `Cannot start node ${String(id)}: the server list names ${names}`, {
    hint: `add the node to --servers, or correct --id; a running cluster is told by: proa cluster add ${String(id)} host:port`,
  });
}

/** Where nodes listen, as the operator and the cluster that is joined say. */
function serversOf({ servers, join }: NodeSettings): readonly Server[] {
  const book = new Map((join?.servers ?? []).map((server) => [server.id, server]));
  for (const server of servers) book.set(server.id, addressesOf(server));
  return [...book.values()].sort((a, b) => a.id - b.id);
}

function parseAddress({ id, replicate, service }: Server): ServerAddress {
  const [address] = parseServers(`${String(id)},${replicate},${service}`);
  assert(address !== undefined, "an address is one element of a server list");
  return address;
}

function addressesOf({ id, replicate, service }: ServerAddress): Server {
  return { id, replicate: formatHostPort(replicate), service: formatHostPort(service) };
}
