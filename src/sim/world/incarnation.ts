/** One incarnation of a node, from start to crash: a real node on a simulated machine, checked after each turn. */
import { checkKeptPasts } from "../checks/kept_pasts.ts";
import { checkOrderMemory } from "../checks/order_costs.ts";
import { checkRestoredStore } from "../checks/restored_store.ts";
import { textOf, type NodeEvent } from "../../events/mod.ts";
import type { Node, NodeLimits, NodePorts, NodeConfig } from "../../store/groups/mod.ts";
import {
  type GroupId,
  type Message,
  newMembership,
  noMembership,
  type NodeId,
  type RaftState,
  type Server,
  checkState,
  checkStep,
  type EntryId,
  type Membership,
  type StateSummary,
  summarizeState,
  type Entry,
} from "../../raft/mod.ts";
import { pick, streamOf } from "../run/random_draws.ts";
import type { ClockOwner, SimClock } from "./clock.ts";
import { ObservedStore } from "./observed_store.ts";
import { SimDatagrams } from "./datagram_transport.ts";
import { SimFrames, type SimTransport } from "./frame_transport.ts";
import type { Safety } from "../checks/safety.ts";
import type { SimNetwork } from "./network.ts";
import type { Store, ValueCache } from "../../store/mod.ts";
import type { Trace } from "../run/trace.ts";
import type { WatchedGroup, WatchedGroups } from "../checks/watched_groups.ts";
import type { SimDisk } from "./disk.ts";
import type { Plan } from "../run/plan.ts";
import type { Timeline } from "./timeline.ts";
import { SimValues } from "./values.ts";
import { check } from "../run/violation.ts";
import { featureLevels } from "../../wire/mod.ts";

/** What all machines of a run share: the plan, virtual time, the network, and the checks that watch them. */
export interface SimEnvironment {
  readonly plan: Plan;
  /** The initial configuration. A machine outside it joins later. */
  readonly founders: Membership;
  /** 32 hexadecimal digits. */
  readonly clusterId: string;
  readonly clusterIdBytes: Uint8Array;
  readonly timeline: Timeline;
  readonly trace: Trace;
  readonly network: SimNetwork;
  readonly groups: WatchedGroups;
  readonly newNode: (config: NodeConfig, ports: NodePorts, cache: ValueCache) => Node;
  /** A node has applied `entry`, and `store` holds the resulting state. */
  readonly onApplied: (watched: WatchedGroup, entry: Entry, store: Store) => void;
  /** Called with every event that a node emits. */
  readonly onEvent: (event: NodeEvent) => void;
}

/** What an incarnation needs of its machine. */
interface Machine extends ClockOwner {
  readonly id: NodeId;
  /** Counts the incarnations on this machine from 1. */
  readonly incarnations: number;
  readonly disk: SimDisk;
  /** Multiplies the election timeout of the plan. */
  readonly timeoutFactor: number;
  /** The clock that the node records in the log. */
  wallTime(): number;
  /** May throw to end the incarnation at that point. `factor` multiplies the probability. */
  maybeCutPower(factor?: number): void;
}

/** Loading a snapshot is rare and short, so a power cut is this much more likely there than at a write. */
const loadingFactor = 30;

export class Incarnation {
  readonly node: Node;
  readonly transport: SimTransport;
  readonly values: SimValues;
  private readonly checkers = new Map<GroupId, GroupChecker>();

  constructor(
    private readonly machine: Machine,
    readonly clock: SimClock,
    private readonly environment: SimEnvironment,
  ) {
    const { id, incarnations: number, disk } = machine;
    const { plan, clusterId, clusterIdBytes, network, founders, trace, timeline } = environment;
    const transportOptions = {
      self: id,
      clusterId: clusterIdBytes,
      network,
      onSend: (message: Message): void => this.onSend(message),
    };
    if (plan.datagrams === null) this.transport = new SimFrames(transportOptions);
    else {
      const datagramRandom = streamOf(plan.seed, `datagrams ${id} life ${number}`);
      const datagrams = { plan: plan.datagrams, clock, random: datagramRandom, trace };
      this.transport = new SimDatagrams({ ...transportOptions, ...datagrams });
    }
    this.values = new SimValues(disk, plan);
    this.node = environment.newNode(
      {
        id,
        cluster: "sim",
        clusterId,
        directoryNumber: disk.directoryNumber,
        version: "0.0.0",
        pid: number,
        servers: network.ids.map(serverOf), // node heartbeats go only to members that have an address
        bootstrap: founders.voters.includes(id) ? founders : noMembership,
        limits: scaleTimeouts(plan.limits, machine.timeoutFactor),
        transportKind: "simulated",
        clusterKey: null,
      },
      {
        storage: disk.open(this.values.segments),
        snapshots: disk.openSnapshots(),
        transport: this.transport,
        clock,
        timeOfDay: () => timeline.now,
        wallTime: () => machine.wallTime(),
        random: streamOf(plan.seed, `node ${id} life ${number}`),
        logger: {
          log: (_level, event, fields = {}) => trace.note(number, () => `n${id} ${event} ${JSON.stringify(fields)}`),
        },
        newMachine: (group) => this.newMachine(group),
      },
      this.values,
    );
    // Without a health monitor, the node would keep its default. The sizes hold no order, one, a few, or all.
    if (!plan.isWhole) this.node.orders.trimTo(pick(streamOf(plan.seed, `orders ${id}`), [0, 2400, 6000, 1e6, 1e6]));
    trace.note(id, () => `n${id} starts, boot ${this.node.boot}`);
    this.node.events.onEvent((event) => {
      trace.note(event.number, () => `n${id} ${textOf(event)}`);
      environment.onEvent(event);
    });
  }

  /** Checks the invariants of each of the node's groups after a turn. */
  afterTurn(): void {
    for (const [group, checker] of this.checkers) {
      if (!this.node.hasReplica(group)) continue;
      this.checkFloor(group);
      checker.afterTurn(this.node.inspect(group));
      const reason = this.node.storeOf(group).corruption?.message ?? this.node.inspect(group).log.corrupt[0];
      const isExpected = reason === undefined || this.machine.disk.hasCorruptValues || this.machine.disk.hasBitRot;
      check(isExpected, "I14", () => `n${this.machine.id} finds corruption on an intact disk: ${reason}`);
    }
    checkOrderMemory(this.node.orders);
    const { level } = this.environment.groups.of(0);
    const isAllowed = level >= featureLevels.segments || !this.values.segments.disk.isEnabled;
    check(isAllowed, "V5", () => `n${this.machine.id} uses segments, but the cluster is at level ${level}`);
    const state = this.node.inspect(0);
    this.environment.trace.note(
      state.log.lastIndex,
      () =>
        `n${this.machine.id} ${state.role.kind} in term ${state.term}: log to ${state.log.lastIndex}, commit ${state.log.commitIndex}`,
    );
  }

  /** I16: only a node whose disk has forgotten something has a floor, and that node only follows, unless its loss is accepted. */
  private checkFloor(group: GroupId): void {
    const { id, floor, role } = this.node.inspect(group);
    if (floor === null) return;
    check(this.machine.disk.hasForgotten, "I16", () => `n${id} has a floor in group ${group}, but its disk is intact`);
    const mayCampaign = floor.epoch !== undefined && role.kind !== "leader";
    check(
      role.kind === "follower" || mayCampaign,
      "I16",
      () => `n${id} is a ${role.kind} of group ${group} below its floor`,
    );
  }

  /** Checks each group against the run's records: see {@link GroupChecker.observe}. */
  observe(): void {
    for (const [group, checker] of this.checkers)
      if (this.node.hasReplica(group)) checker.observe(this.node.inspect(group));
  }

  /** Ends the node: its timers no longer fire, and it sends nothing more. */
  end(): void {
    this.clock.clear();
    this.transport.close();
  }

  private newMachine(group: GroupId): ObservedStore {
    const { groups, founders } = this.environment;
    const watched = groups.getOrBootstrap(group, () =>
      group === 0 ? founders : newMembership({ voters: this.node.spaces.byId(group)?.founders ?? [] }),
    );
    this.checkers.set(group, new GroupChecker(watched.safety));
    const { plan, timeline } = this.environment;
    const { values } = this;
    const store: ObservedStore = new ObservedStore(values, group, {
      checksSlices: !plan.isWhole,
      onApplying: (entry) => watched.reference.onApplying(entry, timeline.now),
      onApplied: (entry) => {
        this.observe();
        const { reference } = watched;
        const before = reference.store;
        this.environment.onApplied(watched, entry, store);
        if ((["pasts", "compactedRevision"] as const).some((name) => reference.store[name] !== before[name]))
          values.inspect(() => checkKeptPasts(store, reference, entry.index));
        watched.safety.applied.onApplied(entry, store.stateHash());
        watched.history.onApplied(entry.index);
        watched.times.onApplied(entry, store);
        watched.level = Math.max(watched.level, store.level);
      },
      onLoading: () => this.machine.maybeCutPower(loadingFactor),
      onRestored: (index, stateHash) => {
        watched.safety.applied.onRestored(index, stateHash);
        watched.level = Math.max(watched.level, store.level);
        if (index <= watched.reference.appliedIndex) values.inspect(() => checkRestoredStore(store, watched.reference));
      },
    });
    return store;
  }

  private onSend(message: Message): void {
    this.machine.maybeCutPower();
    const { group } = message;
    if (!this.node.hasReplica(group) || ["Pulse", "HealthReport", "Copy", "Propose"].includes(message.kind)) return;
    this.observe();
    this.environment.groups.of(group).safety.onSend(message, this.node.inspect(group).log.commitIndex);
  }
}

function scaleTimeouts(limits: NodeLimits, factor: number): NodeLimits {
  return {
    ...limits,
    electionTimeoutMs: factor * limits.electionTimeoutMs,
    heartbeatMs: Math.min(1, factor) * limits.heartbeatMs,
  };
}

/** The addresses of a machine. The simulated network routes by id alone. */
export function serverOf(id: NodeId): Server {
  return { id, replicate: `n${id}:1`, service: `n${id}:2` };
}

/** Checks the invariants of one group of one incarnation after each turn, locally and against the other nodes. */
class GroupChecker {
  /** The state at the end of the last turn, if there was one. */
  private before: StateSummary | null = null;
  private commitSeen = 0;
  /** The configuration and the bounds of the log at the last check. */
  private lastChecked: { readonly membership: Membership; readonly first: number; readonly last: EntryId } | null =
    null;

  constructor(private readonly safety: Safety) {}

  afterTurn(state: Readonly<RaftState>): void {
    checkState(state);
    if (this.before !== null) checkStep(this.before, state);
    this.before = summarizeState(state);
    this.observe(state);
    this.safety.onLeading(state);
    this.checkConfiguration(state);
  }

  /** Checks only if the configuration, the log's first index or its last term has changed, or the log has shrunk. */
  private checkConfiguration(state: Readonly<RaftState>): void {
    const { membership, log } = state;
    if (log.lastIndex > log.writtenIndex) return; // the run learns of an entry only when the disk receives it
    const { lastChecked } = this;
    const { last, firstIndex: first } = log;
    this.lastChecked = { membership, first, last };
    const isSame =
      lastChecked?.membership === membership &&
      lastChecked.first === first &&
      lastChecked.last.term === last.term &&
      lastChecked.last.index <= last.index;
    if (!isSame) this.safety.configurations.checkActiveMembership(state);
  }

  /**
   * Checks leadership and the commit index against the run's records. Called as often as possible, because the disks
   * must be correct at that very moment (I7), and because the power may fail in the middle of a turn.
   */
  observe(state: Readonly<RaftState>): void {
    if (state.role.kind === "leader") this.safety.onLeader(state);
    if (state.log.commitIndex === this.commitSeen) return;
    this.safety.onCommit(state, this.commitSeen);
    this.commitSeen = state.log.commitIndex;
  }
}
