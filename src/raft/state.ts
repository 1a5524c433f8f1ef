/** What the roles share: term and vote, log and output. {@link send} is the one place that decides what waits for the disk. */
import { assert, unreachable } from "../lib/assert.ts";
import type { EventContent, Happened } from "../events/mod.ts";
import type { Random } from "../lib/random.ts";
import type { Log } from "./log.ts";
import { directoryOf, isVoter } from "./membership.ts";
import type { InstallSnapshot, Message, RequestPreVote } from "./message.ts";
import type { RaftOptions } from "./options.ts";
import { AdaptiveTimeouts } from "./adaptive_timeouts.ts";
import type { ChunkOrder, ReadState } from "./ready.ts";
import type { RoleState } from "./roles.ts";
import type {
  DirectoryNumber,
  GroupId,
  HardState,
  Index,
  Membership,
  Millis,
  NodeId,
  SnapshotInfo,
  Term,
} from "./types.ts";

/** How long a leader waits for its disk, in times that an election may take: no disk that works takes that long for a write. */
const diskCampaigns = 2;
/** After so many election timeouts in which nothing happens heartbeats become rarer. */
const quietTimeouts = 2;

export class RaftState {
  term: Term;
  vote: NodeId | null;
  role: RoleState;
  /** The clock at the input being handled. Never goes back. */
  now: Millis;
  /** When a node that is not leader campaigns. Never before `votesFrom`, unless the leader asks for it. */
  electionDeadline: Millis = 0;
  /** How late this node, its disk and its peers were lately, and therefore how long it waits for them. */
  readonly timeouts: AdaptiveTimeouts;
  /** The message of a leader that came last: the next one of the same leader shows how late it is. */
  readonly leaderHeard: { from: NodeId; term: Term; at: Millis } = { from: 0, term: 0, at: 0 };
  /** Whether the election was already put off because this node itself was late: once for each time that the timer is set. */
  private wasPutOff = false;
  /**
   * Until this time the node ignores candidates and their terms (rule E2): an election timeout after it last heard a
   * leader of any term, or earlier if that leader is down. Invariant: leasedUntil <= votesFrom.
   */
  votesFrom: Millis;
  /** The end of every lease that this node may have granted, even before a restart (rules R4 and R6). Only rises. */
  leasedUntil: Millis;
  /** Pre-votes that were asked for before `votesFrom`: answered then, by candidate, unless a leader is heard before. */
  readonly preVotesWaiting = new Map<NodeId, RequestPreVote>();
  /** Messages that promise nothing about our disk. */
  messages: Message[] = [];
  /** Messages that wait for what is written by now. */
  promises: Message[] = [];
  /** Reads that were decided and not yet handed out. */
  reads: ReadState[] = [];
  /** Chunks to read and send, and chunks to keep, that were not handed out. */
  chunkOrders: ChunkOrder[] = [];
  chunks: InstallSnapshot[] = [];
  /** What happened and was not handed out yet. */
  events: EventContent[] = [];
  /** The newest durable snapshot. Invariant: it stands for all that is compacted. */
  snapshot: SnapshotInfo | null = null;
  /** Whether it was found damaged, so that nothing of it is sent until there is another (rule P12). */
  snapshotIsDamaged = false;
  /** Whether the beginning of the log or the snapshot changed since the last write to storage. */
  compactionDue = false;
  /** Numbers the writes handed to storage. */
  persistSeq = 0;
  /** The write that holds the current hard state: 0 when it came from disk, null while it has not been handed out. */
  hardStateSeq: number | null = 0;
  persistedSeq = 0;
  /** Whether another node said that this one has left: its own log may never tell it. */
  toldRemoved = false;
  /** The nodes that refused this one because it is bound to another directory (rule P13). */
  readonly refusedBy = new Map<NodeId, boolean>();
  /** The next entry that the leader has and this node cannot take, because a newer program made it (rule X4); null if there is none. */
  unreadable: { readonly index: Index; readonly reason: string } | null = null;
  /** When the disk last confirmed something, or was given something after it had confirmed all. */
  diskHeardAt: Millis;
  /** When this node last appended something of a client, or decided a read as leader. */
  busyAt: Millis = -Infinity;
  /** When this node last heard a leader, was one itself, or was started. */
  leaderlessFrom: Millis;
  /** Whether this node sends and expects nothing, because nothing happens in its group: see src/raft/quiescence.ts. */
  rests = false;
  /** Makes the ids of this node's own ReadIndex requests, across roles, so that none is ever reused. */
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
    this.leaderlessFrom = start.now;
    this.diskHeardAt = start.now;
    this.timeouts = new AdaptiveTimeouts(options);
    // In its first incarnation a node can have promised nothing, so the first leader of a cluster is elected without a wait.
    const restartMs = Math.max(options.electionTimeoutMs, options.leaseMsMax ?? 0);
    this.leasedUntil = boot > 1 ? start.now + restartMs : start.now;
    this.votesFrom = this.leasedUntil;
  }

  get id(): NodeId {
    return this.options.id;
  }

  /** The configuration that acts: that of the newest such entry in the log, committed or not (rule M1). */
  get membership(): Membership {
    return this.log.memberships.current;
  }

  /** What is known to be committed of the configuration. */
  get committedMembership(): Membership {
    return this.log.memberships.at(this.log.commitIndex);
  }

  /**
   * The directory on which `id` counts; 0 while on any. A binding acts when it is appended, as the configuration that it
   * is part of (rule M1); a node that is being removed stays bound until that is committed.
   */
  directoryOf(id: NodeId): DirectoryNumber {
    const directory = directoryOf(this.membership, id);
    return directory === 0 ? directoryOf(this.committedMembership, id) : directory;
  }

  /** Whether this node is bound to another directory than its own: then it promises nothing (rule P13). */
  get isElsewhere(): boolean {
    const directory = this.directoryOf(this.id);
    return directory !== 0 && directory !== this.options.directory;
  }

  /** Whether this node decides, as far as it knows. */
  get isVoter(): boolean {
    return isVoter(this.membership, this.id);
  }

  /**
   * Whether this node may ask for votes (rule E8). Until the configuration that removes it is known to be committed, it may be
   * the only one that can lead to that; it does not count itself then (thesis §4.2.2).
   */
  get mayCampaign(): boolean {
    if (this.isRemoved || this.isElsewhere) return false;
    return (
      this.isVoter || this.log.memberships.since(this.log.commitIndex).some((members) => isVoter(members, this.id))
    );
  }

  /** Whether this node has left for good, as far as it knows. */
  get isRemoved(): boolean {
    return this.toldRemoved || this.hasLeft(this.id);
  }

  /** Whether it is committed that `id` has left: true for ever (rule M11). */
  hasLeft(id: NodeId): boolean {
    return this.committedMembership.retired.includes(id);
  }

  /**
   * Whether the disk has confirmed nothing for so long that this node should not lead: it acknowledges nothing more, and
   * heartbeats alone would keep the others from electing another leader (rule P16).
   */
  get diskHangs(): boolean {
    const waits = this.persistedSeq < this.persistSeq;
    return waits && this.now - this.diskHeardAt >= diskCampaigns * this.campaignMs;
  }

  /** How often the leader is to be heard now. A follower draws it from what the leader last appended, and may be off by one heartbeat. */
  get heartbeatMs(): Millis {
    const { electionTimeoutMs, heartbeatMs, quietHeartbeatMs = heartbeatMs } = this.options;
    return this.now - this.busyAt < quietTimeouts * electionTimeoutMs ? heartbeatMs : quietHeartbeatMs;
  }

  /** How long a peer may be silent before it counts as gone: one election timeout, or more where much is late. */
  get silenceMs(): Millis {
    return this.timeouts.silenceMs(this.now);
  }

  /** For how long this node has heard no leader, and was none itself. */
  get leaderlessMs(): Millis {
    return this.now - this.leaderlessFrom;
  }

  /** How long an election or a handover may take: one election timeout, or more where disks or anything else are late. */
  get campaignMs(): Millis {
    return this.timeouts.campaignMs(this.now);
  }

  /** Whether term and vote are on disk as they are now. */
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
    // What an earlier leader gave us may be overwritten before it is written: then nothing acknowledges it any more (rule P2).
    this.promises = this.promises.filter((message) => message.kind !== "AppendEntriesResponse");
  }

  /** Gives the vote of this term away, once (rule P4). */
  voteFor(candidate: NodeId): void {
    assert(this.vote === null || this.vote === candidate, "a second vote in one term");
    if (this.vote === candidate) return;
    this.vote = candidate;
    this.hardStateSeq = null;
  }

  /** A leader was heard, and may now be silent for a while. */
  onLeaderHeard(from: NodeId): void {
    const { leaderHeard, now, term } = this;
    if (leaderHeard.from === from && leaderHeard.term === term)
      this.timeouts.onLate(now - leaderHeard.at - this.heartbeatMs, now);
    leaderHeard.from = from;
    leaderHeard.term = term;
    leaderHeard.at = now;
    this.leaderlessFrom = now;
    const { silenceMs } = this;
    this.votesFrom = Math.max(now + silenceMs, this.leasedUntil);
    this.preVotesWaiting.clear();
    this.setElectionTimer(silenceMs);
  }

  /** No leader is expected any more. The others may notice that a little later: a candidate that came earlier would wait for them. */
  campaignSoon(): void {
    const { electionTimeoutMs } = this.options;
    const from = Math.max(this.now, this.votesFrom) + electionTimeoutMs / 4;
    this.electionDeadline = from + this.random.integer(0, Math.ceil((3 * electionTimeoutMs) / 4));
    this.wasPutOff = false;
  }

  /** Waits for the outcome of an election, or for another node to begin one. */
  resetElectionTimer(): void {
    this.setElectionTimer(this.campaignMs);
  }

  /**
   * Draws a fresh timeout, so that two nodes seldom campaign together again (§5.2). A long one is drawn from a narrower range: it is
   * twice as wide as what was late, and clients wait meanwhile.
   */
  private setElectionTimer(leastMs: Millis): void {
    const spreadMs = Math.max(this.options.electionTimeoutMs, Math.ceil(leastMs / 2));
    this.electionDeadline = Math.max(this.now + leastMs, this.leasedUntil) + this.random.integer(0, spreadMs);
    this.wasPutOff = false;
  }

  /**
   * The loop of this node ran `ms` late. If an election is due, the leader may have been heard all the time: what it sent is
   * read first, which may take more than one turn (rule X2).
   */
  onLateLoop(ms: Millis): void {
    this.timeouts.onLate(ms, this.now);
    const { electionTimeoutMs, heartbeatMs } = this.options;
    if (ms < heartbeatMs || this.wasPutOff || this.now < this.electionDeadline) return;
    this.electionDeadline = this.now + electionTimeoutMs / 2;
    this.wasPutOff = true;
  }

  /**
   * Sends a message, now or once everything before it is on disk (§3.8 of the thesis, rules P1 and P2). A vote, a
   * vote request (which rests on our vote for ourselves) and an acknowledged append promise what a crash must not undo.
   */
  send(message: Message): void {
    switch (message.kind) {
      case "RequestVote":
      case "RequestVoteResponse":
        this.promises.push(message);
        return;
      case "AppendEntriesResponse":
        this.sendAcknowledgement(message);
        return;
      case "RequestPreVoteResponse":
      case "HeartbeatResponse":
      case "InstallSnapshotResponse":
        // They speak of a term: a restart must not take it back.
        if (this.hardStateDurable) this.messages.push(message);
        else this.promises.push(message);
        return;
      case "RequestPreVote":
      case "AppendEntries":
      case "InstallSnapshot":
      case "Heartbeat":
      case "ReadIndex":
      case "ReadIndexResponse":
      case "TimeoutNow":
      case "Removed":
      case "DirectoryRefused":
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
    const previous = this.promises.at(-1);
    if (
      message.outcome.kind === "accepted" &&
      previous?.kind === "AppendEntriesResponse" &&
      previous.outcome.kind === "accepted" &&
      previous.session === message.session
    ) {
      assert(previous.term === message.term, "an acknowledgement outlived its term");
      this.promises.pop();
      const matchIndex = Math.max(previous.outcome.matchIndex, message.outcome.matchIndex);
      this.promises.push({ ...message, outcome: { kind: "accepted", matchIndex } });
      return;
    }
    this.promises.push(message);
  }

  /** Tells what happened, to be handed out with what has to be done. */
  tell(happened: Happened): void {
    this.events.push({ ...happened, term: this.term });
  }

  /** The fields that every message of ours shares. */
  envelope(to: NodeId): { group: GroupId; from: NodeId; to: NodeId; term: Term; directory: DirectoryNumber } {
    const { group, directory } = this.options;
    return { group, from: this.id, to, term: this.term, directory };
  }
}
