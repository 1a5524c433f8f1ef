/**
 * The Raft groups of a node: `default`, and the spaces listed in its directory. Groups are created, joined and dropped
 * while the node runs.
 *
 * A node must never create or join a group whose votes or entries it has discarded (rule G1). It discards only groups
 * that the directory has removed, and records the log index of that removal. After a restart, it replays the log and
 * follows the directory only from that index on. The removal is known by then, and ids are never reused.
 *
 * A founder of a space creates the group when it applies the creation, and takes part once the first configuration is
 * on disk. A node that is added later starts with an empty log when the group's leader first contacts it. A node that
 * missed both the creation and the removal, or received a snapshot instead, compares its groups with the directory.
 *
 * Any start may be on an old copy of the disk, which has no note of the groups that it lacks. The node therefore creates
 * and joins no group until it has confirmed that its directory is current. Each space that it has lost by then starts with
 * a floor (rules G7 and P18).
 *
 * If the entry that adds a node is lost with its leader and the move is then cancelled, that node keeps an unused
 * replica and forwards the requests for the space.
 */
import { EventLog } from "../../events/mod.ts";
import { assert } from "../../lib/assert.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Spaces } from "../mod.ts";
import {
  type CommitFloor,
  emptyLogEnd,
  type GroupId,
  type Index,
  type Message,
  type Millis,
  membersOf,
  newMembership,
  type NodeId,
  noMembership,
  partnerOf,
  type Restored,
  isFromLeader,
  unknownFloor,
} from "../../raft/mod.ts";
import type { NewGroup } from "../../storage/mod.ts";
import { featureLevels, type Space } from "../../wire/mod.ts";
import type { NodeConfig } from "./config.ts";
import { type CatchUpState, Group, HostedGroup, SnapshotSlots } from "../../driver/mod.ts";
import { DirectoryConfirmation } from "./directory_confirmation.ts";
import { isHolder, lostSpaces } from "./lost_spaces.ts";
import type { NodePorts } from "./ports.ts";
import { StoreMachine } from "./store_machine.ts";

/** The group of `default`. Every node hosts it, and its store holds the directory of the other spaces. */
export const groupZero: GroupId = 0;

/** How many events of each category are kept per space other than `default`. There may be thousands of spaces. */
const eventsPerSpaceMax = 128;

/**
 * The delay between the creation of a group and its first election: long enough for the other nodes to learn of the
 * space. The founding members take turns starting that election, which spreads the leaders. Milliseconds.
 */
const firstElectionMs = 25;

/**
 * The pause between batches when deleting the entries of dropped groups, so that requests take priority. Milliseconds.
 */
const deletePauseMs = 20;

/** How many groups one turn creates or drops. One entry can change thousands of spaces. */
const groupsPerTurnMax = 32;

export interface HostedGroupsPorts extends Omit<NodePorts, "timeOfDay"> {
  readonly timeOfDay: () => number;
  /** Called after each change of leader, readiness or configuration, and when a group is founded, joined or dropped. */
  readonly onChange: (group: GroupId) => void;
  readonly wake: (hosted: HostedGroup) => void;
  readonly onOpened: (hosted: HostedGroup<StoreMachine>) => void;
  readonly onDropped: (hosted: HostedGroup) => void;
}

export class HostedGroups {
  readonly zero: HostedGroup<StoreMachine>;
  private readonly groups = new Map<GroupId, HostedGroup<StoreMachine>>();
  /** `default` takes none: a node cannot join or serve the other spaces without it. */
  private readonly snapshotSlots: SnapshotSlots;
  /** The index in the directory's log at which this node last dropped a group. */
  private droppedAt: Index;
  /** The drops that are not durable yet. */
  private pendingDrops = 0;
  private cancelDeletion: () => void = () => undefined;
  /** The directory that {@link reconcile} last processed. */
  private reconciledDirectory: Spaces | null = null;
  /** The spaces with lower ids need no founding. Ids only increase. */
  private nextToBootstrap: GroupId = 1;
  /** The number of removed spaces when this node last had none of their groups. */
  private removedCount = 0;
  private readonly confirmation: DirectoryConfirmation;
  /** The first id that no earlier incarnation of this node can have hosted; null until {@link reopenLost} has run. */
  private firstNewGroup: GroupId | null = null;
  /** Set from a floor in `default` until {@link reopenLost} has run. The note of `default` keeps a floor meanwhile. */
  private mayHaveLostGroups = false;
  /** The end of the log of `default` at the start; null once {@link forgetUncreated} has run. */
  private startIndex: Index | null;
  /** The newest stored group, while the directory has yet to list it. */
  private unlistedGroup: GroupId | null;

  /** Opens all stored groups. Propagates storage errors for corrupt data. */
  constructor(
    private readonly config: NodeConfig,
    private readonly ports: HostedGroupsPorts,
  ) {
    const { storage, snapshots } = ports;
    this.snapshotSlots = new SnapshotSlots(config.limits.snapshotSlotsMax);
    const stored = storage.storedGroups();
    this.droppedAt = stored.droppedAt;
    const others = stored.groups.filter((group) => group !== groupZero);
    // Completes an interrupted drop. Without a drop, such files are newer than the log, and a rescue may need them.
    for (const group of stored.droppedAt > 0 ? snapshots.groups() : [])
      if (group !== groupZero && !others.includes(group)) snapshots.removeAllBut(group, []);
    const restored = storage.load(groupZero, config.bootstrap);
    this.zero = this.make(groupZero, restored, ports.clock.now());
    this.groups.set(groupZero, this.zero);
    this.confirmation = new DirectoryConfirmation(this.zero, ports);
    if (restored.floor !== undefined) this.suspectLoss();
    this.startIndex = this.zero.group.raft.view.log.lastIndex;
    const newest = others.reduce((a, b) => Math.max(a, b), groupZero);
    this.unlistedGroup = newest >= this.directory.nextId ? newest : null;
    this.open(others.map((group) => ({ group, bootstrap: noMembership })));
    for (const group of others) this.of(group).group.raft.staggerCampaign();
    this.deleteLeftovers(); // a crash may have interrupted the deletion
  }

  get all(): Iterable<HostedGroup<StoreMachine>> {
    return this.groups.values();
  }

  /**
   * A power cut may leave a commit note that predates a stored space. `default` is then behind, although it has applied
   * all that it knows to be committed: it would answer that the space does not exist.
   */
  catchUpOf(group: GroupId): CatchUpState {
    const { state } = this.of(group).group.catchUp;
    return state === "current" && group === groupZero && this.unlistedGroup !== null ? "behind" : state;
  }

  has(group: GroupId): boolean {
    return this.groups.has(group);
  }

  /**
   * Whether the group may accept writes (rule G7). Its own data proves the record too, which a restart without a quorum of
   * `default` may not know to be committed.
   */
  isFounded(group: GroupId): boolean {
    const space = group === groupZero ? null : this.directory.byId(group);
    if (space === null) return group === groupZero;
    if (space.holders !== null) return true;
    const { store } = this.of(group).group.machine;
    return store.revision > Math.max(1, space.firstTerm) || store.leaseIndex.count > space.firstTerm;
  }

  /**
   * Whether no leader will ever contact this node's replica. A leader began to add the node, that entry was lost with
   * the leader, and the space has since moved elsewhere. The replica is kept, because a node never rejoins a group
   * that it dropped (rule G1).
   */
  isAbandoned(group: GroupId): boolean {
    const { view } = this.of(group).group.raft;
    if (group === groupZero || view.leader !== null || view.isVoter) return false;
    const isUnwanted = this.directory.byId(group)?.voters?.includes(view.id) === false;
    return isUnwanted && !membersOf(view.committedMembership).includes(view.id);
  }

  /** Whether this node has no replica of the removed `group`, and would find none after a power cut. */
  isRidOf(group: GroupId): boolean {
    return !this.has(group) && this.pendingDrops === 0;
  }

  of(group: GroupId): HostedGroup<StoreMachine> {
    const hosted = group === groupZero ? this.zero : this.groups.get(group);
    assert(hosted !== undefined, "this node does not host the group");
    return hosted;
  }

  /** The destination group of a message. This node joins a group when its leader first sends it a message. */
  for(message: Message, now: Millis): HostedGroup | null {
    const { group } = message;
    const hosted = group === groupZero ? this.zero : this.groups.get(group);
    if (hosted !== undefined) return hosted;
    if (message.kind === "RequestLogEnd")
      this.ports.transport.send([emptyLogEnd(message, this.config.directoryNumber)]);
    const space = this.mayCreate ? this.directory.byId(group) : null;
    if (space === null) return null;
    // One of two voters cannot become leader without the vote of the replica that this node has lost.
    if (!isFromLeader(message) && this.ports.storage.hasLostGroup?.(group) !== true) return null;
    if (this.directory !== this.reconciledDirectory) return null; // this node may yet found the group; the leader retries
    this.open([this.newGroupOf(space)], now);
    return this.of(group);
  }

  /** See {@link Group.raiseFloor}. The floors of groups that had none are durable when this returns. */
  raiseFloors(floors: ReadonlyMap<GroupId, CommitFloor>): void {
    const { storage, clock, wake } = this.ports;
    if (floors.has(groupZero)) this.suspectLoss();
    storage.noteFloors?.(new Map([...floors].filter(([group]) => this.of(group).group.raft.view.floor === null)));
    for (const [group, floor] of floors) {
      this.of(group).group.raiseFloor(floor, clock.now());
      wake(this.of(group));
    }
  }

  /** Gives unknown floors to `groups`, because the whole disk may be an old copy. */
  distrust(groups: readonly GroupId[]): void {
    const floorOf = (group: GroupId): CommitFloor => {
      const { id, floor, membership } = this.of(group).group.raft.view;
      // An existing floor may know of later voters.
      return { ...unknownFloor, partner: floor === null && partnerOf(membership, id) === id ? id : null };
    };
    this.raiseFloors(new Map(groups.map((group) => [group, floorOf(group)])));
  }

  private suspectLoss(): void {
    this.mayHaveLostGroups = true;
    this.firstNewGroup = null;
    this.confirmation.reset();
    this.ports.storage.holdFloor?.(groupZero, true);
  }

  /** Creates and drops groups to match the directory. Call it after applying entries. */
  reconcile(): void {
    const { directory } = this;
    if (this.startIndex !== null) this.forgetUncreated(this.startIndex);
    if (this.unlistedGroup !== null && (this.unlistedGroup < directory.nextId || this.startIndex === null)) {
      this.unlistedGroup = null;
      this.ports.onChange(groupZero);
    }
    if (this.firstNewGroup === null) this.confirmDirectory();
    if (directory === this.reconciledDirectory || !this.hasReplayedDrops) return;
    if (!this.dropRemoved(directory)) return this.ports.wake(this.zero);
    if (!this.mayCreate) return;
    // A space that raced with the removal of this node must not accept writes on it (rule G5).
    if (this.isLeaving || this.bootstrapNew(directory)) this.reconciledDirectory = directory;
    else this.ports.wake(this.zero);
  }

  /** A new node of a cluster without spaces has nothing to confirm. */
  private confirmDirectory(): void {
    const { confirmation, directory, mayHaveLostGroups } = this;
    if (confirmation.isDone && this.hasReplayedDrops) this.reopenLost(directory);
    else if (this.zero.events.boot > 1 || directory.nextId > 1 || mayHaveLostGroups) confirmation.request();
  }

  /**
   * The creation of a space is lost for good in the copy of a running node, and after an accepted loss. Its notes must not
   * give a floor to the next space with that id. A new entry of the current term shows that the directory is complete.
   */
  private forgetUncreated(startIndex: Index): void {
    const { machine, raft } = this.zero.group;
    const { log, term, floor } = raft.view;
    const { appliedIndex } = machine;
    if (floor !== null || appliedIndex <= startIndex || appliedIndex < log.compacted.index) return;
    if (log.termAt(appliedIndex) !== term) return;
    this.startIndex = null;
    this.ports.storage.forgetGroupsFrom?.(
      Math.max(this.directory.nextId, ...[...this.groups.keys()].map((id) => id + 1)),
    );
  }

  /** Opens the spaces that this node has lost. No evidence is replaced before the floors that follow from it are durable. */
  private reopenLost(directory: Spaces): void {
    const { storage } = this.ports;
    const { id, committedMembership } = this.zero.group.raft.view;
    const missing = this.isLeaving ? [] : directory.list.filter((space) => !this.has(space.id));
    const { mayHaveLostGroups: hasEvidence } = this;
    const lost = lostSpaces(missing, { id, clusterVoters: committedMembership.voters, hasEvidence });
    // A start has judged the groups that have a note, and storage gives them a more exact floor.
    const unnoted = lost.filter(({ space }) => storage.hasLostGroup?.(space.id) !== true);
    if (!hasEvidence && unnoted.some(({ space }) => isHolder(space, id)))
      this.distrust([...this.groups.keys()].filter((group) => group !== groupZero));
    storage.noteFloors?.(new Map(unnoted.map(({ space, floor }) => [space.id, floor])));
    this.firstNewGroup = directory.nextId;
    this.open(lost.map(({ space }) => this.newGroupOf(space)));
    const withoutFloor = lost.filter(({ space }) => this.of(space.id).group.raft.view.floor === null);
    this.raiseFloors(new Map(withoutFloor.map(({ space, floor }) => [space.id, floor])));
    // A leader may have quiesced while this node ignored its messages.
    for (const { space, voters } of lost) this.of(space.id).group.raft.probe(voters);
    this.mayHaveLostGroups = false;
    storage.holdFloor?.(groupZero, false);
  }

  /** A leader that has known an earlier incarnation of this replica notices the restart only by a higher boot count. */
  private newGroupOf({ id: group, founders, firstTerm }: Space): NewGroup {
    const bootstrap = founders.includes(this.config.id) ? newMembership({ voters: founders }) : noMembership;
    const isNew = this.firstNewGroup !== null && group >= this.firstNewGroup;
    return { group, bootstrap, firstTerm, firstBoot: isNew ? 1 : this.zero.events.boot };
  }

  /** Returns false if groups are left for the next turn. */
  private dropRemoved(directory: Spaces): boolean {
    if (directory.removedCount === this.removedCount) return true;
    const removed = [...this.groups.keys()].filter((group) => directory.wasRemoved(group));
    if (removed.length > 0) this.drop(removed.slice(0, groupsPerTurnMax));
    if (removed.length > groupsPerTurnMax) return false;
    this.removedCount = directory.removedCount;
    return true;
  }

  /** Returns false if groups are left for the next turn. */
  private bootstrapNew(directory: Spaces): boolean {
    const toBootstrap: Space[] = [];
    for (; this.nextToBootstrap < directory.nextId && toBootstrap.length < groupsPerTurnMax; this.nextToBootstrap++) {
      const space = directory.byId(this.nextToBootstrap);
      if (space !== null && !this.has(space.id) && space.founders.includes(this.config.id)) toBootstrap.push(space);
    }
    this.open(toBootstrap.map((space) => this.newGroupOf(space)));
    for (const { id, founders } of toBootstrap)
      if (founders[id % founders.length] === this.config.id) this.of(id).group.raft.campaignFirst(firstElectionMs);
    return this.nextToBootstrap >= directory.nextId;
  }

  stop(): void {
    this.cancelDeletion();
    this.confirmation.reset();
    for (const hosted of this.groups.values()) hosted.stop();
  }

  private get directory(): Spaces {
    return this.zero.group.machine.store.spaces;
  }

  /** Whether the removal of this node from the cluster is committed, if only as a joint configuration. */
  private get isLeaving(): boolean {
    const { id, isRemoved, committedMembership } = this.zero.group.raft.view;
    const { voters, outgoing, learnersNext } = committedMembership;
    return isRemoved || (outgoing.includes(id) && !voters.includes(id) && !learnersNext.includes(id));
  }

  /** Whether the applied directory includes the removal of every group that this node has dropped (rule G1). */
  private get hasReplayedDrops(): boolean {
    return this.zero.group.machine.appliedIndex >= this.droppedAt;
  }

  /** Whether each space that this node lacks is new to it. */
  private get mayCreate(): boolean {
    return this.firstNewGroup !== null;
  }

  /** Opens all of `groups` with one sync. */
  private open(groups: readonly NewGroup[], now = this.ports.clock.now()): void {
    if (groups.length === 0) return;
    const restored = this.ports.storage.loadAll(groups);
    for (const [at, { group }] of groups.entries()) {
      const state = restored[at];
      assert(state !== undefined, "a group was not loaded");
      const hosted = this.make(group, state, now);
      this.groups.set(group, hosted);
      this.ports.onOpened(hosted);
      this.ports.onChange(group);
    }
  }

  private drop(groups: readonly GroupId[]): void {
    const { storage, snapshots, logger, onDropped, onChange } = this.ports;
    for (const group of groups) {
      const hosted = this.of(group);
      const name = this.reconciledDirectory?.byId(group)?.name; // unknown if a start has replayed the removal
      const { revision } = hosted.group.machine.store;
      logger.log("info", "removed space dropped", { ...(name !== undefined && { space: name }), id: group, revision });
      hosted.stop();
      this.groups.delete(group);
      onDropped(hosted);
      onChange(group);
    }
    this.droppedAt = this.zero.group.machine.appliedIndex;
    // Snapshots are deleted only after the drop is durable, when no stored state refers to them.
    this.pendingDrops++;
    storage.drop(groups, this.droppedAt, () => {
      this.pendingDrops--;
      for (const group of groups) snapshots.removeAllBut(group, []);
    });
    this.deleteLeftovers();
  }

  /** Starts deleting the entries of dropped groups in batches. */
  private deleteLeftovers(): void {
    const { clock, storage } = this.ports;
    this.cancelDeletion();
    this.cancelDeletion = clock.at(clock.now() + deletePauseMs, () => {
      if (storage.deleteLeftovers()) this.deleteLeftovers();
    });
  }

  private make(id: GroupId, restored: Restored, now: Millis): HostedGroup<StoreMachine> {
    const { config, ports } = this;
    const { storage, snapshots, transport, clock, timeOfDay, wallTime = timeOfDay } = ports;
    const clusterLevel = (): number => this.zero.group.machine.store.level;
    const isZero = id === groupZero;
    const nameOf = (): string => this.directory.byId(id)?.name ?? `${id}`; // not known before the directory is replayed
    const logger = isZero ? ports.logger : loggerOf(nameOf, ports.logger);
    const { id: node } = config;
    const { boot } = restored;
    const events = isZero
      ? new EventLog({ node, boot, space: "default", timeOfDay })
      : new EventLog({
          node,
          boot,
          timeOfDay,
          max: eventsPerSpaceMax,
          get space() {
            return nameOf();
          },
        });
    const clusterNodes = (): readonly NodeId[] | null => {
      const { floor, membership } = this.zero.group.raft.view;
      if (isZero && config.knownPeers !== undefined) return config.knownPeers()?.map((peer) => peer.id) ?? null;
      return isZero || floor === null ? membersOf(membership) : null;
    };
    const followersCommit = (): boolean => clusterLevel() >= featureLevels.followerCommits;
    const group = new Group(
      { id: node, group: id, directory: config.directoryNumber, limits: config.limits, clusterNodes, followersCommit },
      {
        restored,
        log: storage.reader(id, () => ports.wake(hosted)),
        snapshots,
        snapshotSlots: isZero ? undefined : this.snapshotSlots,
        newMachine: (context) =>
          new StoreMachine(ports.newMachine(id), config.limits, { ...context, wallTime, clusterLevel, logger }),
        random: ports.random,
        now: () => clock.now(),
        wallTime,
        logger,
        events,
        onChange: () => ports.onChange(id),
        wake: () => ports.wake(hosted),
      },
      now,
    );
    const onMembership = (): void => ports.onChange(id);
    const hosted: HostedGroup<StoreMachine> = new HostedGroup({
      id,
      group,
      events,
      storage,
      transport,
      clock,
      onMembership,
    });
    return hosted;
  }
}

/** Adds the space's name to each line, and lowers routine messages to debug level: there may be a thousand spaces. */
function loggerOf(nameOf: () => string, logger: Logger): Logger {
  return {
    ...(logger.wantsDebug !== undefined && { wantsDebug: logger.wantsDebug }),
    log: (level, event, fields) =>
      logger.log(level === "info" ? "debug" : level, event, { space: nameOf(), ...fields }),
  };
}
