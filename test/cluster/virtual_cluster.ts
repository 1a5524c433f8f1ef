/** Whole nodes with the default settings in virtual time. A test takes the same course on every run and machine. */
import { type Client, connect } from "../../src/connect.ts";
import { assert } from "../../src/lib/assert.ts";
import type { ServeOptions } from "../../src/net/http/types.ts";
import type { EtcdOptions } from "../../src/protocols/etcd/mod.ts";
import { emptyQuery } from "../../src/service/access/freshness.ts";
import type { ServiceLimits } from "../../src/service/limits.ts";
import type { ValuePlan } from "../../src/sim/run/plan.ts";
import { Session, type SessionOptions } from "../../src/sim/whole/clients/session.ts";
import { drawWholePlan } from "../../src/sim/whole/plan.ts";
import { runInVirtualTime } from "../../src/sim/whole/world/virtual_time.ts";
import { WholeCluster } from "../../src/sim/whole/world/whole_cluster.ts";
import type { Host } from "../../src/sim/world/host.ts";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import type { Link } from "../../src/sim/world/links.ts";
import { defaultSegmentLimits } from "../../src/storage/mod.ts";
import { defaultLimits, defaultScrubTimes } from "../../src/store/groups/mod.ts";
import { supportedLevel } from "../../src/wire/mod.ts";
import { until } from "../helpers/until.ts";
import { Cluster } from "./cluster.ts";
import type { TestNode } from "./single_node.ts";
import { usePlatform } from "./virtual_network.ts";

export type VirtualNode = Host & TestNode;

interface Options {
  /** Default: 3. */
  readonly nodes?: number;
  /** How many more nodes may {@link VirtualCluster.join}. */
  readonly joiners?: number;
  /** Starts at this feature level, with nodes that do not raise the level by themselves, like those of the previous release. */
  readonly level?: number;
  readonly electionTimeoutMs?: number;
  /** Heartbeats are most of the cost of a long wait. */
  readonly heartbeatMs?: number;
  /** The one-way delay between any two machines. Default: 2. */
  readonly delayMs?: number;
  /** The time of a write to the disk. Default: 1. */
  readonly writeMs?: number;
  readonly limits?: Partial<ServiceLimits>;
  readonly etcd?: EtcdOptions;
  readonly values?: Partial<ValuePlan>;
  /** Whether nodes scrub on their default schedule, and not only on request. */
  readonly scrubs?: boolean;
}

/** The nodes are named by their roles at the start of the test. */
export interface Scene extends Readonly<Record<"leader" | "follower" | "other", VirtualNode>> {
  readonly cluster: VirtualCluster;
  /** The simulator, for the faults that processes do not offer. */
  readonly world: WholeCluster;
  readonly client: Client;
  readonly newSession: (options?: Partial<SessionOptions>) => Session;
}

type Body = (scene: Scene) => Promise<void>;

/** Runs `body` once the cluster has formed. The body must not wait for a real timer, socket or process. */
export function inVirtualTime(...args: [Body] | [Options, Body]): Promise<void> {
  const [options, body] = args.length === 1 ? [{}, ...args] : args;
  return beforeFirstElection(async (cluster) => {
    const { world, nodes } = cluster;
    const leader = await cluster.agreedLeader();
    const hasFormed = ({ node }: VirtualNode): boolean =>
      node.view(0).level === world.foundingLevel && node.records.list("etcd/members/").length === nodes.length;
    await until("the cluster has formed", () => nodes.every(hasFormed));
    const [follower = leader, other = follower] = nodes.filter((node) => node !== leader);
    const defaults = { user: null, space: "default", timeoutMs: 20_000 };
    const newSession = (own = {}) => new Session(world, `client ${world.clients.length}`, { ...defaults, ...own });
    const client = connect({ endpoints: nodes.map(({ endpoint }) => endpoint), timeoutMs: defaults.timeoutMs });
    await body({ cluster, world, leader, follower, other, client, newSession }).finally(() => client.close());
  }, options);
}

/** Runs `body` as soon as the nodes listen. */
export async function beforeFirstElection(body: (cluster: VirtualCluster) => Promise<void>, options: Options = {}) {
  const plan = drawWholePlan(1, { nodes: options.nodes ?? 3, faults: [] });
  const { electionTimeoutMs = defaultLimits.electionTimeoutMs, heartbeatMs = defaultLimits.heartbeatMs } = options;
  const { delayMs = 2, writeMs = 1 } = options;
  const limits = { ...defaultLimits, electionTimeoutMs, heartbeatMs };
  const settings = { joiners: options.joiners ?? 0, limits, delayMs, writeMs, turnMs: 0 };
  const values = { limits: defaultSegmentLimits, cacheBytes: Infinity, loadMs: 1, loadWeight: 1, ...options.values };
  const world = new WholeCluster({ ...plan, ...settings, values }, null);
  world.sockets.sharesCuts = false;
  world.serviceLimits = options.limits ?? {};
  world.etcdOptions = options.etcd ?? {};
  world.scrubTimes = options.scrubs === true ? defaultScrubTimes : null;
  world.foundingLevel = options.level ?? supportedLevel;
  if (options.level !== undefined) for (const host of world.hosts) world.stateOf(host).build = "previous";
  const restore = usePlatform(world.newClient("test").platform);
  await runInVirtualTime(world, async () => {
    world.start();
    await world.sleep(0);
    await body(new VirtualCluster(world));
  }).finally(restore);
  if (world.failure !== null) throw world.failure.error;
}

export class VirtualCluster extends Cluster {
  private readonly repairs: (() => void)[] = [];

  constructor(readonly world: WholeCluster) {
    super();
    for (const host of world.machines) {
      Object.assign(host, { endpoint: this.endpoint(host.id), url: `http://${this.endpoint(host.id)}` });
      Object.defineProperty(host, "service", { get: () => world.wholeNodeOf(host)?.service });
    }
  }

  get ids(): readonly number[] {
    return this.world.ids;
  }

  get nodes(): readonly VirtualNode[] {
    return this.ids.map((id) => this.at(id));
  }

  at(id: number): VirtualNode {
    return this.world.host(id) as VirtualNode;
  }

  endpoint(id: number): string {
    return serverOf(id).service;
  }

  start(id: number): void {
    this.at(id).boot();
  }

  kill(id: number): void {
    this.world.disableRestart(this.at(id));
    this.world.kill(this.at(id));
  }

  pause(id: number): void {
    this.at(id).sleep();
  }

  resume(id: number): void {
    this.at(id).wakeUp();
  }

  cut(links: readonly Link[]): void {
    this.repairs.push(this.world.network.cuts.add(links));
  }

  heal(): void {
    for (const repair of this.repairs.splice(0)) repair();
  }

  /** Isolates these nodes, and waits until they know no leader. */
  async loseLeader(...ids: readonly number[]): Promise<void> {
    await this.isolate(...ids);
    await until(() => ids.every((id) => this.at(id).node.view(0).leader === null));
  }

  /** Waits until all of `ids` are ready and one of them leads the others. */
  agreedLeader(ids = this.ids): Promise<VirtualNode> {
    return until("the nodes agree on a leader", () => {
      const views = ids.map((id) => this.at(id).node.view(0));
      const agreed = ids.find((id) => views.every(({ ready, leader }) => ready && leader === id));
      return agreed !== undefined && this.at(agreed);
    });
  }

  /** After a lease read, followers wait a minute for the responses of `leader`, so that a test can lose one (rule C6). */
  requireResponses(leader: VirtualNode): void {
    leader.node.read(0, { queries: emptyQuery, count: 1, consistency: "lease" }, () => undefined);
  }

  /** Starts a node that waits to be added. */
  async join(id: number): Promise<VirtualNode> {
    this.world.stateOf(this.at(id)).joined = this.ids.map(serverOf);
    this.world.join(this.at(id));
    await this.world.sleep(0);
    return this.at(id);
  }

  /** What serves the client port of a node. */
  handlersOf(id: number): ServeOptions {
    const listener = this.world.wholeNodeOf(this.at(id))?.process.ports.get(this.at(id).service.port);
    assert(listener !== undefined, `node ${id} does not listen`);
    return listener.options;
  }

  /** Closes the connections of a node, and replaces the handlers of its client port. Null closes the port. */
  async setHandlers(id: number, options: ServeOptions | null): Promise<void> {
    const process = this.world.wholeNodeOf(this.at(id))?.process;
    assert(process !== undefined, `node ${id} is down`);
    if (options === null) process.ports.delete(this.at(id).service.port);
    else process.ports.set(this.at(id).service.port, { options, accepted: new Set() });
    for (const { client } of process.connections) if (client.process !== process) client.peer?.close();
    await this.world.sleep(10);
  }
}
