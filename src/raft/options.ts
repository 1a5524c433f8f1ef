/** The limits and times that the driver gives the core, each with its unit. */
import type { MembershipCodec } from "./membership.ts";
import type { AdaptiveTimeoutOptions } from "./adaptive_timeouts.ts";
import type { DirectoryNumber, GroupId, Millis, NodeId } from "./types.ts";

/** The limits and times of one Raft group. */
export interface RaftOptions extends AdaptiveTimeoutOptions {
  readonly id: NodeId;
  readonly group: GroupId;
  /** That of this node's data directory. With 0, a node of tests, it is never bound to it. */
  readonly directory: DirectoryNumber;
  /** The least time without a leader before an election; each wait is drawn from [1, 2] times this, or longer ({@link AdaptiveTimeouts}). */
  readonly electionTimeoutMs: Millis;
  readonly heartbeatMs: Millis;
  /** How often heartbeats come where nothing has happened for a while; left out: as often as always. At most a third of the election timeout. */
  readonly quietHeartbeatMs?: Millis;
  /** How long a leader has nothing to do before it offers its group to rest; left out: it never does. */
  readonly restAfterMs?: Millis;
  /** How long followers may wait to hear that an entry is committed, for the next entry to tell them: it costs as many messages as an entry. */
  readonly commitNewsMs: Millis;
  /** How long reads may wait for the round of earlier ones to be answered before they begin another. */
  readonly readRoundMs: Millis;
  /** How many times as fast as another's the clock of any node may run, at most: leases trust this, and nothing else does (rule R4). */
  readonly clockRatioMax: number;
  /** The longest lease that any leader requests. Must be equal on all nodes. Default: the election timeout. */
  readonly leaseMsMax?: Millis;
  /** How long after the last lease read a leader keeps requesting leases. Default: it always requests them. */
  readonly leaseIdleMs?: Millis;
  /** How much earlier than it could a lease ends, for the grain of clocks. */
  readonly leaseMarginMs: Millis;
  /** The most payload in one AppendEntries, but always at least one entry. */
  readonly appendBytesMax: number;
  /** The window of one follower, in appends and in payload bytes (rule L10). */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** The most payload proposed and not committed (rule L12). */
  readonly uncommittedBytesMax: number;
  /** The most payload that the newest entries keep in memory. */
  readonly tailBytesMax: number;
  /** The most committed payload that one {@link Ready} hands out, but always at least one entry. */
  readonly applyBytesMax: number;
  /** The most that one message carries of a snapshot. */
  readonly chunkBytesMax: number;
  /** The most chunks of a snapshot that are on their way to one follower. */
  readonly inflightChunksMax: number;
  readonly codec: MembershipCodec;
}
