/** The limits and timeouts that the driver passes to the core. */
import type { MembershipCodec } from "./membership.ts";
import type { AdaptiveTimeoutOptions } from "./adaptive_timeouts.ts";
import type { DirectoryNumber, GroupId, Millis, NodeId, Term } from "./types.ts";

/** The limits and timeouts of one Raft group. */
export interface RaftOptions extends AdaptiveTimeoutOptions {
  readonly id: NodeId;
  readonly group: GroupId;
  /** The number of this node's data directory. With 0, used in tests, the node is never bound. */
  readonly directory: DirectoryNumber;
  /**
   * The minimum time without a leader before an election. Each timeout is drawn from [1, 2] times this value, or is
   * longer ({@link AdaptiveTimeouts}).
   */
  readonly electionTimeoutMs: Millis;
  /** A shorter timeout for a new cluster and after a crash of the leader. Default: the election timeout. */
  readonly leaderlessTimeoutMs?: Millis;
  readonly heartbeatMs: Millis;
  /** The heartbeat interval of an idle group; default `heartbeatMs`. At most a third of the election timeout. */
  readonly idleHeartbeatMs?: Millis;
  /** How long a leader must be idle before it proposes to quiesce its group. Default: never. */
  readonly quiesceAfterMs?: Millis;
  /**
   * How long a commit notification may wait to piggyback on the next entry. Sent alone, it costs as many messages as an
   * entry.
   */
  readonly commitNotificationMs: Millis;
  /** Whether all members can commit without the leader's count (rule L16). Once true, it stays true. Default: false. */
  readonly followersCommit?: () => boolean;
  /** How long reads wait for an earlier read's round to complete before they start another round. */
  readonly readRoundMs: Millis;
  /** The maximum ratio between the clock rates of any two nodes. Only leases depend on it (rule R4). */
  readonly clockRatioMax: number;
  /** The longest lease that any leader requests. Must be equal on all nodes. Default: the election timeout. */
  readonly leaseMsMax?: Millis;
  /** How long after the last lease read a leader keeps requesting leases. Default: it always requests them. */
  readonly leaseIdleMs?: Millis;
  /** How much a lease is shortened to allow for clock granularity. */
  readonly leaseMarginMs: Millis;
  /** The maximum payload of one AppendEntries. At least one entry is always sent. */
  readonly appendBytesMax: number;
  /** The window of one follower, in appends and in payload bytes (rule L10). */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** The maximum payload that is proposed but uncommitted (rule L12). */
  readonly uncommittedBytesMax: number;
  /** The maximum payload of the log tail kept in memory. */
  readonly tailBytesMax: number;
  /** The maximum committed payload in one {@link Ready}. At least one entry is always handed out. */
  readonly applyBytesMax: number;
  /** The maximum size of a snapshot chunk. */
  readonly chunkBytesMax: number;
  /** The maximum number of snapshot chunks in flight to one follower. */
  readonly inflightChunksMax: number;
  /**
   * Asked before each transfer of a snapshot, and again in every `ready` until it returns true. Other groups may wait
   * for a transfer that has begun, so it is aborted if the follower falls silent. Default: transfers begin at once.
   */
  readonly takeTransferSlot?: (to: NodeId, bytes: number) => boolean;
  /** The members of the cluster, of which the group may have only some; null while this node cannot know them. */
  readonly clusterNodes?: () => readonly NodeId[] | null;
  /** The epoch that would begin now. Default: an epoch begins at the term that storage holds. */
  readonly currentEpoch?: () => Term;
  readonly codec: MembershipCodec;
}
