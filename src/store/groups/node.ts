/**
 * A node of the key-value store: runs the driver with one group per space and routes each request to its group.
 * Everything is a callback in order, so that the same code runs in a simulator.
 */
import type { Rules } from "../../auth/rules.ts";
import type { EventLog, EventData } from "../../events/mod.ts";
import type {
  Growth,
  CursorRange,
  LeaseIndex,
  TypeIndex,
  RangeCursor,
  Records,
  Spaces,
  KeyValueStore,
  ValueLoad,
} from "../mod.ts";
import { bytesReadBy, OrderCache, responseBytesOf, sealIn } from "../mod.ts";
import { DurationHistogram } from "../../lib/collections/duration_histogram.ts";
import type { Steps } from "../../lib/async/steps.ts";
import {
  type CommitFloor,
  type GroupId,
  type Index,
  isQuorumWith,
  membersOf,
  type NodeId,
  type RaftState,
  type Server,
} from "../../raft/mod.ts";
import {
  type CatchUpState,
  assertLimits,
  type Clock,
  type ForwardedWrites,
  type Group,
  type HostedGroup,
  type MembershipOutcome,
  type MembershipRequest,
  peerLoads,
  type ReadRequest,
  type TransferOutcome,
  Turns,
  type WriteOutcome,
  type WriteRequest,
  AddressBook,
} from "../../driver/mod.ts";
import type { Transport } from "../../transport/mod.ts";
import { floorLevel, type Reservation, someCommand } from "../../wire/mod.ts";
import type { NodeConfig } from "./config.ts";
import { type NodeHealth, noopHealth } from "./health.ts";
import { groupZero, HostedGroups } from "./hosted_groups.ts";
import { HolderRecorder } from "./holder_recorder.ts";
import { Integrity } from "./integrity/mod.ts";
import { QuiescentGroups } from "./quiescent_groups.ts";
import { NodeHeartbeats } from "./node_heartbeats.ts";
import type { NodePorts } from "./ports.ts";
import { type GuardedChange, type GuardedOutcome, NodeRemover } from "./removals.ts";
import type { GroupView, NodeMetrics, NodeRead, NodeService, OpenImage } from "./service.ts";
import { LeaderBalancer } from "./leader_balancer.ts";
import { SetbackDetector } from "./time_recorder.ts";
import { SpaceReconciler, type SpaceVoters } from "./space_reconciler.ts";
import { type NodeStatus, nodeStatus } from "./status.ts";
import type { CompactionListener, PolicyFloor, Pressure, StoreMachine } from "./store_machine.ts";
import type { MembershipChangeOptions } from "../../driver/mod.ts";

export class Node implements NodeService {
  readonly id: NodeId;
  readonly clusterId: string;
  readonly pid: number;
  readonly boot: number;
  health: NodeHealth = noopHealth;
  isFounder = false;
  floorObstacle: string | null = null;
  readonly integrity: Integrity;
  /** The hosted groups whose seal has been announced. */
  readonly sealedGroups = new Set<GroupId>();
  /** The health monitor sets its size. */
  readonly orders = new OrderCache(() => this.clock.now());
  private readonly options: NodeConfig;
  private readonly transport: Transport;
  private readonly clock: Clock;
  private readonly startedAt: number;
  private readonly groups: HostedGroups;
  private readonly turns: Turns;
  private readonly heartbeats: NodeHeartbeats;
  private readonly balancer: LeaderBalancer;
  private readonly reconciler: SpaceReconciler;
  private readonly holders: HolderRecorder;
  private readonly remover: NodeRemover;
  /** Whether the node hosts or has hosted a group other than `default`. */
  private hasSpaces = false;
  private readonly addresses: AddressBook;
  private readonly listeners = new Set<(group: GroupId) => void>();
  private readonly syncs = new DurationHistogram();
  /** The cluster-wide state that listeners were last notified of. */
  private announced: { readonly rules: Rules; readonly records: Records; readonly level: number } | null = null;
  private stopped = false;

  /** Loads the logs and joins consensus on the next turn. Propagates storage errors for corrupt data. */
  constructor(options: NodeConfig, ports: NodePorts) {
    assertLimits(options.limits);
    const { storage, transport, clock } = ports;
    this.id = options.id;
    this.clusterId = options.clusterId;
    this.pid = options.pid;
    this.options = options;
    this.addresses = new AddressBook(options.servers);
    this.transport = transport;
    this.clock = clock;
    this.startedAt = clock.now();
    const now = (): number => clock.now();
    const setbacks = new SetbackDetector({ now, wallTime: ports.wallTime ?? ports.timeOfDay ?? now });
    this.turns = new Turns({
      self: options.id,
      storage,
      transport,
      clock,
      groupFor: (message, now) => this.groups.for(message, now),
      piggyback: (messages, now) => this.heartbeats.piggyback(messages, now),
      afterTurn: (groups) => {
        this.groups.reconcile();
        this.announceClusterState();
        for (const { id } of groups) this.announceSeal(id);
        this.integrity.afterTurn(groups);
        if (!this.hasSpaces) return;
        for (const hosted of groups) quiescent.wakeIfMistaken(hosted);
        if (setbacks.poll()) for (const hosted of this.groups.all) this.turns.wake(hosted);
        this.balancer.afterTurn(groups);
        this.holders.afterTurn(groups);
        this.reconciler.afterTurn(groups);
        this.heartbeats.start();
        this.balancer.start();
      },
    });
    const wake = (hosted: HostedGroup): void => this.turns.wake(hosted);
    const { electionTimeoutMs } = options.limits;
    this.integrity = new Integrity({ ...ports, electionTimeoutMs, groups: () => this.groups, wake });
    this.groups = new HostedGroups(options, {
      timeOfDay: () => clock.now(),
      ...ports,
      onChange: (group) => this.notify(group),
      wake,
      onOpened: (hosted) => {
        this.monitor(hosted);
        this.turns.add(hosted);
        this.hasSpaces = true;
      },
      onDropped: (hosted) => {
        this.turns.delete(hosted);
        this.integrity.delete(hosted);
        this.sealedGroups.delete(hosted.id);
      },
    });
    this.boot = this.groups.zero.events.boot;
    storage.onPersisted = (group, seq) => {
      if (this.groups.has(group)) this.turns.onPersisted(this.groups.of(group), seq); // or it was dropped meanwhile
    };
    storage.onSynced = (elapsedMs) => this.syncs.record(elapsedMs);
    this.heartbeats = new NodeHeartbeats({
      self: this.id,
      boot: this.boot,
      directory: options.directoryNumber,
      clock,
      intervalMs: options.limits.electionTimeoutMs / 4,
      silenceMs: () => this.groups.zero.group.raft.view.silenceMs,
      peers: () => this.servers.map(({ id }) => id),
      send: (messages) => transport.send(messages),
      onLost: (peer) => {
        this.balancer.onPeersChanged();
        quiescent.onPeerLost(peer);
      },
      onReturned: (peer) => {
        this.balancer.onPeersChanged();
        quiescent.onPeerReturned(peer);
      },
    });
    const { groups } = this;
    const quiescent = new QuiescentGroups({ clock, groups, wake, isLost: (peer) => this.heartbeats.isLost(peer) });
    this.balancer = new LeaderBalancer({
      self: this.id,
      clock,
      random: ports.random,
      groups: this.groups,
      wake,
      isAlive: (id) => this.heartbeats.isAlive(id) && this.health.stalledMs(id) === 0,
    });
    this.reconciler = new SpaceReconciler({ clock, groups: this.groups, wake });
    this.holders = new HolderRecorder({
      clock,
      groups,
      send: (messages) => transport.send(messages),
      wake,
      onFounded: (group) => this.notify(group),
    });
    this.remover = new NodeRemover({
      clock,
      zero: this.groups.zero,
      change: (request, plan, done) => this.changeMembership(groupZero, request, { plan }, done),
      changeChecked: (request, done) =>
        this.changeMembership(groupZero, request, { plan: false, isChecked: true }, done),
    });
    transport.onMessage = (message) => {
      if (message.kind === "Pulse") this.heartbeats.receive(message);
      else if (message.kind === "Copy") this.integrity.receive(message);
      else if (message.kind === "Propose") this.holders.receive(message);
      else this.turns.receive(message);
    };
    transport.onPeerDown = (peer) => this.turns.onPeerDown(peer, this.groups.all);
    this.monitor(this.groups.zero);
    this.turns.add(this.groups.zero);
  }

  get servers(): readonly Server[] {
    return this.addresses.of(this.groups.zero.group.raft.view.membership);
  }

  relocate(server: Server): void {
    this.addresses.relocate(server);
    this.notify(groupZero);
  }

  view(group: GroupId): GroupView {
    const { raft, machine, ready } = this.groupOf(group);
    const { role, term, leader, isRemoved } = raft.view;
    const { store } = machine;
    const isInService = this.health.outOfService === null && this.floorObstacle === null;
    return {
      role: role.kind,
      term,
      leader,
      revision: store.revision,
      compactedRevision: store.compactedRevision,
      appliedIndex: store.appliedIndex,
      isApplying: store.isApplying,
      ready: ready && isInService && this.catchUpOf(group) === "current",
      removed: isRemoved,
      awaitsRefill: raft.view.floor !== null,
      level: store.level,
      bytes: store.dataBytes,
      keptBytes: store.keptBytes,
      typeBytes: store.typeBytes,
      historyBytes: store.historyBytes,
    };
  }

  scanCost(group: GroupId, commands: Uint8Array, backlogBytes: number): Steps<number> {
    return this.groupOf(group).machine.store.scanCost(commands, backlogBytes);
  }

  growthBy(group: GroupId, commands: Uint8Array): Steps<Growth> {
    return this.groupOf(group).machine.store.growthBy(commands);
  }

  hasErasableRecords(group: GroupId): boolean {
    return this.storeOf(group).hasErasableRecords;
  }

  prefetch(group: GroupId, commands: Uint8Array): ValueLoad | null {
    return this.storeOf(group).prefetch(commands);
  }

  bytesReadBy(group: GroupId, commands: Uint8Array): number {
    return this.hosts(group) ? this.storeOf(group).bytesReadBy(commands) : bytesReadBy(null, commands);
  }

  responseBytesOf(group: GroupId, queries: Uint8Array): number {
    return this.hosts(group) ? this.storeOf(group).responseBytesOf(queries) : responseBytesOf(null, queries);
  }

  /** Frees the compacted changes that watchers still read. */
  releaseRetained(group: GroupId): void {
    this.groupOf(group).machine.retention.releaseAll(this.clock.now());
    this.turns.wake(this.groups.of(group));
  }

  lastStoredResponse(group: GroupId): number {
    return this.storeOf(group).responses.evictionToFit(0);
  }

  isReadingDisk(group: GroupId): boolean {
    return this.groupOf(group).machine.waitingReads > 0;
  }

  get records(): Records {
    return this.groups.zero.group.machine.store.records;
  }

  get spaces(): Spaces {
    return this.groups.zero.group.machine.store.spaces;
  }

  hosts(group: GroupId): boolean {
    return this.hasReplica(group) && !this.groups.isAbandoned(group);
  }

  /** Like {@link hosts}, but includes a replica that serves no requests. */
  hasReplica(group: GroupId): boolean {
    return this.groups.has(group);
  }

  sealOf(group: GroupId): number | null {
    return group !== groupZero && this.groups.has(group) ? sealIn(this.storeOf(group).records) : null;
  }

  clearedNodes({ id: group, nodes }: Reservation): readonly NodeId[] {
    const members = membersOf(this.groups.zero.group.raft.view.committedMembership);
    return nodes.filter((id) => (id === this.id ? this.groups.isRidOf(group) : !members.includes(id)));
  }

  locate(group: GroupId): readonly NodeId[] {
    const space = this.spaces.byId(group);
    if (space === null) return [];
    const { membership } = this.groups.zero.group.raft.view;
    const ids = new Set([...(space.voters ?? membership.voters), ...space.founders]);
    return [...ids].filter((id) => id !== this.id);
  }

  get events(): EventLog {
    return this.groups.zero.events;
  }

  /** The groups that this node leads, as far as it knows. */
  get ledGroups(): readonly GroupId[] {
    return [...this.groups.all].filter(({ group }) => group.raft.view.role.kind === "leader").map(({ id }) => id);
  }

  get hostedGroups(): readonly GroupId[] {
    return [...this.groups.all].map(({ id }) => id);
  }

  /** The groups that are writing a snapshot. */
  get snapshottingGroups(): readonly GroupId[] {
    return this.hostedGroups.filter((group) => this.groupOf(group).snapshotter.isTaking);
  }

  /** The store of a group, for reading only. */
  storeOf(group: GroupId): KeyValueStore {
    return this.groupOf(group).machine.store;
  }

  /** Whether the node heartbeats of a peer arrive. Only clusters with spaces send them. */
  isPeerAlive(peer: NodeId): boolean {
    return this.heartbeats.isAlive(peer);
  }

  /** Starts to replace the applied log of a group by a snapshot. Returns false if there is no log to replace. */
  compactLog(group: GroupId): boolean {
    const { snapshotter, raft } = this.groupOf(group);
    const isStarted = snapshotter.compactLog(raft);
    this.turns.wake(this.groups.of(group));
    return isStarted;
  }

  /** See {@link Group.raiseFloor}. */
  raiseFloor(group: GroupId, floor: CommitFloor): void {
    this.groups.raiseFloors(new Map([[group, floor]]));
  }

  /** Gives every replica an unknown floor, because the disk of this node is an old copy. */
  distrustReplicas(): void {
    this.groups.distrust(this.hostedGroups);
  }

  awaitsFounding(group: GroupId): boolean {
    return !this.groups.isFounded(group) && this.inspect(group).role.kind === "leader";
  }

  eventsOf(group: GroupId): EventLog {
    return this.groups.of(group).events;
  }

  rules(group: GroupId): Rules {
    return this.groupOf(group).machine.store.rules;
  }

  catchUpOf(group: GroupId): CatchUpState {
    return this.groups.catchUpOf(group);
  }

  corruptionOf(group: GroupId): string | null {
    return this.groupOf(group).repair.corruption;
  }

  isInstallingSnapshot(group: GroupId): boolean {
    return this.hosts(group) && this.groupOf(group).isInstalling;
  }

  /** Lets an idle leader compact and evict, and a follower sample its revisions. */
  observePressure(group: GroupId, pressure: Pressure): void {
    if (this.groupOf(group).machine.observe(pressure)) this.maintain(group);
  }

  /** A leader does this whenever it applies entries. */
  private maintain(group: GroupId): void {
    this.groupOf(group).maintain();
    this.turns.wake(this.groups.of(group));
  }

  policyFloorOf(group: GroupId): PolicyFloor {
    return this.groupOf(group).machine.policyFloor;
  }

  leasesOf(group: GroupId): LeaseIndex {
    return this.groupOf(group).machine.store.leaseIndex;
  }

  typesOf(group: GroupId): TypeIndex | null {
    const { raft, machine } = this.groupOf(group);
    return raft.view.role.kind === "leader" ? machine.store.typeIndex : null;
  }

  hasAppliedEarlierTerms(group: GroupId): boolean {
    return this.groupOf(group).hasAppliedEarlierTerms;
  }

  isEstablishedLeader(group: GroupId): boolean {
    const { raft, machine } = this.groupOf(group);
    const { role, log, term } = raft.view;
    const isLoaded = machine.appliedIndex >= log.compacted.index;
    return role.kind === "leader" && isLoaded && log.termAt(machine.appliedIndex) === term;
  }

  status(group: GroupId): NodeStatus {
    const status = nodeStatus({
      options: this.options,
      group,
      boot: this.boot,
      startedAt: this.startedAt,
      now: this.clock.now(),
      raft: this.groupOf(group).raft.view,
      machine: this.groupOf(group).machine,
      servers: this.servers,
      counters: this.transport.counters,
      counted: this.groupOf(group).metrics,
    });
    return group === groupZero ? { ...status, health: this.health.status(), scrub: this.integrity.status() } : status;
  }

  metrics(group: GroupId): NodeMetrics {
    const { metrics, pendingWrites, machine, raft } = this.groupOf(group);
    const peers = this.servers.flatMap(({ id }) => (id === this.id ? [] : [id]));
    const { log, role } = raft.view;
    return {
      counted: metrics,
      syncs: this.syncs,
      load: { pendingWrites, leases: machine.leases.size },
      memory: { ...machine.store.memory, log: log.memoryBytes },
      changeCounts: machine.store.changeCounts,
      isReceivingSnapshot: role.kind === "follower" && role.receiving !== null,
      peers: peerLoads(peers, raft.view, this.transport),
    };
  }

  /** The core's own state, for the invariants of the simulator; not to be changed. */
  inspect(group: GroupId): Readonly<RaftState> {
    return this.groupOf(group).raft.view;
  }

  write(group: GroupId, request: WriteRequest, done: (outcome: WriteOutcome) => void): void {
    if (this.floorObstacle !== null && !someCommand(request.commands, ({ kind }) => kind === "level"))
      return done({ kind: "notApplied", reason: "noLeader", leader: null });
    if (this.awaitsFounding(group)) return done({ kind: "notApplied", reason: "noLeader", leader: null });
    if (group === groupZero) this.remover.onWrite(request.commands);
    this.groupOf(group).write(request, done);
    this.turns.wake(this.groups.of(group));
  }

  forwardedWrites(group: GroupId, leader: NodeId): ForwardedWrites | null {
    if (!this.hosts(group)) return null;
    const { raft, forwarded } = this.groupOf(group);
    const { view } = raft;
    return view.options.followersCommit?.() === true && view.isVoter && isQuorumWith(view, leader) ? forwarded : null;
  }

  announcedIndex(group: GroupId): Index {
    const { role } = this.inspect(group);
    return role.kind === "leader" ? role.announcedIndex : 0;
  }

  read(group: GroupId, request: NodeRead, done: ReadRequest["done"]): void {
    if (this.health.outOfService !== null) return done({ kind: "notApplied", reason: "stopping", leader: null });
    const { queries, count, room, consistency } = request;
    this.groupOf(group).read({ queries, count, room, done }, consistency);
    this.turns.wake(this.groups.of(group));
  }

  transferLeader(group: GroupId, to: NodeId | null, done: (outcome: TransferOutcome) => void): void {
    this.groupOf(group).transferLeader(to, this.clock.now(), done);
    this.turns.wake(this.groups.of(group));
  }

  changeMembership(
    group: GroupId,
    request: MembershipRequest,
    options: Pick<MembershipChangeOptions, "plan" | "isChecked">,
    done: (outcome: MembershipOutcome) => void,
  ): void {
    this.groupOf(group).changeMembership({ request, servers: this.servers, ...options }, this.clock.now(), done);
    this.turns.wake(this.groups.of(group));
  }

  changeClusterMembers(change: GuardedChange, done: (outcome: GuardedOutcome) => void): void {
    this.remover.step(change, done);
  }

  confirmSpaceVoters(done: (voters: SpaceVoters) => void): void {
    this.reconciler.confirmVoters(done);
  }

  openImage(group: GroupId): OpenImage | null {
    const meta = this.health.outOfService === null ? this.groupOf(group).snapshotMeta() : null;
    const { store } = this.groupOf(group).machine;
    return meta === null ? null : { meta, revision: store.revision, keys: store.keyCount, image: store.image() };
  }

  openRange(group: GroupId, range: CursorRange): RangeCursor | null {
    return this.health.outOfService === null ? this.groupOf(group).machine.openRange(range) : null;
  }

  onChange(listener: (group: GroupId) => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  onRevision(group: GroupId, listener: () => void): () => void {
    const { revisionListeners } = this.groupOf(group).machine;
    revisionListeners.add(listener);
    return () => void revisionListeners.delete(listener);
  }

  beforeCompaction(group: GroupId, listener: CompactionListener): () => void {
    const { compactionListeners } = this.groupOf(group).machine;
    compactionListeners.add(listener);
    return () => void compactionListeners.delete(listener);
  }

  onPage(group: GroupId, listener: (revision: number) => void): () => void {
    const { pageListeners } = this.groupOf(group).machine;
    pageListeners.add(listener);
    return () => void pageListeners.delete(listener);
  }

  /** Records an event that originates outside the node. */
  emit(event: EventData): void {
    this.groups.zero.group.emit(event);
  }

  /** Completes all pending requests and stops participating. The caller then closes the storage and the transport. */
  stop(): void {
    if (this.stopped) return;
    this.stopped = true;
    this.turns.stop();
    this.heartbeats.stop();
    this.balancer.stop();
    this.reconciler.stop();
    this.holders.stop();
    this.groups.stop();
    this.integrity.stop();
    this.remover.stop();
    this.notify(groupZero);
  }

  private monitor(hosted: HostedGroup<StoreMachine>): void {
    const { id } = hosted;
    const { machine, snapshotter } = hosted.group;
    this.integrity.add(hosted);
    machine.orders = this.orders;
    machine.onApplied = (entry) => this.health.onApplied(id, entry);
    machine.onReleased = (memory) => this.health.onReleased(memory);
    machine.compactor.historyBytesMax = () => this.health.roomOf(id).historyBytesMax;
    machine.evictor.bytesMax = () => this.health.roomOf(id).responseBytesMax;
    snapshotter.hasRoom = () => this.health.hasRoomForSnapshot(id);
  }

  private groupOf(group: GroupId): Group<StoreMachine> {
    return this.groups.of(group).group;
  }

  private announceClusterState(): void {
    const { rules, records, level } = this.groups.zero.group.machine.store;
    const { announced } = this;
    if (announced?.rules === rules && announced.records === records && announced.level === level) return;
    this.announced = { rules, records, level };
    this.storeOf(groupZero).onLevel(level);
    if (level >= floorLevel) this.floorObstacle = null;
    // The spaces that this node leads record their first time.
    if (level > (announced?.level ?? level))
      for (const group of this.ledGroups) if (group !== groupZero) this.maintain(group);
    if (announced !== null || level > 0) this.notify(groupZero);
  }

  private announceSeal(group: GroupId): void {
    if (this.sealOf(group) === null || this.sealedGroups.has(group)) return;
    this.sealedGroups.add(group);
    this.notify(group);
  }

  private notify(group: GroupId): void {
    for (const listener of [...this.listeners]) listener(group);
  }
}
