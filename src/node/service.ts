/** What a running node offers to the service port. Callbacks come later or at once, each exactly once. */
import type { EventLog } from "../events/mod.ts";
import type { GroupId, Index, NodeId, Role, Server, Term } from "../raft/mod.ts";
import type { Rules } from "../auth/rules.ts";
import type { CursorRange, ImageSource, RangeCursor, Records, Spaces } from "../kv/mod.ts";
import type { SnapshotMeta } from "../storage/snapshots.ts";
import type {
  Consistency,
  MembershipOutcome,
  MembershipRequest,
  ReadOutcome,
  TransferOutcome,
  WriteOutcome,
  WriteRequest,
} from "../replica/mod.ts";
import type { NodeMetrics } from "./metrics.ts";
import type { GuardedChange, GuardedOutcome } from "./removals.ts";
import type { SpaceVoters } from "./space_reconciler.ts";
import type { NodeStatus } from "./status.ts";
import type { NodeHealth } from "./health.ts";

export interface NodeService {
  readonly id: NodeId;
  readonly health: NodeHealth;
  /** What this node tells of what it does, in the group of `default` and besides. */
  readonly events: EventLog;
  /** The same of what it does in one group. */
  eventsOf(group: GroupId): EventLog;
  /** This node's view of one group, cheap enough to ask for with every answer. */
  view(group: GroupId): GroupView;
  /** How many bytes valid `commands` would add to {@link GroupView.bytes}, as far as this node has applied the log. */
  growthBy(group: GroupId, commands: Uint8Array): number;
  /** The spaces of the cluster besides `default`, as far as this node has applied the log. Another object after each change. */
  readonly spaces: Spaces;
  /** The cluster records, as far as this node has applied the log. */
  readonly records: Records;
  /** Whether this node is a member of the group now: the other methods take no group that it does not host. */
  hosts(group: GroupId): boolean;
  /** The nodes to ask for a group that this one does not host, the best first. */
  whereIs(group: GroupId): readonly NodeId[];
  /** Who may do what, as far as this node has applied the log. Another object after each change. */
  rules(group: GroupId): Rules;
  /** Answers at once. */
  status(group: GroupId): NodeStatus;
  /** What this node has counted and timed. Never waits, either. */
  metrics(group: GroupId): NodeMetrics;
  /**
   * Proposes commands as one unit: all of them land in one entry, in order. The bytes are copied before the call
   * returns, unless they are `owned`. `stamp` is the {@link Rules.stamp} under which they were authorized.
   */
  write(group: GroupId, request: WriteRequest, done: (outcome: WriteOutcome) => void): void;
  /** Answers `count` queries (wire/rpc_codec, already validated) at one index. The bytes must not change until `done`. */
  read(
    group: GroupId,
    request: { readonly queries: Uint8Array; readonly count: number; readonly consistency: Consistency },
    done: (outcome: ReadOutcome) => void,
  ): void;
  /** Hands leadership to `to`, or to the most caught-up voter when null. Only the leader can. Ends within an election timeout. */
  transferLeader(group: GroupId, to: NodeId | null, done: (outcome: TransferOutcome) => void): void;
  /**
   * Changes voters and learners. Only the leader can. With `plan` it only says what the result would be. Ends when
   * the new configuration is committed, under whichever leader.
   */
  changeMembership(
    group: GroupId,
    request: MembershipRequest,
    options: { readonly plan: boolean },
    done: (outcome: MembershipOutcome) => void,
  ): void;
  /** Like {@link changeMembership} for `default`, but never removes a node that a space depends on. See removals.ts. */
  changeClusterMembers(change: GuardedChange, done: (outcome: GuardedOutcome) => void): void;
  /** The committed voters of the spaces that this node leads, each confirmed by a quorum after this call. */
  confirmSpaceVoters(done: (voters: SpaceVoters) => void): void;
  /**
   * Opens an image of the whole state that this node has applied, at once; the caller closes it. Null where nothing of a
   * cluster is known yet, and while {@link GroupView.isApplying}.
   */
  openImage(group: GroupId): OpenImage | null;
  /**
   * Opens a cursor on the local replica, without authorization; the caller closes it. Null if this node has not
   * applied the revision or is out of service.
   */
  openRange(group: GroupId, range: CursorRange): RangeCursor | null;
  /**
   * Calls `listener` after each change of leader, term, readiness or configuration in a group, and when this node begins or
   * ceases to host it. Changes of the access policy, cluster records and feature level count for group 0; returns how to stop that.
   */
  onChange(listener: (group: GroupId) => void): () => void;
  /** Calls `listener` after each turn in which the store of `group` got newer; returns how to stop that. */
  onRevision(group: GroupId, listener: () => void): () => void;
  /** Calls `listener` just before the history is compacted to a revision. Returns a function that removes it. */
  beforeCompaction(group: GroupId, listener: (revision: number) => void): () => void;
  /** Calls `listener` for each page of a listing that this node answered and others follow, with their revision; returns how to stop that. */
  onPage(group: GroupId, listener: (revision: number) => void): () => void;
  /** Where the nodes of the cluster listen, as its configuration and this node's own start say. */
  readonly servers: readonly Server[];
  /** Overrides the addresses of another member until this node stops. */
  relocate(server: Server): void;
}

/** A state, and where in the log it stands. */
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
  readonly appliedIndex: Index;
  /** Whether an entry with a heavy command is applied in part: until the rest is, the state before it shows. */
  readonly isApplying: boolean;
  /** Whether a linearizable request could be served now: a leader is known and it has committed in its term, as far as this node knows. */
  readonly ready: boolean;
  /** Whether this node has left the cluster for good, as far as it knows. */
  readonly removed: boolean;
  /** The level that the cluster has agreed on, as far as this node has applied the log: see src/wire/level.ts. */
  readonly level: number;
  /** What its keys have, with their values. */
  readonly bytes: number;
}
