/** The limits of the driver, each with its unit and its reason. */
import { assert } from "../lib/assert.ts";

export interface ReplicaLimits {
  /**
   * How long a follower waits for the leader before it starts an election. Each timeout is drawn from [1, 2] times this
   * value. Milliseconds.
   */
  readonly electionTimeoutMs: number;
  /** The same where there is no leader to lose: in a new cluster, and after a crash of the leader. Milliseconds. */
  readonly leaderlessTimeoutMs: number;
  /**
   * The upper bound of the adaptive silence timeout, in election timeouts. A leader that falls silent on a busy machine
   * must still be replaced within seconds.
   */
  readonly silenceTimeoutsMax: number;
  /** The longest an election may take before it is retried, in election timeouts. Allows for a one-second fsync. */
  readonly campaignTimeoutsMax: number;
  /** The heartbeat interval. Milliseconds, well below the election timeout. */
  readonly heartbeatMs: number;
  /**
   * How long a space's group is idle before it quiesces and stops its heartbeats. Quiescing and waking cost as many
   * messages as two heartbeat rounds, so this is short, but never reached under a stream of requests. Milliseconds.
   */
  readonly quiesceAfterMs: number;
  /**
   * How long a commit notification may wait to piggyback on the next entry. Sent alone, it costs as many messages as an
   * entry. Longer than a put takes, but too short for clients that watch a follower to notice. Milliseconds.
   */
  readonly commitNotificationMs: number;
  /**
   * How long reads wait for an earlier read's round to complete, so that they can share the next round. Each round
   * costs every node a message and a loop iteration. Longer than a round between nearby machines. Milliseconds.
   */
  readonly readRoundMs: number;
  /** If the last round had at least this many reads, new reads are batched while every loop iteration adds more. */
  readonly readsDelayedMin: number;
  /** The maximum delay for that batching: less than a round takes. Milliseconds. */
  readonly readDelayMs: number;
  /**
   * The maximum ratio between the clock rates of any two nodes, which lease reads rely on. Quartz drift and NTP
   * corrections together stay within 0.1 %. A tenth leaves a wide margin and shortens a lease only slightly.
   */
  readonly clockRatioMax: number;
  /**
   * The longest leader lease, and the shortest time for which a restarted node withholds its vote. This is a protocol
   * constant, so that leases stay safe when nodes restart with different election timeouts. Milliseconds.
   */
  readonly leaseMsMax: number;
  /** How long after the last lease read a leader keeps its lease. Without one, failover is faster. Milliseconds. */
  readonly leaseIdleMs: number;
  /** How much a lease is shortened to allow for coarse clocks. Milliseconds. */
  readonly leaseMarginMs: number;
  /** The size at which a batch is sealed. Larger batches add latency without adding throughput. Bytes. */
  readonly payloadBytesMax: number;
  /**
   * Group commit: while this many entries are uncommitted, a batch smaller than {@link batchBytesMin} stays open until
   * the next commit. With a depth of 1, a write would often wait for two round trips.
   */
  readonly uncommittedProposalsMax: number;
  /** The size from which a batch is worth its own entry. Bytes. */
  readonly batchBytesMin: number;
  /** The maximum payload of one AppendEntries. Bytes. */
  readonly appendBytesMax: number;
  /** The window of one follower: the maximum number of unacknowledged appends. */
  readonly inflightMessagesMax: number;
  /** The same window in payload bytes, which bounds what a slow follower holds in memory. */
  readonly inflightBytesMax: number;
  /**
   * The maximum uncommitted tail of the log; proposals pause beyond it (rule L12). About what a busy machine commits in
   * a fifth of a second. Bytes.
   */
  readonly uncommittedBytesMax: number;
  /**
   * The log tail kept in memory for followers that lag slightly; older entries are read from disk. Small, so that
   * entries die in the garbage collector's young generation. Bytes.
   */
  readonly tailBytesMax: number;
  /**
   * The limit on commands waiting to be proposed or applied; further commands are rejected as overloaded. The effective
   * limit is lower while latency is high. Bytes.
   */
  readonly waitingBytesMax: number;
  /** The same limit as a number of commands. */
  readonly waitingWritesMax: number;
  /**
   * The write latency above which admission is reduced: well below what people notice, and well above what a full batch
   * takes. Milliseconds.
   */
  readonly waitGoalMs: number;
  /** The limit on reads waiting for their index; further reads are rejected as overloaded. */
  readonly waitingReadsMax: number;
  /** The same limit in query bytes. */
  readonly waitingReadBytesMax: number;
  /**
   * The maximum committed payload applied in one step; a loop iteration has a few steps. Keeps a long backlog from
   * blocking heartbeats. Bytes.
   */
  readonly applyBytesMax: number;
  /**
   * How many entries the log grows by before a snapshot and compaction; this bounds startup time. Each snapshot adds up
   * to 50% random jitter, so that the nodes of a cluster do not all take one at once.
   */
  readonly snapshotEntries: number;
  /**
   * The same threshold in payload bytes, raised to the last snapshot's stored size if that is larger. Snapshots of a store that
   * does not grow thus write less than the log, and a start replays at most one and a half times the size of its
   * snapshot.
   */
  readonly snapshotSizeBytes: number;
  /**
   * Above this snapshot size, {@link snapshotEntries} grows in proportion, so that small writes do not rewrite a large
   * store every few minutes. Bytes.
   */
  readonly largeSnapshotBytes: number;
  /**
   * How much of the log is retained before a snapshot, so that a briefly absent follower does not need the snapshot.
   * Entries and bytes, whichever is less.
   */
  readonly trailingEntries: number;
  readonly trailingBytes: number;
  /**
   * How much of a snapshot one loop iteration writes, so that requests are barely delayed. A few times as much after
   * many commands were applied. Bytes.
   */
  readonly snapshotSliceBytes: number;
  /** The maximum size of a snapshot chunk: small enough not to delay heartbeats on a slow link. Bytes. */
  readonly chunkBytesMax: number;
  /** The maximum number of unacknowledged snapshot chunks per follower. */
  readonly inflightChunksMax: number;
  /** The maximum number of snapshots of one size class that the spaces of a node write, or send to one peer, at once. */
  readonly snapshotSlotsMax: number;
}

export const defaultReplicaLimits: ReplicaLimits = {
  electionTimeoutMs: 1000,
  leaderlessTimeoutMs: 400,
  silenceTimeoutsMax: 5,
  campaignTimeoutsMax: 10,
  heartbeatMs: 80,
  quiesceAfterMs: 250,
  commitNotificationMs: 5,
  readRoundMs: 5,
  readsDelayedMin: 8,
  readDelayMs: 2,
  clockRatioMax: 1.1,
  leaseMsMax: 400,
  leaseIdleMs: 60_000,
  leaseMarginMs: 5,
  payloadBytesMax: 512 * 1024,
  uncommittedProposalsMax: 4,
  batchBytesMin: 32 * 1024,
  appendBytesMax: 1024 * 1024,
  inflightMessagesMax: 256,
  inflightBytesMax: 16 * 1024 * 1024,
  uncommittedBytesMax: 16 * 1024 * 1024,
  tailBytesMax: 1024 * 1024,
  waitingBytesMax: 32 * 1024 * 1024,
  waitingWritesMax: 200_000,
  waitGoalMs: 125,
  waitingReadsMax: 100_000,
  waitingReadBytesMax: 64 * 1024 * 1024,
  applyBytesMax: 256 * 1024,
  snapshotEntries: 100_000,
  snapshotSizeBytes: 128 * 1024 * 1024,
  largeSnapshotBytes: 256 * 1024 * 1024,
  trailingEntries: 10_000,
  trailingBytes: 16 * 1024 * 1024,
  snapshotSliceBytes: 128 * 1024,
  chunkBytesMax: 64 * 1024,
  inflightChunksMax: 8,
  snapshotSlotsMax: 32,
};

/**
 * The heartbeat interval of an idle group. It is longer because wakeups are the main cost of an idle node. It still
 * fits three times into an election timeout, so that one late heartbeat causes no election, and is at most twice the
 * normal interval. Milliseconds.
 */
export function idleHeartbeatMsOf({ electionTimeoutMs, heartbeatMs }: ReplicaLimits): number {
  return Math.max(heartbeatMs, Math.min(2 * heartbeatMs, 0.3 * electionTimeoutMs));
}

/** Stops the process if the limits are inconsistent. */
export function assertLimits(limits: ReplicaLimits): void {
  assert(limits.heartbeatMs > 0, "heartbeatMs must be positive");
  assert(limits.electionTimeoutMs >= 3 * limits.heartbeatMs, "electionTimeoutMs must be at least three heartbeats");
  assert(limits.silenceTimeoutsMax >= 1, "silenceTimeoutsMax must be at least 1");
  assert(
    limits.campaignTimeoutsMax >= limits.silenceTimeoutsMax,
    "campaignTimeoutsMax must be at least silenceTimeoutsMax",
  );
  assert(limits.clockRatioMax >= 1, "clockRatioMax must be at least 1");
  assert(limits.leaseMarginMs >= 0, "leaseMarginMs must not be negative");
  assert(limits.uncommittedBytesMax >= limits.payloadBytesMax, "uncommittedBytesMax must hold one payload");
  assert(limits.uncommittedProposalsMax > 0, "uncommittedProposalsMax must be positive");
  assert(
    limits.snapshotEntries > 0 && limits.snapshotSizeBytes > 0,
    "snapshotEntries and snapshotSizeBytes must be positive",
  );
  assert(
    limits.snapshotSliceBytes > 0 && limits.chunkBytesMax > 0,
    "snapshotSliceBytes and chunkBytesMax must be positive",
  );
  assert(limits.inflightChunksMax > 0, "inflightChunksMax must be positive");
  assert(limits.snapshotSlotsMax > 0, "snapshotSlotsMax must be positive");
  assert(
    limits.inflightMessagesMax > 0 && limits.inflightBytesMax > 0,
    "inflightMessagesMax and inflightBytesMax must be positive",
  );
}
