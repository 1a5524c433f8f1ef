/** Starts a replica of an application's state machine on the storage, transports and TLS of a store node. */
import { randomBytes } from "node:crypto";
import { plainHttp } from "../../client/security.ts";
import { Disposals } from "../../lib/disposals.ts";
import { progressLog } from "../../lib/progress_log.ts";
import { ProaError } from "../../lib/errors.ts";
import { silentLogger } from "../../lib/logger.ts";
import { seededRandom } from "../../lib/random.ts";
import { listenAt } from "../../api/listen_address.ts";
import { formatHostPort } from "../../api/server_list.ts";
import { checkOptionNames, createMachine, MachineNode, messagePack, type StateMachine } from "../../raft_app/mod.ts";
import type { Message } from "../../raft/mod.ts";
import type { Clock } from "../../driver/mod.ts";
import { currentRuntime } from "../../runtime/current.ts";
import { systemClock, timeOfDay } from "../../runtime/system_clock.ts";
import { GroupCommitStorage, openDataDirectory } from "../../storage/mod.ts";
import { isLoopback, readClusterKey } from "../../transport/mod.ts";
import { notListed } from "../addresses.ts";
import { settingsOf } from "../library_options.ts";
import { clusterIdOf, newTransport, nodeConfigOf } from "../new_node.ts";
import { PeerDiscovery } from "../peer_discovery.ts";
import { admitsFormerPeer } from "../removed_peers.ts";
import type { NodeSettings } from "../settings.ts";
import { rejectMembershipMismatch, warnOfOpenPeerPort } from "../start_checks.ts";
import { Admin } from "./admin.ts";
import { AdminPort } from "./admin_port.ts";
import { queryReplica, findCluster } from "./join.ts";
import { RunningReplica } from "./running_replica.ts";
import type { Replica, ReplicaOptions } from "./types.ts";

const optionNames = [
  "id",
  "servers",
  "data",
  "machine",
  "cluster",
  "join",
  "transport",
  "tls",
  "clusterKeyFile",
  "listen",
  "listenService",
  "allowedHosts",
  "electionTimeoutMs",
  "heartbeatMs",
  "snapshotEntries",
  "codec",
  "logger",
] as const;

/** Resolves once the ports are open; requests then wait for a leader. If the start fails, nothing is left running. */
export function startReplica<Command, Result, Query, Answer, State>(
  options: ReplicaOptions<StateMachine<Command, Result, Query, Answer, State>>,
): Promise<Replica<Command, Result, Query, Answer>>;
export async function startReplica(options: ReplicaOptions): Promise<Replica> {
  checkOptions(options);
  const { id, logger = silentLogger, codec = messagePack, join = [] } = options;
  const runtime = await currentRuntime();
  const configured = await replicaSettingsOf(options);
  const { data, cluster, tls = null, allowedHosts = [] } = configured;
  const self = configured.servers.find((server) => server.id === id);
  if (self === undefined) throw notListed(id, configured.servers);
  const secure = tls === null ? null : (await import("../secure_node.ts")).secureNode(tls, logger);
  const security = secure?.service.security ?? plainHttp;
  const settings =
    join.length === 0 ? configured : { ...configured, join: await findCluster(join, configured, security) };

  await using resources = new Disposals();
  const expected = { clusterId: clusterIdOf(settings), cluster, nodeId: id };
  const { identity, storage: log, snapshots } = openDataDirectory({ runtime, directory: data, expected });
  log.onVerified = progressLog({ logger, now: () => performance.now() }, "verifying log", "entries");
  const storage = new GroupCommitStorage(log, data);
  resources.defer(() => storage.close());
  const machine = createMachine(options.machine);
  resources.defer(() => machine.close?.());

  const key = options.clusterKeyFile === undefined ? null : readClusterKey(options.clusterKeyFile);
  const address = listenAt(self.replicate, settings.listen?.replicate ?? null);
  const peerOptions = {
    ...{ clusterId: identity.clusterId, listen: () => address, key, tls: secure?.peers ?? null },
    admitsFormerPeer: (message: Message): boolean =>
      admitsFormerPeer(message, (group) => (group === 0 ? node.group.raft.view : null)),
  };
  const transport = newTransport(settings, peerOptions, { runtime, logger });
  resources.defer(() => transport.close());
  const isOpen = key === null && secure === null;
  if (isOpen) warnOfOpenPeerPort(address, logger);

  const failed = Promise.withResolvers<unknown>();
  const clock = guardedClock((error) => {
    logger.log("error", "replica failed", { reason: String(error) });
    failed.resolve(error);
    node.stop();
  });
  const config = nodeConfigOf(settings, {
    identity,
    key,
    acceptsUnauthenticatedPeers: () => isOpen && !isLoopback(address.host),
  });
  const random = seededRandom(randomBytes(4).readUInt32BE());
  const node = new MachineNode(config, {
    machine,
    codec,
    storage,
    snapshots,
    transport,
    clock,
    timeOfDay,
    random,
    logger,
  });
  resources.defer(() => node.stop());
  if (join.length === 0) rejectMembershipMismatch({ inspect: () => node.group.raft.view }, settings);
  const discovery = new PeerDiscovery({
    clusterId: identity.clusterId,
    state: () => node.group.raft.view,
    servers: () => node.servers,
    joined: settings.join?.servers ?? [],
    transport,
  });
  node.listeners.add(() => discovery.update());
  await transport.listen();
  discovery.start(queryReplica(security));
  resources.defer(() => discovery.stop());

  const admin = new Admin(node, security);
  const { host: hostname, port } = listenAt(self.service, settings.listen?.service ?? null);
  const adminPort = new AdminPort({ node, admin, hostname, port, allowedHosts, tls: secure?.service ?? null });
  const server = runtime.serve(adminPort.serveOptions);
  resources.defer(() => server.stop());
  await server.bound;

  const replica = new RunningReplica(node, admin, resources.move(), formatHostPort(self.service));
  node.listeners.add(() => replica.announce());
  void failed.promise.then((error) => replica.fail(error));
  return replica;
}

/** Checks the types too, because runtimes strip them without checking. Throws USAGE. */
function checkOptions(options: ReplicaOptions): void {
  checkOptionNames(options, optionNames);
  const { id, servers, data, join = [], transport = "tcp", codec = messagePack, snapshotEntries = 1, tls } = options;
  const check = (isValid: boolean, rule: string): void => {
    if (!isValid) throw new ProaError("USAGE", `Cannot start the replica: ${rule}`);
  };
  check(Number.isInteger(id), "id must be an integer");
  check(typeof servers === "string", 'servers must be a string such as "1,host:4001;2,host:4002"');
  check(typeof data === "string" && data !== "", "data must be the path of a directory");
  check(Array.isArray(join), "join must be an array of service addresses");
  check(["tcp", "udp"].includes(transport), 'transport must be "tcp" or "udp"');
  check(
    typeof codec.encode === "function" && typeof codec.decode === "function",
    "codec must have encode and decode methods",
  );
  check(Number.isInteger(snapshotEntries) && snapshotEntries > 0, "snapshotEntries must be a positive integer");
  if (tls === undefined) return;
  checkOptionNames(tls, ["ca", "cert", "key", "mode", "clientCertificates"]);
  check(typeof tls.cert === "string", "tls.cert must be the path of a certificate");
  check(transport === "tcp", "TLS requires the TCP transport; with UDP, use clusterKeyFile");
}

async function replicaSettingsOf(options: ReplicaOptions): Promise<NodeSettings> {
  const { cluster = "replica", snapshotEntries = 10_000 } = options;
  const settings = await settingsOf({ ...options, cluster });
  const limits = {
    ...settings.limits,
    snapshotEntries,
    snapshotSizeBytes: 16 * 1024 * 1024, // an application replays its log more slowly than the store
    trailingEntries: Math.ceil(snapshotEntries / 10),
    commitNotificationMs: 0, // a follower's proposal completes only when the follower learns of the commit
  };
  return { ...settings, limits };
}

/** Every iteration of the driver's loop, and so every call of `apply`, runs in a callback of this clock. */
function guardedClock(onError: (error: unknown) => void): Clock {
  const guard = (callback: () => void) => (): void => {
    try {
      callback();
    } catch (error) {
      onError(error);
    }
  };
  return {
    now: systemClock.now,
    at: (deadline, callback) => systemClock.at(deadline, guard(callback)),
    defer: (callback) => systemClock.defer(guard(callback)),
  };
}
