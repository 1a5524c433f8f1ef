/** Starts the parts of a node in order (storage, transport, Raft, client ports) and stops them in reverse order. */
import { allKinds, type NodeEvent, textOf } from "../events/mod.ts";
import { Disposals } from "../lib/disposals.ts";
import { progressLog } from "../lib/progress_log.ts";
import type { Logger } from "../lib/logger.ts";
import { sleep } from "../lib/sleep.ts";
import { listenAt, localAddressOf } from "../api/listen_address.ts";
import { removeNodeFile, writeNodeFile } from "../host/node_file.ts";
import { formatHostPort, type HostPort } from "../api/server_list.ts";
import type { Node } from "../store/groups/mod.ts";
import type { Message, Server } from "../raft/mod.ts";
import { openDataDirectory, GroupCommitStorage } from "../storage/mod.ts";
import { isLoopback, readClusterKey, type Transport } from "../transport/mod.ts";
import { selfOf, addressesOf } from "./addresses.ts";
import { openClientPorts } from "./client_ports.ts";
import { queryStoreNode, PeerDiscovery } from "./peer_discovery.ts";
import { checkClusters } from "./cluster_check.ts";
import type { FaultInjection } from "./fault_injection.ts";
import { newNode, newTransport, clusterIdOf } from "./new_node.ts";
import { reportUnreachablePeers, waitForName } from "./reachability.ts";
import { admitsFormerPeer } from "./removed_peers.ts";
import type { TlsClusterState, NodeSecurity } from "./secure_node.ts";
import type { NodeSettings, NodeEnvironment } from "./settings.ts";
import { requireClusterSettings, rejectMembershipMismatch, warnOfOpenPeerPort } from "./start_checks.ts";
import { GuardedTransport } from "./health/mod.ts";
import { monitorHealth } from "./monitor_health.ts";

export type { NodeSettings, TransportSettings } from "./settings.ts";

/** The time limit for a stopping node to transfer leadership and finish requests in flight. Milliseconds. */
export const drainMs = 3000;

/**
 * Starts a node. Disposing of the result responds to waiting requests, and releases the ports and the data directory.
 * If the start fails, throws a `ProaError` and leaves nothing running.
 */
export async function startNode(settings: NodeSettings, environment: NodeEnvironment): Promise<Disposals> {
  const { data, id } = settings;
  const { runtime, logger } = environment;
  requireClusterSettings(settings);
  await using running = new Disposals();

  const expected = { clusterId: clusterIdOf(settings), cluster: settings.cluster, nodeId: id };
  const { identity, storage: log, snapshots } = openDataDirectory({ runtime, directory: data, expected });
  log.onVerified = progressLog({ logger, now: () => performance.now() }, "verifying log", "entries");
  const storage = new GroupCommitStorage(log, data);
  running.defer(() => {
    storage.close();
  });
  const { clusterKeyFile } = settings.transport;
  const key = clusterKeyFile === null ? null : readClusterKey(clusterKeyFile);
  const { listen: { replicate = null, service: listenService = null } = {} } = settings;
  const listen = (): HostPort => listenAt(selfOf(node, settings).replicate, replicate);
  let peers = (): readonly Server[] => []; // known once the log is loaded
  const policy = environment.certificatePolicy?.(() => node);
  const secure = await loadTls(settings, logger, { hasPeers: () => peers().length > 0, policy });
  const peerOptions = {
    ...{ clusterId: identity.clusterId, listen, key, tls: secure?.peers ?? null },
    admitsFormerPeer: (message: Message): boolean =>
      admitsFormerPeer(message, (group) => (node.hosts(group) ? node.inspect(group) : null)),
  };
  const transport = newTransport(settings, peerOptions, environment);
  const faultInjection = await setUpFaultInjection(settings, transport, environment);
  const guardedTransport = new GuardedTransport(faultInjection?.transport ?? transport);
  running.defer(() => {
    guardedTransport.close();
  });
  // On TCP, certificates also authenticate peers.
  const isOpen = key === null && (secure === null || settings.transport.kind === "udp");
  const acceptsUnauthenticatedPeers = (): boolean => isOpen && !isLoopback(listen().host);
  const node: Node = newNode(
    settings,
    { identity, key, acceptsUnauthenticatedPeers },
    { storage, snapshots, transport: guardedTransport, logger },
  );
  running.defer(() => {
    node.stop();
  });
  running.defer(monitorHealth(node, settings, { storage, transport: guardedTransport, logger }));
  rejectMembershipMismatch(node, settings);
  if (logger.wantsDebug === true) logEvents(node, logger);
  faultInjection?.listen((links) => {
    node.emit({ kind: "faults-set", facts: { links } });
  });
  const self = selfOf(node, settings);
  peers = () => node.servers.filter((server) => server.id !== id);
  if (peers().length > 0) secure?.tls.credentials.verify();
  await environment.beforeListening?.(node);
  if (isOpen) warnOfOpenPeerPort(listen(), logger);
  const discovery = new PeerDiscovery({
    clusterId: identity.clusterId,
    state: () => node.inspect(0),
    servers: () => node.servers,
    joined: settings.join?.servers ?? [],
    transport,
  });
  node.onChange((group) => {
    if (group === 0) discovery.update();
  });
  const serviceHere = listenAt(self.service, listenService);
  for (const { host } of [listen(), serviceHere]) await waitForName(host, logger);
  await transport.listen();
  running.defer(reportUnreachablePeers(peers, transport, logger));
  const parts = { node, secure, faultInjection, self, replicateHere: listen(), localService: serviceHere, running };
  const service = await openClientPorts(settings, parts, environment);
  faultInjection?.control.reload(); // apply faults that were set before the port was open
  publish(settings, { self: addressesOf(self), listen: listen(), localService: serviceHere }, logger);
  discovery.start(queryStoreNode(service.context.router.http, key?.fingerprint ?? null));
  running.defer(() => {
    discovery.stop();
  });
  const { clusterId, cluster } = identity;
  running.defer(
    checkClusters({
      self: id,
      clusterId,
      cluster,
      servers: () => node.servers,
      links: faultInjection?.links ?? null,
      security: secure?.service.security,
      headers: () => service.headersForPeers(),
      logger,
    }),
  );
  running.defer(() => {
    removeNodeFile(data);
  });
  running.defer(async () => {
    node.emit({ kind: "stopping", facts: {} });
    await Promise.race([Promise.all([service.drain(), transferLeaderships(node)]), sleep(drainMs)]);
  });
  const reload = (): void => {
    secure?.tls.credentials.reload();
    service.context.access.audit?.reopen();
  };
  environment.onServing?.(node, { context: service.context, running, reload });
  return running.move();
}

/** Sets up fault injection if the node was started with `--allow-faults`; otherwise returns null. */
async function setUpFaultInjection(
  { id, allowFaults: directory = null, transport: { kind } }: NodeSettings,
  transport: Transport,
  { logger, runtime: { self } }: NodeEnvironment,
): Promise<FaultInjection | null> {
  if (directory === null) return null;
  const { withFaultInjection } = await import("./fault_injection.ts");
  return withFaultInjection(transport, { self: id, directory, kind, logger, program: self });
}

/** Loads the TLS code and the node's certificates; null for a node without TLS. */
async function loadTls(
  { tls = null }: NodeSettings,
  logger: Logger,
  membership: TlsClusterState,
): Promise<NodeSecurity | null> {
  return tls === null ? null : (await import("./secure_node.ts")).secureNode(tls, logger, membership);
}

/** Writes the node's events to its log. */
function logEvents({ events }: Node, logger: Logger): void {
  const log = (event: NodeEvent): void => {
    logger.log("debug", textOf(event), { kind: event.kind });
  };
  for (const event of events.read({ after: 0, wanted: new Set(allKinds), max: Infinity }).events) log(event);
  events.onEvent(log);
}

/** On a graceful stop, transfers leadership of every group that the node leads, which avoids an election timeout. */
async function transferLeaderships(node: Node): Promise<void> {
  const groups = node.ledGroups.filter((group) => node.status(group).peers.some((peer) => peer.active));
  const transfers = groups.map(async (group) => {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    node.transferLeader(group, null, () => resolve(undefined));
    await promise; // the outcome is ignored: after a failure, an election chooses the leader
  });
  await Promise.all(transfers);
}

/** Announces that the node serves, in the node file for other commands and in the log. */
function publish(
  { data, tls = null }: NodeSettings,
  { self, listen, localService }: { readonly self: Server; readonly listen: HostPort; readonly localService: HostPort },
  logger: Logger,
): void {
  const { id, replicate, service } = self;
  const scheme = tls === null ? "http" : "https";
  const localAddress = formatHostPort(localAddressOf(localService));
  const startedAt = new Date().toISOString();
  writeNodeFile(data, {
    ...{ pid: process.pid, id, service, replicate, startedAt },
    ...(localAddress === service ? {} : { localService: localAddress }),
  });
  logger.log("info", `node ${String(id)} serving ${scheme}://${service} (replicate ${replicate}, data ${data})`);
  const boundAddresses = { replicate: formatHostPort(listen), service: formatHostPort(localService) };
  if (boundAddresses.replicate === replicate && boundAddresses.service === service) return;
  logger.log("info", `node ${String(id)} listens at other addresses`, boundAddresses);
}
