/**
 * The startup sequence of every node: enforce the recorded security, found or join, check the directory and the ports, open
 * the storage and the transport, attach the state machine, and listen. The checks come before the first change of a file.
 * `proa node start`, `proa etcd`, `startNode` and `startReplica` only build its options.
 */
import { existsSync } from "node:fs";
import { createHash } from "node:crypto";
import type { Addresses, NodeEnvironment, NodeSettings, StartOptions } from "./settings.ts";
import type { CertificatePolicy } from "./managed/certificate_policy.ts";
import { AddressBook, type ReplicaConfig } from "../driver/mod.ts";
import {
  accessObstacles,
  AcknowledgementFile,
  closingOnError,
  type ContentRules,
  dataPath,
  encodeIdentity,
  GroupCommitStorage,
  hasIdentity,
  HeldDirectory,
  type Identity,
  NotedLog,
  readIdentityOrExplain,
  rejectEtcdData,
  rejectIncompleteRecovery,
  rejectObstacles,
  reservedNameError,
  type SnapshotStore,
  type Storage,
  type StoredLog,
  storeNotes,
} from "../storage/mod.ts";
import {
  defaultDatagramLimits,
  defaultTcpLimits,
  isLoopback,
  TcpTransport,
  type Transport,
  UdpTransport,
} from "../transport/mod.ts";
import type { NodeSecurity } from "./secure_node.ts";
import { firstError } from "../lib/system_errors.ts";
import type { Member } from "./member.ts";
import { addressesOf, formatHostPort, type ServerAddress } from "../api/server_list.ts";
import type { PeerApi } from "../service/routing/peer_api.ts";
import {
  type GroupId,
  membersOf,
  type Membership,
  type Message,
  type MessageKind,
  newMembership,
  noMembership,
  type RaftState,
  type Server,
} from "../raft/mod.ts";
import { isManaged, managedMember } from "./managed/pki_directory.ts";
import { checkEmptyDirectory, memberRecorder, recordedPeerAddresses } from "./founding.ts";
import { enforceRecordedSecurity, keepsServicePort, recordSecurity } from "./recorded_security.ts";
import { joiningPath, keepJoinedServers, selfOf, serversOf } from "./addresses.ts";
import { progressLog } from "../lib/progress_log.ts";
import { listenAt } from "../api/listen_address.ts";
import { PeerDiscovery } from "./peer_discovery.ts";
import { reportUnreachablePeers, waitForName, withLoopbackResolved } from "./reachability.ts";
import { ProaError } from "../lib/errors.ts";
import type { Logger } from "../lib/logger.ts";
import { isWildcard } from "../lib/addresses/hosts.ts";
import { systemClock } from "../runtime/system_clock.ts";
import type { SharedPeerPort } from "./shared_peer_port.ts";
import { readNodeFile } from "../host/node_file.ts";
import { rejoinAdvice } from "../host/node_process.ts";
import { quoteWord } from "../lib/text/shell_quote.ts";
import { membershipsOf } from "./checks/content_rules.ts";
import { checkPorts } from "./checks/ports.ts";
import { needsInsecure, rejectIneffectiveSettings, unprotectedPortError } from "./unprotected_ports.ts";

/** What differs between a node of the store and a replica of `proa/raft`. */
export interface Application<T> {
  /** Completes the settings before the directory is opened. */
  provision(settings: NodeSettings): Promise<NodeSettings> | NodeSettings;
  readonly rules: ContentRules;
  /** Throws to refuse the start. Must not change a file. */
  check(settings: NodeSettings, planned: PlannedStart): Promise<void> | void;
  /** Whether the application has users, and can deny the clients that are not signed in. */
  readonly hasUsers?: boolean;
  /** Whether the node has or will get certificates from the CA of its cluster. May take as long as a start. */
  hasOwnCa?(settings: NodeSettings, planned: PlannedStart): boolean;
  /** Runs under the lock of the directory when all checks have passed, before TLS is set up. */
  prepare?(): Promise<void>;
  /** The page size of a new log. */
  readonly pageBytes?: number;
  /** For a cluster that has its own CA. */
  readonly certificatePolicy?: CertificatePolicy | undefined;
  /** Creates the driver with the state machine. */
  attach(settings: NodeSettings, parts: NodeParts): Promise<AttachedApplication<T>> | AttachedApplication<T>;
}

/** What is known of a start before the state machine is loaded. */
export interface PlannedStart {
  /** Null for a new directory. */
  readonly log: StoredLog | null;
  readonly membership: Membership;
  /** The advertised addresses. */
  readonly self: ServerAddress;
  readonly bound: Addresses;
  /** Whether the peer port accepts any sender. */
  readonly isOpen: boolean;
}

export interface NodeParts {
  readonly identity: Identity;
  readonly config: ReplicaConfig;
  readonly storage: GroupCommitStorage;
  /** Makes the storage for the driver, from `storage` or a layer above it. Call it once. */
  readonly withNotes: (log: Storage) => Storage;
  readonly snapshots: SnapshotStore;
  readonly transport: Transport;
  readonly secure: NodeSecurity | null;
  /** Collects everything that must be closed when the node stops. */
  readonly running: AsyncDisposableStack;
}

export interface AttachedApplication<T> {
  readonly member: Member;
  /** Runs when the data is loaded and no port is open yet. Only a node that `isAlone` can lead by then. */
  beforeListening?(self: ServerAddress, isAlone: () => boolean): Promise<void>;
  /** Opens the client ports. */
  listen(ports: Ports): Promise<{ readonly peers: PeerApi; readonly onServing: () => T }>;
}

export interface Ports {
  /** The advertised addresses. */
  readonly self: ServerAddress;
  readonly bound: Addresses;
  /** Set if the peer port also serves requests. */
  readonly sharedPort: SharedPeerPort | null;
  readonly followMember: (server: Server) => Promise<boolean>;
}

/** Aborts a start after new certificates were written, because TLS is set up before the node's data is loaded. */
export class StartAgain extends Error {}

/**
 * Disposing of `running` stops the node and releases its ports and its directory. If the start fails, throws a
 * `ProaError`, and leaves nothing running.
 */
export async function startServer<T>(
  options: StartOptions,
  environment: NodeEnvironment,
  application: Application<T>,
): Promise<StartedServer<T>> {
  try {
    await using running = new AsyncDisposableStack();
    return await start(options, environment, application, running);
  } catch (error) {
    const first = firstError(error);
    // A node whose cleanup has failed must not start again.
    throw first instanceof StartAgain && error instanceof SuppressedError ? error.error : first;
  }
}

interface StartedServer<T> {
  readonly handle: T;
  readonly self: Server;
  /** The peer port and the service port, as they are bound. */
  readonly ports: readonly number[];
  readonly running: AsyncDisposableStack;
}

async function start<T>(
  options: StartOptions,
  environment: NodeEnvironment,
  application: Application<T>,
  running: AsyncDisposableStack,
): Promise<StartedServer<T>> {
  const { runtime, logger } = environment;
  const { data } = options;
  rejectObstacles(accessObstacles({ directory: data }));
  rejectIncompleteRecovery(data);
  if (!hasIdentity(data) || options.etcdMember !== undefined) rejectEtcdData(data);
  if (!hasIdentity(data) && existsSync(dataPath(data, "node.json")) && readNodeFile(data) === null)
    throw reservedNameError(data, "node.json");
  readIdentityOrExplain({ runtime, directory: data });
  if (!hasIdentity(data) && managedMember(data) === null) await checkEmptyDirectory(options, environment);
  const secured = enforceRecordedSecurity(options);
  const mayJoin =
    (secured.join?.length ?? 0) > 0 || existsSync(joiningPath(data)) || (secured.etcdMember && !hasIdentity(data));
  const settings = await application.provision(
    mayJoin && !isManaged(secured) ? await (await import("./join.ts")).joinCluster(secured) : secured,
  );

  const { id, cluster, clusterKey: key, etcdMember } = settings;
  const expected = { clusterId: clusterIdOf(settings), cluster, nodeId: id };
  const held = new HeldDirectory({
    runtime,
    directory: data,
    expected,
    allowsOtherFiles: etcdMember !== undefined,
    pageBytes: application.pageBytes,
    rules: application.rules,
    progress: progressLog({ logger, now: () => performance.now() }, "verifying log", "entries"),
  });
  running.defer(() => held.close());
  const planned = await planStart(held, settings, logger);
  const { self, isOpen } = planned;
  const bound = { ...planned.bound };
  await application.check(settings, planned);
  const hasOwnCa = (): boolean => application.hasOwnCa?.(settings, planned) ?? false;
  rejectIneffectiveSettings(options, settings, hasOwnCa);
  for (const { host } of [bound.replicate, bound.service]) await waitForName(host, logger);
  const unprotected = await unprotectedPortError(settings, bound, { hasUsers: application.hasUsers ?? false });
  if (unprotected !== null && !(settings.tls === null && hasOwnCa())) throw unprotected;
  await checkPorts(settings, bound, runtime);

  for (const reason of held.losses) logger.log("warn", "the newest writes are missing", { reason });
  const { identity, storage: log, snapshots } = held.open();
  const storage = new GroupCommitStorage(log, data);
  // The log closes first, because it confirms its last writes then.
  const notes = closingOnError(storage, () => new AcknowledgementFile(data, encodeIdentity(identity)));
  running.defer(() => notes.close());
  running.defer(() => storage.close());
  notes.onError = (error) => storage.onError(error);
  storeNotes(notes, held.newNotes);
  const withNotes = (log: Storage): Storage => {
    const noted = new NotedLog(log, notes);
    storage.onCheckpoint = () => noted.onCheckpoint();
    return noted;
  };
  await application.prepare?.();

  let member: Member | null = null;
  const peers = (): readonly Server[] => member?.servers.filter((server) => server.id !== id) ?? [];
  const tlsState = { hasPeers: () => peers().length > 0, policy: application.certificatePolicy };
  const secure = settings.tls && (await import("./secure_node.ts")).secureNode(settings.tls, logger, tlsState);
  const sharedPort =
    etcdMember === undefined ? null : new (await import("./shared_peer_port.ts")).SharedPeerPort(logger);
  running.defer(() => sharedPort?.close());
  const shared = {
    self: id,
    clusterId: identity.clusterId,
    peers: [],
    key,
    logger,
    listen: () => bound.replicate,
    admitsFormerPeer: (message: Message) => admitsFormerPeer(message, (group) => member?.stateOf(group) ?? null),
  };
  const transport =
    settings.transport === "tcp"
      ? new TcpTransport({
          ...shared,
          tls: secure?.peers ?? null,
          limits: defaultTcpLimits,
          onHttp: sharedPort?.onHttp,
          onPeerUp: sharedPort?.onPeerUp,
        })
      : new UdpTransport({
          ...shared,
          mtu: settings.mtu ?? null,
          limits: defaultDatagramLimits,
          openUdp: (udp) => runtime.openUdp(udp),
        });
  running.defer(() => transport.close());

  const recorded = [
    ...(settings.startRecord?.peers ?? []),
    ...recordedPeerAddresses(environment.membersDirectory, data),
  ];
  const isAlone = (): boolean => hasNoPeers(member?.stateOf(0) ?? null, [...recorded, ...(settings.join ?? [])]);
  let discovery: PeerDiscovery | null = null;
  const config = {
    ...driverConfigOf(settings, identity, () => isOpen),
    knownPeers: () => (discovery === null ? (isAlone() ? [] : null) : discovery.knownPeers),
  };
  const attached = await application.attach(settings, {
    identity,
    config,
    storage,
    withNotes,
    snapshots,
    transport,
    secure,
    running,
  });
  ({ member } = attached);
  settleAddresses(member, settings, planned);
  await warnOfCertificateHost(settings, self, logger);
  if (!isManaged(settings)) void secure?.tls.warnOfRefusal(); // a managed node issues its own certificates
  await environment.beforeListening?.(member);
  await attached.beforeListening?.(self, isAlone);
  if (unprotected !== null) throw unprotected; // a start that sets up its CA has begun again by now

  const own = addressesOf(self);
  const hasServicePort = sharedPort === null || keepsServicePort(data, own);
  discovery = new PeerDiscovery({
    settings,
    contacts: [...(etcdMember?.contacts.peers ?? []), ...(hasServicePort ? (etcdMember?.contacts.services ?? []) : [])],
    recorded,
    clock: systemClock,
    clusterId: identity.clusterId,
    member,
    self: own,
    transport,
    logger,
  });
  await transport.listen();
  if (transport instanceof TcpTransport) bound.replicate = { ...bound.replicate, port: transport.port }; // for port 0
  const resolved = { ...bound, replicate: await withLoopbackResolved(bound.replicate) };
  if (sharedPort !== null)
    sharedPort.servicePort =
      etcdMember?.wantsServicePort === true ? "required" : hasServicePort ? "optional" : "closed";
  const listening = await attached.listen({
    self,
    bound: resolved,
    sharedPort,
    followMember: (server) => discovery.follow(server),
  });
  // Only a start that succeeds changes the recorded security, the cluster's addresses, or files outside the directory.
  const isInsecure = settings.insecure === true && managedMember(data) === null && needsInsecure(settings, bound);
  recordSecurity({ ...secured, insecure: isInsecure || undefined }, hasServicePort, logger);
  const recordMember = memberRecorder(settings, member, environment);
  member.onChange(recordMember);
  recordMember();
  running.defer(discovery.start(listening.peers));
  running.defer(
    reportUnreachablePeers({ peers, transport, logger, advertised: self.replicate, bound: resolved.replicate }),
  );
  const ports = [bound.replicate.port, bound.service.port];
  return { handle: listening.onServing(), self: own, ports, running: running.move() };
}

/**
 * Whether the node is the only member, and needs no other node to lead. After an accepted loss it must first ask `contacts`,
 * because its log may have lost them as members (rule P19).
 */
function hasNoPeers(state: Readonly<RaftState> | null, contacts: readonly string[]): boolean {
  if (state === null || membersOf(state.membership).join() !== String(state.id)) return false;
  return state.floor === null || (state.floor.epoch !== undefined && contacts.length === 0);
}

/**
 * The cluster id for a directory that has none yet: the same on all nodes, because all are started with the same list.
 * Directories that have one keep it, so that a cluster may move to other addresses.
 */
function clusterIdOf({ cluster, clusterId, servers }: NodeSettings): string {
  if (clusterId !== undefined) return clusterId;
  const hash = createHash("sha256").update(`${cluster}\n`);
  for (const { id, replicate } of servers) hash.update(`${id},${formatHostPort(replicate)}\n`);
  return hash.digest("hex").slice(0, 32);
}

function driverConfigOf(
  settings: NodeSettings,
  identity: Identity,
  acceptsUnauthenticatedPeers: () => boolean,
): ReplicaConfig {
  const { id, cluster, limits, version } = settings;
  const servers = serversOf(settings);
  return {
    id,
    cluster,
    version,
    servers,
    limits,
    acceptsUnauthenticatedPeers,
    clusterId: identity.clusterId,
    directoryNumber: identity.directoryNumber,
    pid: process.pid,
    bootstrap: firstMembershipOf(settings),
    transportKind: settings.transport,
    clusterKey: settings.clusterKey?.fingerprint ?? null,
  };
}

function firstMembershipOf(settings: NodeSettings): Membership {
  const { joined, observers } = settings;
  const servers = serversOf(settings);
  const voters = servers.map((server) => server.id).filter((server) => !observers.includes(server));
  return joined === null && voters.length > 0 ? newMembership({ voters, learners: observers, servers }) : noMembership;
}

/** Throws if the addresses or the certificates do not suit the members in the log. */
async function planStart(
  { log, groups }: HeldDirectory,
  settings: NodeSettings,
  logger: Logger,
): Promise<PlannedStart> {
  const { id, data, tls, transport, clusterKey } = settings;
  const stored = groups.get(0);
  const { current: membership, changedIndex } =
    stored === undefined ? { current: firstMembershipOf(settings), changedIndex: 0 } : membershipsOf(stored);
  const servers = new AddressBook(serversOf(settings)).of(membership);
  const hasPeers = (): boolean => [...servers, ...(settings.joined ?? [])].some((server) => server.id !== id);
  // A managed node has yet to renew its certificate.
  if (tls !== null && managedMember(data) === null)
    (await import("./secure_node.ts")).secureNode(tls, logger, { hasPeers });
  checkServerList(settings, membership, changedIndex);
  const hasAddress = [...serversOf(settings), ...servers, ...(settings.joined ?? [])].some(
    (server) => server.id === id,
  );
  if (!hasAddress && membership.retired.includes(id))
    throw new ProaError("USAGE", `Cannot start node ${id}: it was removed from its cluster`, {
      hint: `if proa cluster members does not list it, empty ${quoteWord(data)} and ${rejoinAdvice(data)}`,
    });
  const self = ownAddressOf(servers, settings);
  const bound = {
    replicate: listenAt(self.replicate, settings.listen),
    service: listenAt(self.service, settings.listenService),
  };
  // On TCP, certificates also authenticate peers.
  const hasCredentials = clusterKey !== null || (tls !== null && transport === "tcp" && tls.isUnverified !== true);
  const isOpen = !hasCredentials && !isLoopback(bound.replicate.host);
  return { log: stored === undefined ? null : log, membership, self, bound, isOpen };
}

function checkServerList(
  { id, data, servers, joined }: NodeSettings,
  membership: Membership,
  changedIndex: number,
): void {
  const members = membersOf(membership);
  const listed = servers.map((server) => server.id);
  // A list that differs from the initial members is probably a typo. After a change, the list only supplies addresses.
  if (
    joined === null &&
    changedIndex === 0 &&
    members.length > 0 &&
    listed.length > 0 &&
    members.join() !== listed.join()
  ) {
    throw new ProaError(
      "DATA_FOREIGN",
      `Cannot start node ${id}: the server list names nodes ${listed.join(", ")}, but ${data} belongs to a cluster of ${members.join(", ")}`,
      { hint: "list exactly those nodes; only their addresses may change" },
    );
  }
}

/** The addresses that this node keeps until it stops. */
function ownAddressOf(servers: readonly Server[], settings: NodeSettings): ServerAddress {
  const { id, etcdMember } = settings;
  const self = selfOf({ servers }, settings);
  const [replicate] = etcdMember?.peerAddresses ?? [];
  if (
    replicate !== undefined &&
    !etcdMember?.peerAddresses.map(formatHostPort).includes(formatHostPort(self.replicate))
  )
    return { id, replicate, service: { host: replicate.host, port: self.service.port } };
  return self;
}

function settleAddresses(member: Member, settings: NodeSettings, { membership, self }: PlannedStart): void {
  const { id, servers, joined } = settings;
  const isMember = membersOf(membership).includes(id);
  const listed = servers.map((server) => server.id);
  if (!isMember) for (const server of joined ?? []) if (!listed.includes(server.id)) member.relocate(server);
  if (!isManaged(settings)) keepJoinedServers(settings, isMember);
  member.relocate(addressesOf(self));
}

/** Peers only see a failed handshake, so the node itself names the cause. */
async function warnOfCertificateHost(
  { tls, transport }: NodeSettings,
  self: ServerAddress,
  logger: Logger,
): Promise<void> {
  if (tls === null) return;
  const { isValidForHost } = await import("./secure_node.ts");
  for (const host of new Set([self.service.host, ...(transport === "tcp" ? [self.replicate.host] : [])])) {
    if (isWildcard(host) || isValidForHost(tls, host)) continue;
    const hint = "issue a certificate that names this host, or correct the address";
    logger.log("warn", "the certificate is not valid for this node's address", { host, cert: tls.cert, hint });
  }
}

/** The core answers these messages of a removed node with `Removed`, and changes nothing (rule M11). */
const allowedKinds: ReadonlySet<MessageKind> = new Set(["RequestPreVote", "RequestVote", "ReadIndex"]);

/**
 * The connection of a removed node stays open, so that the node learns of its removal.
 * Returns whether a message from a node outside the newest configuration may reach the core. `stateOf` returns null for a group
 * that this node does not host.
 */
export function admitsFormerPeer(message: Message, stateOf: (group: GroupId) => Readonly<RaftState> | null): boolean {
  const { from, group, kind, term } = message;
  // A removal that is not committed can still be undone, and the removed node may be needed to commit it.
  if (stateOf(0)?.hasLeft(from) !== true) return true;
  const state = stateOf(group);
  if (state === null) return false;
  if (state.leader === from && state.term === term) return true; // a removed leader is transferring leadership
  if (group === 0) return allowedKinds.has(kind);
  const { voters, outgoing } = state.committedMembership;
  // Format (0.1.0): the log may remove a node that still votes in a space.
  return voters.includes(from) || outgoing.includes(from);
}
