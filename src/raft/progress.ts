/**
 * The leader's view of one follower, and how it replicates to it: one append at a time while probing, pipelined once
 * the logs match, and by snapshot if the needed entries are compacted.
 */
import { assert } from "../lib/assert.ts";
import { Inflights } from "./inflights.ts";
import type { ChunkWindow } from "./chunk_window.ts";
import type { DirectoryNumber, Index, Millis } from "./types.ts";

/** The backoff after a rejected snapshot doubles at most this many times. */
const rejectionDoublingsMax = 6;
/** The stall timeout of a snapshot transfer doubles at most this many times. */
const stallDoublingsMax = 4;

export class Progress {
  /**
   * - `probe`: the point where the logs diverge is unknown; one append at a time.
   * - `replicate`: appends are pipelined within the window.
   * - `snapshot`: the next entry is compacted; no appends are sent until the follower reaches the start of the log.
   */
  state: "probe" | "replicate" | "snapshot" = "probe";
  /** Known to be durable on the follower. Never decreases within a session (rule L7). */
  matchIndex: Index = 0;
  /** Everything between matchIndex and nextIndex is in flight. Invariant: matchIndex < nextIndex. */
  nextIndex: Index;
  /** Whether the single append of `probe` is in flight. */
  probeSent = false;
  readonly inflights: Inflights;
  /** The snapshot being sent: always in the state `snapshot`, and in the other states only for a repair. */
  sending: ChunkWindow | null = null;
  /** Whether the follower's latest heartbeat response reported corruption. */
  needsRepair = false;
  /** Whether the follower has responded to a heartbeat since it started. */
  hasReportedHealth = false;
  /** The entry that the snapshot for the current repair attempt must cover; 0 if there is no attempt. */
  repairIndex: Index = 0;
  /** The commit index that was last sent to the follower. */
  commitIndexSent: Index = 0;
  /** The last entry that the leader has announced to this incarnation as stored (rule L16). */
  announcedIndex: Index = 0;
  /** The last entry that the follower has reported as counted, or that an earlier incarnation may have counted (rule R10). */
  countedIndex: Index = 0;
  /** The last entry with a write that the follower has forwarded. */
  awaitedIndex: Index = 0;
  /** Echoed by the follower. Responses from other sessions are ignored (rule L11). */
  session: number;
  /** The follower's data directory; 0 until it has responded to or voted for this leader (rule P13). */
  directory: DirectoryNumber;
  /** Whether the follower cannot read the entry after `matchIndex` until it is upgraded (rule X4). */
  cannotRead = false;
  /** The earliest time for the next snapshot, after the follower has rejected one. */
  snapshotRetryAt: Millis = 0;
  private snapshotsRejected = 0;
  private snapshotsStalled = 0;
  /** {@link ChunkWindow.resendChecks} of the last snapshot that stalled. */
  resendChecks = 1;
  /** Whether the follower's last message came from a directory other than its bound one, and so was ignored. */
  isDirectoryRejected = false;
  /** The follower's incarnation; 0 until its first response. */
  boot = 0;
  /** The highest index that earlier incarnations acknowledged in this term. Its disk must still have it (rule P13). */
  private promisedIndex: Index = 0;
  /** Whether the follower lost acknowledged entries. Its responses are then ignored, as it has lost its votes too. */
  hasReverted = false;
  /** When the follower last responded in this term. */
  contactAt: Millis;
  /** Whether the follower has been silent for too long and `peer-lost` was emitted. */
  isLost = false;
  /** The latest round in which the follower agreed to quiesce. */
  quiesceRound = 0;
  /** The latest heartbeat round that the follower acknowledged (rule R2). */
  ackedRound = 0;
  /** The heartbeat round-trip time in milliseconds; null until measured. */
  rttMs: number | null = null;
  /** The round being timed, or 0. Only one is timed at once, although a slow link has several in flight. */
  private timedRound = 0;
  private timedRoundSentAt: Millis = 0;
  /** When a heartbeat response last triggered a stall check. */
  private stallCheckedAt: Millis;
  /** `matchIndex` at that check. If it is unchanged at the next check, the window is presumed lost. */
  private matchIndexAtLastCheck: Index = -1;

  constructor(options: {
    readonly nextIndex: Index;
    readonly session: number;
    readonly directory: DirectoryNumber;
    readonly now: Millis;
    readonly inflightMessagesMax: number;
    readonly inflightBytesMax: number;
  }) {
    this.nextIndex = options.nextIndex;
    this.session = options.session;
    this.directory = options.directory;
    this.contactAt = options.now;
    this.stallCheckedAt = options.now;
    this.inflights = new Inflights(options.inflightMessagesMax, options.inflightBytesMax);
  }

  /** Called when the heartbeat of `round` is sent. */
  onHeartbeatSent(round: number, now: Millis): void {
    if (this.timedRound > 0) return;
    this.timedRound = round;
    this.timedRoundSentAt = now;
  }

  /** Called when the follower acknowledges the heartbeat of `round`. */
  onRoundAcked(round: number, now: Millis): void {
    if (round > this.ackedRound) this.ackedRound = round;
    if (this.timedRound === 0 || round < this.timedRound) return;
    // If a later round was acknowledged first, the timed response is lost or late.
    if (round === this.timedRound) this.rttMs = now - this.timedRoundSentAt;
    this.timedRound = 0;
  }

  /** The follower has installed a snapshot, or has restarted. Ends the transfer of its repair. */
  endRepair(): void {
    this.needsRepair = false;
    this.repairIndex = 0;
    if (this.state !== "snapshot") this.sending = null;
    this.resetSnapshotBackoff();
  }

  /** Whether sending appends is paused. */
  get paused(): boolean {
    if (this.hasReverted || this.cannotRead) return true;
    return this.state === "replicate" ? this.inflights.full : this.probeSent || this.state === "snapshot";
  }

  /** An append of `count` entries, ending at `lastIndex`, was handed out. */
  onSent(sent: { readonly count: number; readonly lastIndex: Index; readonly bytes: number }): void {
    assert(!this.paused, "sent to a paused follower");
    if (this.state === "probe") {
      this.probeSent = true;
      return;
    }
    if (sent.count === 0) return;
    this.nextIndex = sent.lastIndex + 1;
    this.inflights.add({ lastIndex: sent.lastIndex, bytes: sent.bytes });
  }

  /**
   * The follower has everything up to `index`, and the leader's log starts at `firstIndex`. Returns whether
   * `matchIndex` advanced. Any acknowledgement that reaches the start of the log ends a snapshot transfer (rule S6).
   */
  onAccepted(index: Index, firstIndex: Index): boolean {
    this.probeSent = false;
    const hasAdvanced = index > this.matchIndex;
    if (hasAdvanced) this.matchIndex = index;
    if (this.state === "snapshot") {
      if (this.matchIndex + 1 < firstIndex) return hasAdvanced;
      this.becomeProbe(this.matchIndex + 1);
    }
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1);
    this.inflights.freeTo(this.matchIndex);
    // Only a response that reaches the probed index ends a probe. An older duplicate proves nothing about it.
    if (this.state === "probe" && index >= this.nextIndex - 1) this.becomeReplicate();
    return hasAdvanced;
  }

  /**
   * The follower rejected an append after `previousIndex`; `agreeIndex` is the last entry that may still match. Returns
   * false for a stale rejection (rule L8).
   */
  onRejected(rejected: { readonly previousIndex: Index; readonly agreeIndex: Index }): boolean {
    if (rejected.previousIndex <= this.matchIndex || this.state === "snapshot") return false;
    if (this.state === "probe" && rejected.previousIndex !== this.nextIndex - 1) return false;
    if (rejected.previousIndex >= this.nextIndex) return false;
    this.becomeProbe(Math.max(this.matchIndex + 1, Math.min(rejected.previousIndex, rejected.agreeIndex + 1)));
    return true;
  }

  /**
   * A heartbeat response shows that the connection works, so a lost probe may be resent. Returns whether the
   * `replicate` window has not moved since the last check, in which case all of it may be lost. Checks at most twice
   * per `heartbeatMs`: reads trigger many more rounds, and appends that are merely in flight must not be resent for
   * each.
   */
  onHeartbeatResponse({ now, heartbeatMs }: { readonly now: Millis; readonly heartbeatMs: Millis }): boolean {
    if (now - this.stallCheckedAt < heartbeatMs / 2) return false;
    this.stallCheckedAt = now;
    this.probeSent = false;
    this.sending?.checkStall();
    const stuck = this.inflights.length > 0 && this.matchIndexAtLastCheck === this.matchIndex;
    this.matchIndexAtLastCheck = this.matchIndex;
    return stuck;
  }

  /** The follower has everything up to `index` but cannot read the next entry. Stops sending to this incarnation. */
  onUnreadable(index: Index): void {
    if (index !== this.matchIndex || this.state === "snapshot") return;
    this.becomeProbe(index + 1);
    this.cannotRead = true;
  }

  /** The log now starts at `firstIndex`. Probes to find out whether the follower needs compacted entries. */
  onCompacted(firstIndex: Index): void {
    if (this.state !== "snapshot" && this.nextIndex < firstIndex) this.becomeProbe(firstIndex);
  }

  /** In this incarnation, the follower has no entry after `lastIndex` that could match ours. */
  onConflictHint(lastIndex: Index): void {
    // Ignore this incarnation's acknowledgements here: earlier rejections may still be in flight.
    if (lastIndex < this.promisedIndex) this.hasReverted = true;
  }

  /** The follower restarted. Responses from earlier incarnations are ignored from now on (rule L11). */
  onRestarted(restarted: { readonly boot: number; readonly session: number; readonly firstIndex: Index }): void {
    const nextIndex = Math.max(this.matchIndex + 1, restarted.firstIndex);
    this.boot = restarted.boot;
    this.promisedIndex = Math.max(this.promisedIndex, this.matchIndex);
    this.session = restarted.session;
    this.matchIndex = 0;
    this.commitIndexSent = 0;
    this.countedIndex = Math.max(this.countedIndex, this.announcedIndex);
    this.announcedIndex = 0;
    this.cannotRead = false;
    this.hasReportedHealth = false;
    this.endRepair();
    this.snapshotRetryAt = 0;
    this.becomeProbe(nextIndex);
  }

  /** Starts a snapshot transfer, because the entries that the follower needs are compacted. */
  becomeSnapshot(sending: ChunkWindow): void {
    assert(this.matchIndex <= sending.snapshot.index, "sends a snapshot that the follower's log already covers");
    this.state = "snapshot";
    this.sending = sending;
    this.probeSent = false;
    this.nextIndex = sending.snapshot.index + 1;
    this.inflights.clear();
  }

  /** Aborts the transfer. The next one uses a new session and starts at offset 0 (rule S5). */
  abortSnapshot(session: number): void {
    assert(this.sending !== null, "gave up a snapshot while none was sent");
    this.sending = null;
    this.repairIndex = 0;
    this.session = session;
    this.commitIndexSent = 0;
    this.becomeProbe(this.matchIndex + 1);
  }

  /**
   * The follower discarded the data it had received, perhaps because it cannot read it. Backs off exponentially, so
   * that a repeatedly rejected snapshot does not saturate the network.
   */
  onSnapshotRejected({
    session,
    now,
    waitMs,
  }: {
    readonly session: number;
    readonly now: Millis;
    readonly waitMs: Millis;
  }): void {
    this.abortSnapshot(session);
    this.snapshotRetryAt = now + waitMs * 2 ** Math.min(this.snapshotsRejected, rejectionDoublingsMax);
    this.snapshotsRejected++;
  }

  /** The transfer made no progress for {@link stallMs}. */
  onSnapshotStalled(session: number): void {
    this.resendChecks = this.sending?.resendChecks ?? 1;
    this.abortSnapshot(session);
    this.snapshotsStalled++;
  }

  /**
   * How long a transfer may stall before it restarts, in milliseconds. Starts at `minMs` and doubles after each
   * stalled transfer, because a single chunk may take longer on a slow connection.
   */
  stallMs(minMs: Millis): Millis {
    return minMs * 2 ** Math.min(this.snapshotsStalled, stallDoublingsMax);
  }

  private resetSnapshotBackoff(): void {
    this.snapshotsRejected = 0;
    this.snapshotsStalled = 0;
    this.resendChecks = 1;
  }

  private becomeReplicate(): void {
    if (!this.needsRepair) this.resetSnapshotBackoff();
    this.state = "replicate";
    this.nextIndex = this.matchIndex + 1;
    this.inflights.clear();
  }

  private becomeProbe(nextIndex: Index): void {
    assert(nextIndex > this.matchIndex, "probes entries that are known to match");
    if (this.state === "snapshot") this.sending = null;
    this.state = "probe";
    this.probeSent = false;
    this.nextIndex = nextIndex;
    this.inflights.clear();
  }
}
