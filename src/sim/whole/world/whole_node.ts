/** One incarnation of a whole node: the parts that `src/server` assembles, on a simulated platform. */
import { Node, type NodeConfig, type NodePorts } from "../../../store/groups/mod.ts";
import { type Transport, ClusterKey } from "../../../transport/mod.ts";
import type { Message, Server } from "../../../raft/mod.ts";
import type { Host } from "../../world/host.ts";
import { type Listener, SimProcess, type Sockets } from "./sockets.ts";
import type { Floors } from "../checks/calls.ts";
import { type Service, createService } from "../../../server/service_port.ts";
import { GuardedTransport, HealthMonitor } from "../../../server/health/mod.ts";
import { serverOf } from "../../world/incarnation.ts";
import { simPlatform, simHasher } from "./platform.ts";
import type { ServicePlatform } from "../../../service/platform.ts";
import { check } from "../../run/violation.ts";
import { foundAtCurrentLevel } from "../../../server/founding.ts";
import { memberOf } from "../../../server/member.ts";
import { PeerDiscovery } from "../../../server/peer_discovery.ts";
import { drain } from "../../../server/drain.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { ServeOptions, HttpServer } from "../../../net/http/types.ts";
import { withFailureBoundary } from "../../../server/node_boundary.ts";
import { type ServiceLimits, serviceLimitsFor } from "../../../service/limits.ts";
import { type EtcdOptions, startEtcdServer } from "../../../protocols/etcd/mod.ts";
import { AssertionError } from "../../../lib/assert.ts";
import type { Cluster } from "../../world/cluster.ts";
import type { PeerApi } from "../../../service/routing/peer_api.ts";
import { type TargetWorld, memoryTarget } from "./backup_target.ts";
import type { TokenExpiry } from "../../../service/access/sliding_tokens.ts";
import type { Quarantine } from "../../../storage/mod.ts";
import type { ValueCache } from "../../../store/mod.ts";
import type { Rpc } from "../../../protocols/etcd/rpc.ts";
import { etcdMethodName } from "../coverage.ts";

/** What survives a restart besides the disk, and the faults of a machine that only the service notices. */
export interface MachineState {
  address: string;
  /** The feature level of the installed build. */
  level: number;
  isDiskFull: boolean;
  /** The space that is left on a full disk. Default: 10 MiB. */
  freeBytes?: number;
  isMemoryFull: boolean;
  /** Default: 1 GiB. */
  memoryLimitBytes?: number;
  /** The members at the time at which this node joined; null for a founder. */
  joined: readonly Server[] | null;
  /** What had been acknowledged before it was added, which the node must apply before it serves anything. */
  joinedAt: Floors | null;
  /** The group whose entries do not arrive. */
  laggingGroup?: number | undefined;
  quarantine?: Quarantine;
  tokenExpiries?: readonly TokenExpiry[];
}

/** What a node needs of the simulated cluster. */
interface NodeWorld extends Pick<Cluster, "plan">, TargetWorld {
  readonly serviceLimits: Partial<ServiceLimits>;
  readonly sockets: Sockets;
  readonly etcdOptions: EtcdOptions;
  readonly etcdMethods: Map<string, Rpc>;
  stateOf(host: Host): MachineState;
  areConnected(a: number, b: number): boolean;
  kill(host: Host, end?: () => void): void;
  onListening(host: Host): void;
}

export const clusterKey = new ClusterKey(new Uint8Array(32));
const gibibyte = 2 ** 30;

export class WholeNode {
  readonly node: Node;
  private readonly peers = Promise.withResolvers<PeerApi>();
  readonly process: SimProcess;
  /** Null until the ports are open. */
  service: Service | null = null;
  isStopping = false;

  constructor(
    private readonly cluster: NodeWorld,
    private readonly host: Host,
    config: NodeConfig,
    { cache, ...ports }: NodePorts & { readonly cache: ValueCache },
  ) {
    const { sockets } = cluster;
    const { clock, logger, random } = ports;
    const machine = cluster.stateOf(host);
    this.process = new SimProcess(host.id, machine.address, (callback) => host.input(callback));
    sockets.machines.set(machine.address, this.process);
    const peerPort = new PeerPort(ports.transport, machine, (id) => cluster.areConnected(host.id, id));
    const transport = new GuardedTransport(peerPort);
    const servers = machine.joined === null ? config.bootstrap.servers : [serverOf(host.id)];
    const own = { servers, clusterKey: clusterKey.fingerprint, knownLevel: machine.level, etcd: `n${host.id}:3` };
    const base = simPlatform(sockets, this.process, clock, random);
    const wallTime = (): number => base.wallTime() + host.wallOffsetMs;
    const node = (this.node = new Node({ ...config, ...own }, { ...ports, transport, wallTime }));
    const platform: ServicePlatform = {
      ...base,
      wallTime,
      passwords: simHasher(clock),
      residentBytes: () => (machine.isMemoryFull ? gibibyte : 0),
      resolveHost: (name) => Promise.resolve([sockets.names.get(name) ?? []].flat()),
      openBackupTarget: (address) => Promise.resolve(memoryTarget(address, cluster, clock)),
    };
    node.health = new HealthMonitor(node, {
      ...{ transport, logger, clock, process: random.integer(1, 2 ** 30) },
      disk: {
        measure: () => ({
          available: machine.isDiskFull ? (machine.freeBytes ?? gibibyte / 100) : gibibyte,
          size: gibibyte,
        }),
        usage: () => ({ log: 0, snapshots: 0, partialSnapshots: 0 }),
        ensureReserve: () => undefined,
        shrinkReserveIfFull: () => undefined,
      },
      cache,
      shrinkLog: () => undefined,
      readMemoryLimit: () => machine.memoryLimitBytes ?? gibibyte,
      collectGarbage: () => undefined,
      residentBytes: () => platform.residentBytes(),
      quarantine: machine.quarantine ?? null,
      saveQuarantine: ({ alarm }) => check(false, "U10", () => `a healthy node was quarantined: ${alarm.message}`),
    });
    if (!cluster.plan.faults.has("levels")) foundAtCurrentLevel(node, this.peers.promise);
    const member = memberOf(node);
    for (const server of machine.joined ?? []) member.relocate(server);
    const discovery = new PeerDiscovery({
      ...{ clock, member, logger, clusterId: config.clusterId, self: serverOf(host.id), transport: peerPort },
      settings: { cluster: config.cluster, clusterKey, joined: machine.joined },
    });
    cluster.spawn(this.listen(platform, discovery, logger));
  }

  /** Stops as on SIGTERM. */
  async stop(): Promise<void> {
    const { service, host } = this;
    if (service === null || this.isStopping) return;
    this.isStopping = true;
    await drain(this.node, service);
    await service.stop();
    if (this.process.isAlive && !host.isAsleep) this.cluster.kill(host, () => host.stop());
    else if (this.process.isAlive) this.cluster.kill(host);
  }

  private async listen(platform: ServicePlatform, discovery: PeerDiscovery, logger: Logger): Promise<void> {
    const listeners = new Map<number, Listener>();
    const runtime = {
      listen: (): never => {
        throw new AssertionError("the simulator opens no real port");
      },
      serve: (options: ServeOptions): HttpServer => {
        listeners.set(options.port, { options });
        return { port: options.port, bound: Promise.resolve(), connections: 0, stop: () => Promise.resolve() };
      },
    };
    const hostname = `n${this.host.id}`;
    const machine = this.cluster.stateOf(this.host);
    const service = await createService({
      ...{ runtime, platform, logger, hostname, port: 2 },
      node: withFailureBoundary(this.node),
      limits: { ...serviceLimitsFor(gibibyte), ...this.cluster.serviceLimits },
      tokenStorage: {
        load: () => machine.tokenExpiries ?? [],
        save: (expiries) => Promise.resolve(void (machine.tokenExpiries = expiries)),
      },
      followMember: (server) => discovery.follow(server),
    });
    const { context } = service;
    const { methods, rpcs } = await startEtcdServer({
      service: context,
      runtime,
      hostname,
      port: 3,
      address: `${hostname}:3`,
      allowedHosts: [],
      settings: this.cluster.etcdOptions,
      electionTimeoutMs: this.cluster.plan.limits.electionTimeoutMs,
    });
    for (const rpc of rpcs) this.cluster.etcdMethods.set(etcdMethodName(rpc.path), rpc);
    for (const [port, listener] of listeners) this.process.ports.set(port, { ...listener, methods });
    discovery.start(context.router.http);
    this.peers.resolve(context.router.http);
    this.service = service;
    this.cluster.onListening(this.host);
  }
}

/** Like the TCP transport with TLS, it exchanges messages only with the peers that the node has been told about. */
class PeerPort implements Transport {
  onMessage: (message: Message) => void = () => undefined;
  onPeerDown?: (peer: number) => void;
  readonly counters: Transport["counters"];
  private readonly peers = new Set<number>();

  constructor(
    private readonly inner: Transport,
    machine: MachineState,
    private readonly isReachable: (peer: number) => boolean,
  ) {
    this.counters = inner.counters;
    const isLagging = ({ kind, group }: Message): boolean => kind === "AppendEntries" && group === machine.laggingGroup;
    inner.onMessage = (message) => this.peers.has(message.from) && !isLagging(message) && this.onMessage(message);
    inner.onPeerDown = (peer) => this.onPeerDown?.(peer);
  }

  setPeers(peers: readonly { readonly id: number }[]): void {
    for (const { id } of peers) this.peers.add(id);
  }

  send(messages: readonly Message[]): void {
    this.inner.send(messages.filter(({ to }) => this.peers.has(to)));
  }

  connected(peer: number): boolean {
    return this.peers.has(peer) && this.isReachable(peer);
  }

  close(): void {
    this.inner.close();
  }
}
