/** The machines of a run, their network and their checkers. On its own it only restarts machines that crashed. */
import type { NodeEvent } from "../../events/mod.ts";
import { assert, unreachable } from "../../lib/assert.ts";
import type { Random } from "../../lib/random.ts";
import { type GroupId, type Membership, newMembership, type NodeId, type Entry } from "../../raft/mod.ts";
import { type MembershipRequest, type NodeConfig, type NodePorts, Node } from "../../store/groups/mod.ts";
import { clusterIdBytes, writeLevel } from "../../wire/mod.ts";
import { between, happens, pick, streamOf } from "../run/random_draws.ts";
import { ClientHistory } from "../checks/history.ts";
import { Host, type HostEnvironment, wallTimeAt } from "./host.ts";
import { healthyConditions, SimNetwork } from "./network.ts";
import type { Plan } from "../run/plan.ts";
import { isQuorum, isMajority } from "../checks/quorums.ts";
import { Reference } from "../model/reference.ts";
import { RecordedTimes } from "../checks/recorded_times.ts";
import { checkStoredAnnotations } from "../checks/stored_annotations.ts";
import { Safety } from "../checks/safety.ts";
import { type WatchedGroup, WatchedGroups } from "../checks/watched_groups.ts";
import { Timeline } from "./timeline.ts";
import { Trace } from "../run/trace.ts";
import { serverOf } from "./incarnation.ts";
import type { Store, ValueCache } from "../../store/mod.ts";
import { check } from "../run/violation.ts";

/** A run with more events than this is considered never to quiesce. */
export const eventsMax = 1_000_000;
/** The interval at which a condition is polled. Milliseconds. */
const pollMs = 5;

export class Cluster implements HostEnvironment {
  clusterId = "70726f615f73696d756c61746f720000";
  readonly clusterIdBytes = clusterIdBytes(this.clusterId);
  founders: Membership;
  readonly timeline = new Timeline();
  readonly trace: Trace;
  readonly network: SimNetwork;
  readonly groups = new WatchedGroups((group, membership) => this.watch(group, membership));
  /** All machines in id order: the initial members, then those that may join. */
  readonly machines: readonly Host[];
  /** The machines in service: initial members from the start and others once they join, until they are retired. */
  hosts: readonly Host[];
  /** Membership changes in progress. */
  readonly requests = new Set<MembershipRequest>();
  /** Machines that are not restarted. */
  private readonly lost = new Set<NodeId>();
  /** While set, clients only read. */
  isQuiet = false;
  /** The number of machine crashes and stops. */
  crashes = 0;
  private readonly restarts: Random;
  /** The number of writes submitted to disks. */
  private writes = 0;

  constructor(
    readonly plan: Plan,
    write: ((line: string) => void) | null,
    readonly onEvent: (event: NodeEvent) => void,
  ) {
    const { timeline } = this;
    this.trace = new Trace(() => timeline.now, write);
    this.restarts = streamOf(plan.seed, "restarts");
    const ids = Array.from({ length: plan.nodes + plan.joiners }, (_, position) => position + 1);
    const voters = ids.slice(0, plan.nodes);
    this.founders = newMembership({ voters, servers: plan.isWhole ? voters.map(serverOf) : [] });
    this.groups.getOrBootstrap(0, () => this.founders);
    this.network = new SimNetwork({
      seed: plan.seed,
      clusterId: this.clusterIdBytes,
      timeline,
      trace: this.trace,
      conditions: healthyConditions(plan.delayMs),
    });
    this.machines = ids.map((id) => new Host(id, this));
    this.hosts = this.machines.slice(0, plan.nodes);
  }

  /** The checker of the group of `default`. */
  get safety(): Safety {
    return this.groups.of(0).safety;
  }

  /** What a correct wall clock shows. */
  wallTime(): number {
    return wallTimeAt(this.timeline.now);
  }

  start(): void {
    for (const host of this.hosts) host.boot();
  }

  /** Advances time until `condition` holds. Returns false if `deadline` passes first. */
  runUntil(condition: () => boolean, deadline: number): boolean {
    const { timeline } = this;
    while (!condition()) {
      if (timeline.now >= deadline) return false;
      const until = Math.min(deadline, timeline.now + pollMs);
      while (timeline.step(until))
        check(timeline.count < eventsMax, "storm", () => `the run did not end after ${eventsMax} events`);
    }
    return true;
  }

  /** Gives the machines, which must be down, empty disks for another cluster. The checkers begin again. */
  refound(id: string, founders: Membership): void {
    [this.clusterId, this.founders] = [id, founders];
    this.clusterIdBytes.set(clusterIdBytes(id));
    this.groups.clear();
    this.groups.getOrBootstrap(0, () => founders);
    for (const host of this.hosts) host.wipe();
  }

  newNode(config: NodeConfig, ports: NodePorts, _cache: ValueCache): Node {
    return new Node(config, ports);
  }

  onApplied({ reference }: WatchedGroup, entry: Entry, store: Store): void {
    if (entry.index > reference.appliedIndex) {
      reference.apply(entry, this.timeline.now);
      checkStoredAnnotations(store, reference, entry.index);
    }
    reference.spaces.checkList(entry.index, store.spaces.list);
  }

  private watch(group: GroupId, founders: Membership): WatchedGroup {
    const { plan } = this;
    const reference = new Reference(plan);
    const safety = new Safety(founders, {
      durableOf: (id) => this.host(id).disk.durableOf(group),
      everStored: (id, entry) => this.host(id).everStored(group, entry),
    });
    return {
      group,
      safety,
      reference,
      history: new ClientHistory(reference, plan.keys),
      times: new RecordedTimes(),
      level: 0,
    };
  }

  /** The ids of the machines in service. */
  get ids(): readonly NodeId[] {
    return this.hosts.map(({ id }) => id);
  }

  host(id: NodeId): Host {
    const host = this.machines[id - 1];
    assert(host !== undefined, `there is no n${id}`);
    return host;
  }

  get up(): readonly Host[] {
    return this.hosts.filter((host) => host.isUp);
  }

  /** The leader of `default`. */
  get leader(): Host | null {
    return this.leaderOf(0);
  }

  /** Of the machines that consider themselves leader of the group, the one with the highest term. */
  leaderOf(group: GroupId): Host | null {
    const termOf = ({ node }: Host): number => node?.inspect(group).term ?? 0;
    return this.leadersOf(group).sort((a, b) => termOf(b) - termOf(a))[0] ?? null;
  }

  /** All machines whose node considers itself leader, including deposed leaders that do not know it yet. */
  leadersOf(group: GroupId): Host[] {
    return this.hosts.filter(({ node }) => node?.hosts(group) === true && node.inspect(group).role.kind === "leader");
  }

  /** Proposes the feature level, if there is a leader that has not reached it. */
  raiseLevel(level: number): void {
    this.leader?.propose((writer, node) => {
      if (node.view(0).level >= level) return 0;
      writeLevel(writer, level);
      return 1;
    });
  }

  /** A machine to be hit by a fault: the leader more often than others. */
  victim(random: Random): Host {
    const { leader } = this;
    return leader !== null && happens(random, 0.4) ? leader : pick(random, this.hosts);
  }

  /** Switches a machine off permanently. */
  failPermanently(host: Host): void {
    this.disableRestart(host);
    if (host.isUp) host.crash();
  }

  /** Undoes {@link failPermanently}. */
  resume(host: Host): void {
    this.lost.delete(host.id);
    this.restart(host);
  }

  /** Starts a joining machine, with an empty disk and no knowledge of other nodes. */
  join(host: Host): void {
    if (this.hosts.includes(host)) return;
    this.hosts = [...this.hosts, host];
    host.boot();
  }

  /** Takes a removed machine out of service. Its id is never reused. */
  retire(host: Host): void {
    this.hosts = this.hosts.filter((other) => other !== host);
    this.failPermanently(host);
  }

  /** Every configuration that may be in force now, or may come into force without another request. */
  get configurations(): readonly Membership[] {
    const { configurations } = this.safety;
    const { current } = configurations;
    // Configurations that a leader has appended to its log but not yet submitted to its disk.
    const unwritten = this.up.flatMap(({ state: { log, membership } }) => {
      const hasNewerChange = log.memberships.changedIndex > current.index;
      const containsCurrent = current.index < log.firstIndex || log.matches(current);
      return hasNewerChange && containsCurrent ? [membership] : [];
    });
    return [...configurations.inEffect, ...unwritten];
  }

  /** Whether a majority is left without `lost`, in each configuration now and after the requested changes. */
  survives(lost: (host: Host) => boolean): boolean {
    const isHealthy = (id: NodeId): boolean => !lost(this.host(id));
    return this.configurations.every(
      (membership) =>
        isQuorum(membership, isHealthy) &&
        [...this.requests].every((request) => isMajority(votersAfter(membership.voters, request), isHealthy)),
    );
  }

  /** From now on the machine is not restarted when it crashes. */
  disableRestart(host: Host): void {
    this.lost.add(host.id);
  }

  onWritten(writer: Host): boolean {
    if (++this.writes !== this.plan.powerCutAtWrite) return false;
    for (const host of this.hosts) if (host !== writer && host.isUp) host.crash();
    return true;
  }

  /** Starts a machine that is down, unless it is switched off permanently. */
  restart(host: Host): void {
    if (!host.isUp && !this.lost.has(host.id)) host.boot();
  }

  onDown(host: Host): void {
    this.crashes++;
    const { electionTimeoutMs } = this.plan.limits;
    const quick = happens(this.restarts, 0.5);
    this.timeline.after(between(this.restarts, 0, electionTimeoutMs * (quick ? 0.2 : 4)), () => this.restart(host));
  }
}

/** The voters once `request` is done. */
function votersAfter(voters: readonly NodeId[], request: MembershipRequest): readonly NodeId[] {
  switch (request.kind) {
    case "add":
    case "move":
      return voters;
    case "promote":
      return [...new Set([...voters, request.id])];
    case "remove":
      return voters.filter((id) => id !== request.id);
    case "set":
      return request.voters;
    default:
      return unreachable(request);
  }
}
