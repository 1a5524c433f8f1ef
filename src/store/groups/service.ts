/** The interface of a running node for the service layer. Each callback runs exactly once, possibly synchronously. */
import type { Rules } from "../../auth/rules.ts";
import type { EventLog } from "../../events/mod.ts";
import type {
  Growth,
  CursorRange,
  ImageSource,
  KeyValueStore,
  LeaseIndex,
  RangeCursor,
  Records,
  Spaces,
  StoreMemory,
  TypeIndex,
  ValueLoad,
} from "../mod.ts";
import type { DurationHistogram } from "../../lib/collections/duration_histogram.ts";
import type { Steps } from "../../lib/async/steps.ts";
import type { GroupId, Index, NodeId, Role, Server, Term } from "../../raft/mod.ts";
import type {
  CatchUpState,
  Consistency,
  ForwardedWrites,
  GroupMetrics,
  MembershipOutcome,
  MembershipRequest,
  PeerLoad,
  ReadOutcome,
  ReadRoom,
  TransferOutcome,
  WriteOutcome,
  WriteRequest,
} from "../../driver/mod.ts";
import type { SnapshotMeta } from "../../storage/snapshots/snapshots.ts";
import type { Reservation } from "../../wire/mod.ts";
import type { NodeHealth } from "./health.ts";
import type { Integrity } from "./integrity/mod.ts";
import type { GuardedChange, GuardedOutcome } from "./removals.ts";
import type { SpaceVoters } from "./space_reconciler.ts";
import type { NodeStatus } from "./status.ts";
import type { CompactionListener, PolicyFloor } from "./store_machine.ts";

export interface NodeService {
  readonly id: NodeId;
  /** The id of the process. */
  readonly pid: number;
  readonly clusterId: string;
  readonly health: NodeHealth;
  readonly integrity: Omit<Integrity, "add" | "delete" | "afterTurn" | "receive" | "stop">;
  /** Whether this process started as a voter of a new cluster, whose first leader writes a level and a lineage. */
  readonly isFounder: boolean;
  /**
   * Why this node has not applied the floor level yet; null from then on. Until then the node is not ready, and rejects
   * every write that does not raise the level as if there were no leader, so that the write is held.
   */
  readonly floorObstacle: string | null;
  /** The events of `default` and of the node itself. */
  readonly events: EventLog;
  /** The events of one group. */
  eventsOf(group: GroupId): EventLog;
  /** The number of the newest stored response. An eviction up to that number leaves none. */
  lastStoredResponse(group: GroupId): number;
  /** This node's view of one group. Cheap enough to call for every response. */
  view(group: GroupId): GroupView;
  /** What valid `commands` would add to {@link GroupView.bytes}, as far as this node has applied the log. */
  growthBy(group: GroupId, commands: Uint8Array): Steps<Growth>;
  /** Whether the command `erase` may find something to drop. */
  hasErasableRecords(group: GroupId): boolean;
  /** How many keys the transactions in valid `commands` can visit, after other commands of `backlogBytes`. */
  scanCost(group: GroupId, commands: Uint8Array, backlogBytes: number): Steps<number>;
  /** The size of what valid `commands` will probably read. Accepts any group. */
  bytesReadBy(group: GroupId, commands: Uint8Array): number;
  /** The probable size of the responses to valid `queries`. Accepts any group. */
  responseBytesOf(group: GroupId, queries: Uint8Array): number;
  /** Starts to load the values on disk that valid `commands` will read. Null if there is nothing to wait for. */
  prefetch(group: GroupId, commands: Uint8Array): ValueLoad | null;
  /** The spaces other than `default`, as applied on this node. Each change produces a new object. */
  readonly spaces: Spaces;
  /** The cluster records, as far as this node has applied the log. */
  readonly records: Records;
  /** Whether this node is currently a member of the group. The other methods accept only hosted groups. */
  hosts(group: GroupId): boolean;
  /** The highest revision or lease id of a space whose seal this node has applied; otherwise null. Accepts any group. */
  sealOf(group: GroupId): number | null;
  /** The nodes of `reservation` that this node knows to be rid of the space: itself, and the nodes that have left. */
  clearedNodes(reservation: Reservation): readonly NodeId[];
  /** The nodes to contact for a group that this node does not host, best first. */
  locate(group: GroupId): readonly NodeId[];
  /** The access policy, as applied on this node. Each change produces a new object. */
  rules(group: GroupId): Rules;
  /** Whether the replica has caught up since this node started. The change to `current` is announced by {@link onChange}. */
  catchUpOf(group: GroupId): CatchUpState;
  /** Describes the corrupt value or log payload that the replica has found; null if it is healthy. */
  corruptionOf(group: GroupId): string | null;
  /** Whether the replica is receiving or loading a snapshot. */
  isInstallingSnapshot(group: GroupId): boolean;
  /** Whether a read waits for values from disk. */
  isReadingDisk(group: GroupId): boolean;
  policyFloorOf(group: GroupId): PolicyFloor;
  leasesOf(group: GroupId): LeaseIndex;
  /** Null unless this node leads the group. */
  typesOf(group: GroupId): TypeIndex | null;
  /** False on a new leader until it has applied the entries that precede its term. A write's check can wait for that. */
  hasAppliedEarlierTerms(group: GroupId): boolean;
  /** Whether this node leads the group and has applied the entries of all earlier leaders. */
  isEstablishedLeader(group: GroupId): boolean;
  /** Whether this node leads a space that `default` has yet to record as founded. Its writes must wait (rule G7). */
  awaitsFounding(group: GroupId): boolean;
  /** Never blocks. */
  status(group: GroupId): NodeStatus;
  /** The node's counters and timings. Never blocks. */
  metrics(group: GroupId): NodeMetrics;
  /**
   * Proposes commands as one unit: all of them land in one entry, in order. The bytes are copied before the call
   * returns, unless they are `owned`. `stamp` is the {@link Rules.stamp} under which they were authorized.
   */
  write(group: GroupId, request: WriteRequest, done: (outcome: WriteOutcome) => void): void;
  /** Null unless this node may commit what it forwards to `leader`, and so take the results from its replica (rule C6). */
  forwardedWrites(group: GroupId, leader: NodeId): Pick<ForwardedWrites, "add" | "cancel"> | null;
  /** On a leader, the last entry that it has let a follower commit. It may not have applied that entry yet. Otherwise 0. */
  announcedIndex(group: GroupId): Index;
  /** Answers `count` queries (wire/rpc_codec, already validated) at one index. The bytes must not change until `done`. */
  read(group: GroupId, request: NodeRead, done: (outcome: ReadOutcome) => void): void;
  /** Hands leadership to `to`, or to the most caught-up voter when null. Only the leader can. Ends within an election timeout. */
  transferLeader(group: GroupId, to: NodeId | null, done: (outcome: TransferOutcome) => void): void;
  /**
   * Changes voters and learners, on the leader only. With `plan`, only reports what the result would be. Completes when
   * the new configuration is committed, under any leader.
   */
  changeMembership(
    group: GroupId,
    request: MembershipRequest,
    options: { readonly plan: boolean },
    done: (outcome: MembershipOutcome) => void,
  ): void;
  /** Whether the heartbeats of another node arrive. */
  isPeerAlive(peer: NodeId): boolean;
  /** Like {@link changeMembership} for `default`, but never removes a node that a space depends on. See removals.ts. */
  changeClusterMembers(change: GuardedChange, done: (outcome: GuardedOutcome) => void): void;
  /** The committed voters of the spaces that this node leads, each confirmed by a quorum after this call. */
  confirmSpaceVoters(done: (voters: SpaceVoters) => void): void;
  /**
   * Synchronously opens a snapshot of the applied state; the caller closes it. Null if the node knows no cluster yet,
   * and while {@link GroupView.isApplying}.
   */
  openImage(group: GroupId): OpenImage | null;
  /**
   * Opens a cursor on the local replica, without authorization; the caller closes it. Null if this node has not
   * applied the revision or is out of service.
   */
  openRange(group: GroupId, range: CursorRange): RangeCursor | null;
  /**
   * Calls `listener` after each change of leader, term, readiness, configuration or seal in a group, and when this node begins or
   * ceases to host it. Changes of the access policy, cluster records and feature level count for group 0; returns how to stop that.
   */
  onChange(listener: (group: GroupId) => void): () => void;
  /** Calls `listener` after each turn in which the revision of `group` advanced. Returns a function that removes it. */
  onRevision(group: GroupId, listener: () => void): () => void;
  /** Calls `listener` just before the history is compacted to a revision. Returns a function that removes it. */
  beforeCompaction(group: GroupId, listener: CompactionListener): () => void;
  /**
   * Calls `listener` with the revision of each listing page that this node serves, except the last page. Returns a
   * function that removes it.
   */
  onPage(group: GroupId, listener: (revision: number) => void): () => void;
  /** The addresses of the cluster's nodes, from the configuration and this node's start options. */
  readonly servers: readonly Server[];
}

export interface NodeRead {
  readonly queries: Uint8Array;
  readonly count: number;
  readonly consistency: Consistency;
  /** Default: unlimited. */
  readonly room?: ReadRoom | undefined;
}

/** A snapshot of the state and its log position. */
export interface OpenImage {
  readonly meta: SnapshotMeta;
  readonly revision: number;
  readonly keys: number;
  readonly image: ImageSource;
}

export interface GroupView {
  readonly role: Role;
  readonly term: Term;
  readonly leader: NodeId | null;
  readonly revision: number;
  /** The oldest revision that can be read. */
  readonly compactedRevision: number;
  readonly appliedIndex: Index;
  /** Whether an entry with a heavy command is partly applied. Reads see the previous state until it is complete. */
  readonly isApplying: boolean;
  /** Whether a linearizable request could be served now: this node has caught up, and knows a leader that has committed in its term. */
  readonly ready: boolean;
  /** Whether this node knows that it has been removed from the cluster. */
  readonly removed: boolean;
  /** Whether the replica may have forgotten entries, and no leader has refilled it yet. */
  readonly awaitsRefill?: boolean;
  /** The feature level of the cluster, as applied on this node. See src/wire/level.ts. */
  readonly level: number;
  /** The size of the versions that a compaction could drop. */
  readonly historyBytes: number;
  /** The live keys and values, which a quota counts. */
  readonly bytes: number;
  /** The replaced keys and values that deployed prefixes keep, and the recorded types. */
  readonly keptBytes: number;
  readonly typeBytes: number;
}

/** The counters and timings of one group, for `GET /metrics`. For the node's state, see status.ts. */
export interface NodeMetrics {
  readonly counted: Pick<GroupMetrics, "leaderChanges" | "failedWrites" | "reads" | "commits" | "applies">;
  /** How long the disk took to sync each transaction, for all groups. */
  readonly syncs: DurationHistogram;
  readonly load: GroupLoad;
  /** Bytes. */
  readonly memory: StoreMemory & { readonly log: number };
  readonly changeCounts: KeyValueStore["changeCounts"];
  readonly isReceivingSnapshot: boolean;
  /** For each other node. */
  readonly peers: readonly PeerLoad[];
}

/** The load and memory use of a group. */
export interface GroupLoad {
  /** Commands of clients that wait to be committed and applied. */
  readonly pendingWrites: number;
  readonly leases: number;
}
