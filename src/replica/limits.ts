/** The limits of the driver, each with its unit and its reason. */
import { assert } from "../lib/assert.ts";

export interface ReplicaLimits {
  /** How long a follower hears nothing before it starts an election; each wait is drawn from [1, 2] times this. Milliseconds. */
  readonly electionTimeoutMs: number;
  /**
   * The longest that a silent peer is waited for where the machine or its peers are late, in election timeouts. Clients wait for five
   * seconds: a leader that dies on a busy machine must be replaced before.
   */
  readonly silenceTimeoutsMax: number;
  /** The longest that an election may take before the next one begins, in election timeouts: enough for disks that sync in a second. */
  readonly campaignTimeoutsMax: number;
  /** How often a leader that has nothing to send makes itself heard. Milliseconds, well below the election timeout. */
  readonly heartbeatMs: number;
  /**
   * How long nothing happens in the group of a space before it rests, which ends its heartbeats. To rest and to wake cost as many messages as
   * two rounds of those; so it begins soon after, and never under a stream of requests. Milliseconds.
   */
  readonly restAfterMs: number;
  /**
   * How long followers may wait to hear that an entry is committed, for the next entry to tell them: alone it costs as many
   * messages as an entry. Longer than a put takes, and too short to be noticed by clients that watch a follower. Milliseconds.
   */
  readonly commitNewsMs: number;
  /**
   * How long reads may wait for the round of earlier ones to be answered, to share the next round with all that come meanwhile:
   * each costs every node a message and a turn. Longer than a round takes between near machines. Milliseconds.
   */
  readonly readRoundMs: number;
  /** From so many requests in the last round on, reads wait for more as long as every turn brings some. */
  readonly readsDelayedMin: number;
  /** The most that they wait: less than a round takes. Milliseconds. */
  readonly readDelayMs: number;
  /**
   * How many times as fast as another's the clock of any node may run, at most: what reads with a lease trust. Quartz
   * and the corrections of NTP together stay within 0.1 %; a tenth is far from that, and costs a lease little.
   */
  readonly clockRatioMax: number;
  /**
   * The longest leader lease, and the shortest time for which a restarted node withholds its vote. This is a protocol
   * constant, so that leases stay safe when nodes restart with different election timeouts. Milliseconds.
   */
  readonly leaseMsMax: number;
  /** How long after the last lease read a leader keeps its lease. Without one, failover is faster. Milliseconds. */
  readonly leaseIdleMs: number;
  /** How much earlier a lease ends than it could, for clocks that are read in coarse steps. Milliseconds. */
  readonly leaseMarginMs: number;
  /** Where a batch is sealed although more commands wait: bigger ones gain no throughput and cost latency. Bytes. */
  readonly payloadBytesMax: number;
  /**
   * Group commit: while this many entries are uncommitted, a batch smaller than {@link batchBytesMin} stays open until
   * the next commit. With a depth of 1, a write would often wait for two round trips.
   */
  readonly uncommittedProposalsMax: number;
  /** Enough for an entry of its own. Bytes. */
  readonly batchBytesMin: number;
  /** The most payload that one AppendEntries carries. Bytes. */
  readonly appendBytesMax: number;
  /** The window of one follower: appends that are on their way and not acknowledged. */
  readonly inflightMessagesMax: number;
  /** The same window in payload bytes, which bounds what a slow follower holds in memory. */
  readonly inflightBytesMax: number;
  /** The uncommitted tail of the log; beyond it nothing is proposed (rule L12). What a busy machine commits in a fifth of a second. Bytes. */
  readonly uncommittedBytesMax: number;
  /** The newest entries that stay in memory for followers that lag a little; older ones are read from disk. Few, so that they die young for the collector. Bytes. */
  readonly tailBytesMax: number;
  /** Commands that wait to be proposed or to be applied; beyond it they are refused as overloaded. What is allowed at a time is less while they wait for long. Bytes. */
  readonly waitingBytesMax: number;
  /** The same in number. */
  readonly waitingWritesMax: number;
  /** How long a write may wait before less is let in: well below what people notice, well above what a full batch takes. Milliseconds. */
  readonly waitGoalMs: number;
  /** Reads that wait for their index; beyond it they are refused as overloaded. */
  readonly waitingReadsMax: number;
  /** The same in bytes of their queries. */
  readonly waitingReadBytesMax: number;
  /** The most committed payload applied at once, of which a turn has a few: a long backlog must not silence the heartbeats. Bytes. */
  readonly applyBytesMax: number;
  /**
   * How far the log grows before the store is written to a snapshot and the log compacted; each time up to half more, drawn
   * anew, so that the nodes of a cluster do not all do it at once. Entries, which bound how long a start takes.
   */
  readonly snapshotEntries: number;
  /** The same in bytes of payload. Where half of the last snapshot is more, that: so at most twice as much is written to snapshots as to the log. */
  readonly snapshotSizeBytes: number;
  /**
   * Above this snapshot size, {@link snapshotEntries} grows in proportion, so that small writes do not rewrite a large
   * store every few minutes. A leader then also retains more of its log to avoid a snapshot transfer. Bytes.
   */
  readonly largeSnapshotBytes: number;
  /** What stays in the log before a snapshot, so that a follower that was away for a moment needs none. Entries and bytes, whichever is less. */
  readonly trailingEntries: number;
  readonly trailingBytes: number;
  /** What one turn writes to a snapshot, so that requests hardly wait for it; a few times as much after it has applied many commands. Bytes. */
  readonly snapshotSliceBytes: number;
  /** What one message carries of a snapshot: small enough that it does not delay the heartbeats after it on a slow link. Bytes. */
  readonly chunkBytesMax: number;
  /** Chunks of a snapshot that are on their way to one follower and not acknowledged. */
  readonly inflightChunksMax: number;
}

export const defaultReplicaLimits: ReplicaLimits = {
  electionTimeoutMs: 400,
  silenceTimeoutsMax: 5,
  campaignTimeoutsMax: 10,
  heartbeatMs: 80,
  restAfterMs: 250,
  commitNewsMs: 5,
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
};

/**
 * How often a leader is heard where nothing happens: what an idle node costs is waking up. Still three times within an election timeout, so that
 * one late heartbeat ends no peace, and no less than half as often as under load. Milliseconds.
 */
export function quietHeartbeatMsOf({ electionTimeoutMs, heartbeatMs }: ReplicaLimits): number {
  return Math.max(heartbeatMs, Math.min(2 * heartbeatMs, 0.3 * electionTimeoutMs));
}

/** Stops the process on limits that cannot work together. */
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
  assert(
    limits.inflightMessagesMax > 0 && limits.inflightBytesMax > 0,
    "inflightMessagesMax and inflightBytesMax must be positive",
  );
}
