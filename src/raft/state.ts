/**
 * What the roles share: term and vote, log and output. {@link send} is the one place that decides what waits for the
 * disk.
 */
import { assert, unreachable } from "../lib/assert.ts";
import type { EventContent, EventData } from "../events/mod.ts";
import type { Random } from "../lib/random.ts";
import type { Log } from "./log.ts";
import { isUpToDate } from "./log_order.ts";
import { directoryOf, isVoter } from "./membership.ts";
import type { InstallSnapshot, Message, RequestPreVote } from "./message.ts";
import type { RaftOptions } from "./options.ts";
import { AdaptiveTimeouts } from "./adaptive_timeouts.ts";
import type { ChunkRequest, ReadState } from "./ready.ts";
import type { RoleState } from "./roles.ts";
import type {
  CommitFloor,
  DirectoryNumber,
  EntryId,
  GroupId,
  HardState,
  Index,
  Membership,
  Millis,
  NodeId,
  SnapshotInfo,
  Term,
} from "./types.ts";

/** How long a leader waits for its disk, in campaign timeouts. No working disk takes that long for a write. */
const diskStallTimeouts = 2;
/** Heartbeats slow down after this many idle election timeouts. */
const idleTimeouts = 2;

export class RaftState {
  term: Term;
  vote: NodeId | null;
  role: RoleState;
  /** The time of the input being handled. Monotonic. */
  now: Millis;
  /** When a non-leader campaigns. Never before `voteAllowedAt`, except in a leadership transfer. */
  electionDeadline: Millis = 0;
  /** Timeouts adapted to recent delays of this node, its disk and its peers. */
  readonly timeouts: AdaptiveTimeouts;
  /** The last message from a leader, used to measure the delay of that leader's next message. */
  readonly lastLeaderContact: { from: NodeId; term: Term; at: Millis } = { from: 0, term: 0, at: 0 };
  /** Whether the election was postponed because this node ran late. Allowed once per timer reset. */
  private wasPostponed = false;
  /**
   * Until this time the node ignores candidates and their terms (rule E2): an election timeout after it last heard a
   * leader of any term, or earlier if that leader is down. Invariant: leasedUntil <= voteAllowedAt.
   */
  voteAllowedAt: Millis;
  /** The end of every lease that this node may have granted, even before a restart (rules R4 and R6). Only rises. */
  leasedUntil: Millis;
  /** Pre-vote requests received before `voteAllowedAt`, by candidate. Answered at that time, unless a leader appears. */
  readonly preVotesWaiting = new Map<NodeId, RequestPreVote>();
  /** Messages that do not depend on our disk. */
  messages: Message[] = [];
  /** Messages held until everything written so far is durable. */
  heldMessages: Message[] = [];
  /** Resolved reads not yet handed out. */
  reads: ReadState[] = [];
  /** The last entry that this incarnation has committed as a follower by counting its copies (rule L16). */
  countedIndex: Index = 0;
  /** Chunks to read and send, and chunks to store, not yet handed out. */
  chunkRequests: ChunkRequest[] = [];
  chunks: InstallSnapshot[] = [];
  /** Events not yet handed out. */
  events: EventContent[] = [];
  /** The newest durable snapshot. Invariant: it covers all compacted entries. */
  snapshot: SnapshotInfo | null = null;
  /** Whether that snapshot is corrupt. No snapshot is sent until it is replaced (rule P12). */
  snapshotIsCorrupt = false;
  /** Whether the state machine or a log payload is corrupt, until a snapshot is installed. See src/raft/repair.ts. */
  needsRepair = false;
  /** Set while this node may lack something that it has acknowledged. See src/raft/commit_floor.ts. */
  floor: CommitFloor | null = null;
  /** Whether the floor changed since the last write to storage, or storage must learn the partner again. */
  isFloorDue = false;
  /** When each peer last sent a message. Kept only while there is a floor. */
  readonly heardAt = new Map<NodeId, Millis>();
  /** What the other nodes have said of their logs, after an accepted loss. See src/raft/log_comparison.ts. */
  readonly comparison = {
    requestAt: 0,
    logEnds: new Map<NodeId, EntryId>(),
    /** How often each node without a log end was asked. */
    unanswered: new Map<NodeId, number>(),
    isComplete: false,
  };
  /** Whether a node whose loss was accepted needs this node's log. Lasts until there is a leader. */
  isInvited = false;
  /** Whether the beginning of the log or the snapshot changed since the last write to storage. */
  compactionDue = false;
  /** Numbers the writes handed to storage. */
  persistSeq = 0;
  /** The write that holds the current hard state: 0 when it came from disk, null while it has not been handed out. */
  hardStateSeq: number | null = 0;
  persistedSeq = 0;
  /** Whether a peer reported this node's removal, which may never reach its own log. */
  removalReported = false;
  /** The nodes that rejected this node because it is bound to another directory (rule P13). */
  readonly refusedBy = new Map<NodeId, boolean>();
  /** The leader's next entry, if it was written by a newer version and this node cannot read it (rule X4). */
  unreadable: { readonly index: Index; readonly reason: string } | null = null;
  /** When the disk last confirmed a write, or was given one while idle. */
  diskProgressAt: Millis;
  /** When this node last appended a client's entry, or handled a read as leader. */
  busyAt: Millis = -Infinity;
  /** When this node last heard a leader, was one itself, or was started. */
  leaderlessSince: Millis;
  /** Whether the group is quiescent, so that this node sends and expects nothing. See src/raft/quiescence.ts. */
  quiescent = false;
  /** The counter for this node's ReadIndex request ids. Kept across roles, so that no id is reused. */
  readRequest = 0;

  constructor(
    readonly options: RaftOptions,
    readonly log: Log,
    readonly boot: number,
    readonly random: Random,
    start: { readonly hardState: HardState; readonly role: RoleState; readonly now: Millis },
  ) {
    this.term = start.hardState.term;
    this.vote = start.hardState.vote;
    this.role = start.role;
    this.now = start.now;
    this.leaderlessSince = start.now;
    this.diskProgressAt = start.now;
    this.timeouts = new AdaptiveTimeouts(options);
    // A node's first incarnation cannot have granted a lease, so a cluster's first election needs no wait.
    const restartMs = Math.max(options.electionTimeoutMs, options.leaseMsMax ?? 0);
    this.leasedUntil = boot > 1 ? start.now + restartMs : start.now;
    this.voteAllowedAt = this.leasedUntil;
  }

  get id(): NodeId {
    return this.options.id;
  }

  /** The active configuration: the newest in the log, committed or not (rule M1). */
  get membership(): Membership {
    return this.log.memberships.current;
  }

  /** The newest configuration known to be committed. */
  get committedMembership(): Membership {
    return this.log.memberships.at(this.log.commitIndex);
  }

  /**
   * The directory that `id` is bound to; 0 if unbound. Like its configuration, a binding takes effect when appended
   * (rule M1). A node that is being removed stays bound until its removal is committed.
   */
  directoryOf(id: NodeId): DirectoryNumber {
    const directory = directoryOf(this.membership, id);
    return directory === 0 ? directoryOf(this.committedMembership, id) : directory;
  }

  /** Whether this node is bound to a directory other than its own. It then neither votes nor campaigns (rule P13). */
  get hasWrongDirectory(): boolean {
    const directory = this.directoryOf(this.id);
    return directory !== 0 && directory !== this.options.directory;
  }

  /** Whether this node is a voter in its active configuration. */
  get isVoter(): boolean {
    return isVoter(this.membership, this.id);
  }

  /**
   * Whether this node may campaign (rules E8, P18 and P19). Until its removal is known to be committed, it may be the only
   * node that can commit it. In that case it does not count its own vote (thesis §4.2.2).
   */
  get mayCampaign(): boolean {
    if (this.isRemoved || this.hasWrongDirectory || !this.reachesFloor(this.log.last)) return false;
    if (this.isInvited && this.membership.voters.length > 0) return true;
    return (
      this.isVoter || this.log.memberships.since(this.log.commitIndex).some((members) => isVoter(members, this.id))
    );
  }

  /** Whether the floor allows a leader whose log ends with `last` (rules P18 and P19). */
  reachesFloor(last: EntryId): boolean {
    const { floor, comparison } = this;
    return floor === null || (isUpToDate(last, floor) && (floor.epoch === undefined || comparison.isComplete));
  }

  /** Whether this node knows that it was permanently removed. */
  get isRemoved(): boolean {
    return this.removalReported || this.hasLeft(this.id);
  }

  /** Whether the removal of `id` is committed, and so permanent (rule M11). */
  hasLeft(id: NodeId): boolean {
    return this.committedMembership.retired.includes(id);
  }

  /**
   * Whether the disk has stalled for so long that this node should step down. It can no longer acknowledge writes, yet
   * its heartbeats would keep the others from electing a new leader (rule P16).
   */
  get isDiskStalled(): boolean {
    const hasPendingWrite = this.persistedSeq < this.persistSeq;
    return hasPendingWrite && this.now - this.diskProgressAt >= this.diskStallMs;
  }

  /** How long a disk may take for a write before it counts as stalled. It grows after slow writes. */
  get diskStallMs(): Millis {
    return diskStallTimeouts * this.campaignMs;
  }

  /** Whether applying is paused, so that the snapshot that repairs this replica is not older than its state (rule S9). */
  get awaitsRepair(): boolean {
    return this.needsRepair && this.role.kind === "follower" && this.role.leader !== null;
  }

  /** The current heartbeat interval. A follower infers it from the last append, and may be off by one heartbeat. */
  get heartbeatMs(): Millis {
    const { electionTimeoutMs, heartbeatMs, idleHeartbeatMs = heartbeatMs } = this.options;
    return this.now - this.busyAt < idleTimeouts * electionTimeoutMs ? heartbeatMs : idleHeartbeatMs;
  }

  /** How long a peer may be silent before it is considered down: one election timeout, or more after delays. */
  get silenceMs(): Millis {
    return this.timeouts.silenceMs(this.now);
  }

  /** The time since this node last heard from a leader or was leader itself. */
  get leaderlessMs(): Millis {
    return this.now - this.leaderlessSince;
  }

  /** How long an election or a transfer may take: one election timeout, or more after disk or other delays. */
  get campaignMs(): Millis {
    return this.timeouts.campaignMs(this.now);
  }

  /** Whether the current term and vote are on disk. */
  get hardStateDurable(): boolean {
    return this.hardStateSeq !== null && this.hardStateSeq <= this.persistedSeq;
  }

  /** The leader of this term, as far as this node knows. */
  get leader(): NodeId | null {
    switch (this.role.kind) {
      case "follower":
        return this.role.leader;
      case "preCandidate":
      case "candidate":
        return null;
      case "leader":
        return this.id;
      default:
        return unreachable(this.role);
    }
  }

  /** Moves to a higher term, in which we have not voted. The only way that `term` changes. */
  enterTerm(term: Term): void {
    assert(term > this.term, "the term did not rise");
    this.term = term;
    this.vote = null;
    this.hardStateSeq = null;
    // An earlier leader's entries may be overwritten before they are durable, so drop their acknowledgements (rule P2).
    this.heldMessages = this.heldMessages.filter((message) => message.kind !== "AppendEntriesResponse");
  }

  /** Storage gets the floor with the next write. */
  setFloor(floor: CommitFloor | null): void {
    this.floor = floor;
    this.isFloorDue = true;
  }

  /** Casts this term's only vote (rule P4). */
  voteFor(candidate: NodeId): void {
    assert(this.vote === null || this.vote === candidate, "a second vote in one term");
    if (this.vote === candidate) return;
    this.vote = candidate;
    this.hardStateSeq = null;
  }

  /** Records a message from the leader and resets the election timer. */
  onLeaderContact(from: NodeId): void {
    const { lastLeaderContact, now, term } = this;
    if (lastLeaderContact.from === from && lastLeaderContact.term === term)
      this.timeouts.onLate(now - lastLeaderContact.at - this.heartbeatMs, now);
    lastLeaderContact.from = from;
    lastLeaderContact.term = term;
    lastLeaderContact.at = now;
    this.leaderlessSince = now;
    const { silenceMs } = this;
    this.voteAllowedAt = Math.max(now + silenceMs, this.leasedUntil);
    this.preVotesWaiting.clear();
    this.setElectionTimer(silenceMs);
  }

  /**
   * Schedules an early election because the leader is gone. Waits briefly, since the others may notice later and would
   * not vote before then.
   */
  campaignSoon(): void {
    const { electionTimeoutMs } = this.options;
    const from = Math.max(this.now, this.voteAllowedAt) + electionTimeoutMs / 4;
    this.electionDeadline = from + this.random.integer(0, Math.ceil((3 * electionTimeoutMs) / 4));
    this.wasPostponed = false;
  }

  /** The timeout for a group that is new, has one voter, or whose leader has crashed. A short timeout cannot depose a leader there. */
  get leaderlessTimeoutMs(): Millis {
    return Math.min(this.options.electionTimeoutMs, this.options.leaderlessTimeoutMs ?? Infinity);
  }

  startElectionTimer(): void {
    const { leaderlessTimeoutMs: timeoutMs, options } = this;
    const isNew = options.group === 0 && this.boot === 1 && this.term === 0;
    const { voters, outgoing } = this.membership;
    // Until that configuration is committed, a leader that it removes may still hold a lease.
    const isCommitted = this.log.memberships.changedIndex <= this.log.commitIndex;
    const isOnlyVoter = isCommitted && voters.length === 1 && voters[0] === this.id && outgoing.length === 0;
    if (!(isNew || isOnlyVoter) || timeoutMs === options.electionTimeoutMs) this.resetElectionTimer();
    else this.electionDeadline = this.now + this.random.integer(timeoutMs, 2 * timeoutMs);
  }

  /** Waits for the outcome of an election, or for another node to begin one. */
  resetElectionTimer(): void {
    this.setElectionTimer(this.campaignMs);
  }

  /**
   * Sets the election deadline, with random jitter that makes repeated split votes unlikely (§5.2). The jitter is at
   * most one election timeout or half of `minMs`, whichever is longer, because more would prolong a slow failover.
   */
  private setElectionTimer(minMs: Millis): void {
    const jitterMs = Math.max(this.options.electionTimeoutMs, Math.ceil(minMs / 2));
    this.electionDeadline = Math.max(this.now + minMs, this.leasedUntil) + this.random.integer(0, jitterMs);
    this.wasPostponed = false;
  }

  /**
   * This node's event loop ran `ms` late. If an election is due, the leader's messages may just be unread. Postpones
   * the election to read them first, which may take several loop iterations (rule X2).
   */
  onLateLoop(ms: Millis): void {
    this.timeouts.onLate(ms, this.now);
    const { electionTimeoutMs, heartbeatMs } = this.options;
    if (ms < heartbeatMs || this.wasPostponed || this.now < this.electionDeadline) return;
    this.electionDeadline = this.now + electionTimeoutMs / 2;
    this.wasPostponed = true;
  }

  /**
   * Sends a message, immediately or once all earlier writes are durable (§3.8 of the thesis, rules P1 and P2). Votes,
   * vote requests (which imply a vote for ourselves) and append acknowledgements assert state that must survive a
   * crash.
   */
  send(message: Message): void {
    switch (message.kind) {
      case "RequestVote":
      case "RequestVoteResponse":
      case "RequestLogEnd":
      case "LogEnd":
        this.heldMessages.push(message);
        return;
      case "AppendEntriesResponse":
        this.sendAcknowledgement(message);
        return;
      case "RequestPreVoteResponse":
      case "HeartbeatResponse":
      case "InstallSnapshotResponse":
        // These carry our term, which must not regress after a restart.
        if (this.hardStateDurable) this.messages.push(message);
        else this.heldMessages.push(message);
        return;
      case "RequestPreVote":
      case "AppendEntries":
      case "InstallSnapshot":
      case "Heartbeat":
      case "ReadIndex":
      case "ReadIndexResponse":
      case "LeaderStored":
      case "Placement":
      case "TimeoutNow":
      case "Removed":
      case "DirectoryRefused":
      case "Copy":
      case "Propose":
      case "HealthReport":
      case "Pulse":
        this.messages.push(message);
        return;
      default:
        unreachable(message);
    }
  }

  /** Acknowledgements are cumulative: of those that wait for the same write, the leader only needs the greatest. */
  private sendAcknowledgement(message: Message & { kind: "AppendEntriesResponse" }): void {
    const previous = this.heldMessages.at(-1);
    if (
      message.outcome.kind === "accepted" &&
      previous?.kind === "AppendEntriesResponse" &&
      previous.outcome.kind === "accepted" &&
      previous.session === message.session
    ) {
      assert(previous.term === message.term, "an acknowledgement outlived its term");
      this.heldMessages.pop();
      const matchIndex = Math.max(previous.outcome.matchIndex, message.outcome.matchIndex);
      this.heldMessages.push({ ...message, outcome: { kind: "accepted", matchIndex } });
      return;
    }
    this.heldMessages.push(message);
  }

  /** Queues an event for the next `Ready`. */
  emit(event: EventData): void {
    this.events.push({ ...event, term: this.term });
  }

  /** The fields that every message of ours shares. */
  envelope(to: NodeId): { group: GroupId; from: NodeId; to: NodeId; term: Term; directory: DirectoryNumber } {
    const { group, directory } = this.options;
    return { group, from: this.id, to, term: this.term, directory };
  }
}

/** Emits an event for the entries after `before` that became durable, excluding those that a snapshot covers. */
export function emitStored(state: RaftState, before: Index): void {
  const first = Math.max(before + 1, state.log.firstIndex);
  const last = state.log.stableIndex;
  if (last >= first) state.emit({ kind: "entries-stored", facts: { first, last, entryTerm: state.log.termAt(last) } });
}
