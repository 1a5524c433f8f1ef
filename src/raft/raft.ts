/**
 * One node's part in one Raft group: inputs change it, {@link Raft.ready} says what must happen. No I/O, no clock, no
 * promise, no chance of its own, so that every situation can be replayed.
 */
import type { EventContent } from "../events/mod.ts";
import { assert, unreachable } from "../lib/assert.ts";
import type { Random } from "../lib/random.ts";
import { committedInTerm, maybeCommit } from "./commitment.ts";
import { isRefused, noteRefusal, refuseDirectory } from "./directories.ts";
import { onVoteDurable, stepCandidate, stepPreCandidate, tickCandidate } from "./election.ts";
import { onLeaderDown, stepFollower, tickFollower } from "./follower.ts";
import { canInstall, install, refuseInstall } from "./install_snapshot.ts";
import { flushLeader, leaderDeadline, tickLeader } from "./leader.ts";
import { startTransfer, stepTimeoutNow } from "./leadership_transfer.ts";
import { neededIndex, restoreSnapshot, takeSnapshot } from "./log_compaction.ts";
import { Log } from "./log.ts";
import { changeMembership, planMembership } from "./membership_change.ts";
import type { MembershipTarget } from "./membership.ts";
import type { Message } from "./message.ts";
import type { RaftOptions } from "./options.ts";
import { propose } from "./proposals.ts";
import { askReads, read, stepReadIndex, stepReadIndexResponse } from "./read_index.ts";
import type {
  Compaction,
  MembershipPlan,
  MembershipProposal,
  Persist,
  Proposal,
  Ready,
  SoftState,
  TransferStart,
} from "./ready.ts";
import { stepReplication } from "./replication.ts";
import {
  answerPreVote,
  answerVote,
  answerWaitingPreVotes,
  hearsLeader,
  leaderReason,
  tellRefusal,
} from "./request_vote.ts";
import { missLeader, wake, wakes } from "./quiescence.ts";
import { newFollower } from "./roles.ts";
import { onSnapshotDamaged } from "./send_snapshot.ts";
import { RaftState } from "./state.ts";
import { becomeFollower } from "./transitions.ts";
import type { EntryId, Index, LogReader, Millis, Restored, SnapshotInfo } from "./types.ts";

export class Raft {
  private readonly state: RaftState;
  private softState: SoftState;

  /** Starts as a follower without a leader, in the term that was restored, at time `now`. */
  constructor(options: RaftOptions, restored: Restored, log: LogReader, random: Random, now: Millis) {
    const { hardState, boot } = restored;
    assert(boot > 0, "the boot count is not positive");
    const role = newFollower();
    this.state = new RaftState(options, new Log(restored, log, options), boot, random, {
      hardState,
      role,
      now,
    });
    assert(this.state.log.last.term <= hardState.term, "an entry was stored before its term"); // rule P3
    this.state.resetElectionTimer();
    this.softState = { role: role.kind, term: hardState.term, leader: null };
  }

  /** Handles a message of a peer. It may be old, repeated or out of order, and is then harmless. */
  step(message: Message, now: Millis): void {
    this.advance(now);
    assert(message.to === this.state.id && message.group === this.state.options.group, "a message for another node");
    if (wakes(message)) wake(this.state);
    if (this.stepOutsideTerms(message)) return;
    if (message.term > this.state.term && !this.enterTermOf(message)) return;
    if (message.term < this.state.term) this.answerPastTerm(message);
    else this.stepInTerm(message);
  }

  /** Handles messages of and to nodes that were removed (rule M11) or lost their directory (rule P13), whatever the terms. Returns whether that was all. */
  private stepOutsideTerms(message: Message): boolean {
    const { state } = this;
    if (refuseDirectory(state, message)) return true;
    switch (message.kind) {
      case "DirectoryRefused":
        noteRefusal(state, message);
        return true;
      case "Removed":
        state.toldRemoved = true;
        becomeFollower(state, { term: state.term, leader: null }, { reason: "removed", from: message.from }); // whatever it waits for will not come
        return true;
      case "RequestPreVote":
      case "RequestVote":
      case "ReadIndex":
        if (!state.hasLeft(message.from)) return false;
        state.send({ kind: "Removed", ...state.envelope(message.from) });
        return true;
      default:
        return false;
    }
  }

  /**
   * The term rule, once for all roles (§5.1): a later term makes us a follower in it. Returns whether the message is
   * to be handled; it is then of our term, or a pre-vote.
   */
  private enterTermOf(message: Message): boolean {
    const { state } = this;
    switch (message.kind) {
      case "RequestPreVote":
        return true; // no node is in that term yet (rule E3)
      case "RequestPreVoteResponse":
        if (message.granted) return true;
        break;
      case "RequestVote":
        if (!message.transfer && hearsLeader(state)) {
          tellRefusal(state, "vote-refused", message, leaderReason(state));
          return false; // do not even take the term (rule E2)
        }
        break;
      default:
    }
    const isLed = isFromLeader(message);
    if (!isLed && state.hasLeft(message.from)) return false; // no other node is in the term of one that was removed (rule M11)
    const cause = { reason: isLed ? "leader-heard" : "later-term", from: message.from } as const;
    becomeFollower(state, { term: message.term, leader: isLed ? message.from : null }, cause);
    return true;
  }

  /** A message of an earlier term: answers where the sender would otherwise never learn of our term (rule E4), ignores the rest. */
  private answerPastTerm(message: Message): void {
    const { state } = this;
    switch (message.kind) {
      case "AppendEntries":
      case "InstallSnapshot":
      case "Heartbeat":
        state.send({
          kind: "HeartbeatResponse",
          ...state.envelope(message.from),
          session: message.session,
          boot: state.boot,
          round: 0,
        });
        return;
      case "RequestPreVote":
        answerPreVote(state, message);
        return;
      case "RequestVote":
        tellRefusal(state, "vote-refused", message, "past-term");
        state.send({ kind: "RequestVoteResponse", ...state.envelope(message.from), granted: false });
        return;
      default:
    }
  }

  private stepInTerm(message: Message): void {
    const { state } = this;
    const { role } = state;
    switch (message.kind) {
      case "RequestPreVote":
        answerPreVote(state, message);
        return;
      case "RequestVote":
        answerVote(state, message);
        return;
      case "RequestPreVoteResponse":
        if (role.kind === "preCandidate") stepPreCandidate(state, role, message);
        return;
      case "RequestVoteResponse":
        if (role.kind === "candidate") stepCandidate(state, role, message);
        return;
      case "AppendEntries":
      case "InstallSnapshot":
      case "Heartbeat":
        this.stepFromLeader(message);
        return;
      case "AppendEntriesResponse":
      case "InstallSnapshotResponse":
      case "HeartbeatResponse":
        if (role.kind === "leader") stepReplication(state, role, message);
        return;
      case "ReadIndex":
        if (role.kind === "leader") stepReadIndex(state, role, message);
        return;
      case "ReadIndexResponse":
        if (role.kind === "follower") stepReadIndexResponse(state, role, message);
        return;
      case "TimeoutNow":
        if (role.kind === "follower") stepTimeoutNow(state, role, message);
        return;
      case "Removed":
      case "DirectoryRefused":
        return; // seen to before the terms
      case "Propose":
      case "HealthReport":
      case "Pulse":
        return; // the driver's own
      default:
        unreachable(message);
    }
  }

  private stepFromLeader(message: Message & { kind: "AppendEntries" | "InstallSnapshot" | "Heartbeat" }): void {
    const { state } = this;
    assert(state.role.kind !== "leader", "two leaders in one term");
    const { from, term } = message;
    if (state.role.kind !== "follower") becomeFollower(state, { term, leader: from }, { reason: "leader-heard", from });
    assert(state.role.kind === "follower", "heard a leader without following it");
    stepFollower(state, state.role, message);
  }

  /** Lets time pass. To be called no later than {@link deadline}; early or repeated calls do no harm. */
  tick(now: Millis): void {
    this.advance(now);
    answerWaitingPreVotes(this.state);
    const { role } = this.state;
    switch (role.kind) {
      case "follower":
        tickFollower(this.state, role);
        return;
      case "preCandidate":
      case "candidate":
        tickCandidate(this.state);
        return;
      case "leader":
        tickLeader(this.state, role);
        return;
      default:
        unreachable(role);
    }
  }

  /** The driver's loop ran `lateMs` later than it was asked to. To be called before {@link tick}, once all that arrived was handled. */
  ranLate(lateMs: Millis, now: Millis): void {
    this.advance(now);
    this.state.onLateLoop(lateMs);
  }

  /** When {@link tick} has something to do next. */
  get deadline(): Millis {
    const { role, options, preVotesWaiting } = this.state;
    if (role.kind === "leader") return leaderDeadline(this.state, role);
    const deadline = Math.min(
      this.state.electionDeadline,
      preVotesWaiting.size === 0 ? Infinity : this.state.votesFrom,
    );
    if (role.kind !== "follower") return deadline;
    return Math.min(deadline, role.readsAsked.size === 0 ? Infinity : role.readsAskedAt + options.heartbeatMs);
  }

  /** Puts a payload into the log, if this node leads. The bytes must not change afterwards. */
  propose(payload: Uint8Array): Proposal {
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader };
    wake(state);
    return propose(state, state.role, payload);
  }

  /**
   * Asks for an index at which a read is linearizable; the answer comes as a {@link ReadState} with `token`. With
   * `lease` the leader may answer at once while it holds a lease.
   */
  requestRead(request: { readonly token: number; readonly lease: boolean }, now: Millis): void {
    this.advance(now); // a lease is only as good as the time that it is held against (rule R7)
    const { state } = this;
    wake(state);
    const { role, reads } = state;
    const { token, lease } = request;
    if (role.kind === "leader") read(state, role, { reader: { kind: "local", token }, lease });
    else if (role.kind === "follower" && role.leader !== null) role.readsWaiting.push(request);
    else reads.push({ token, index: null });
  }

  /** Begins to hand leadership over: to `target`, or to the most caught-up voter when null. */
  transferLeader(target: number | null, now: Millis): TransferStart {
    this.wake(now);
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader };
    return startTransfer(state, state.role, target);
  }

  /** Begins to replace the configuration by `target`, if this node leads. Done once a configuration that is not joint is committed. */
  changeMembership(target: MembershipTarget, now: Millis): MembershipProposal {
    this.wake(now);
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader, nodes: [] };
    return changeMembership(state, state.role, target);
  }

  /** What {@link changeMembership} would do, without doing it. */
  planMembership(target: MembershipTarget, now: Millis): MembershipPlan {
    this.wake(now);
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader, nodes: [] };
    return planMembership(state, state.role, target);
  }

  /** Tells the time before requests that do not: a node that rests has heard none for long, and would take its disk or its peers for late. */
  passTime(now: Millis): void {
    this.advance(now);
  }

  /** Ends the rest of this node, if it rests: its group may have something to do. */
  wake(now: Millis): void {
    this.advance(now);
    wake(this.state);
  }

  /** This group was founded just now, and every founder knows that this node is to campaign first: after `ms`, in which the others found it. */
  campaignFirst(ms: Millis): void {
    this.state.electionDeadline = Math.max(this.state.votesFrom, this.state.now + ms);
  }

  /**
   * This node was started again, perhaps with all others, and hosts many groups: in each the voters campaign in turn, the first as soon as it
   * can win. So all elections of a node are one after the other in the same messages and writes, and none is split.
   */
  campaignInTurn(): void {
    const { state } = this;
    const { voters } = state.membership;
    const place = voters.indexOf(state.id);
    if (place === -1) return;
    const turn = (place + state.options.group) % voters.length;
    if (turn === 0) this.campaignFirst(0);
    else state.electionDeadline += turn * state.options.electionTimeoutMs;
  }

  /** The node of the leader is gone, or has begun anew: nothing else would tell a follower that rests. */
  missLeader(now: Millis): void {
    this.advance(now);
    missLeader(this.state);
  }

  /** The transport reports that the leader's process has ended. Safety does not depend on the report being true. */
  leaderDown(now: Millis): void {
    this.advance(now);
    if (this.state.role.kind === "follower") onLeaderDown(this.state, this.state.role);
  }

  /** Storage confirms every write up to `seq`. Without `now` it counts as of the last input. */
  persisted(seq: number, now: Millis = this.state.now): void {
    this.advance(now);
    const { state } = this;
    assert(seq > state.persistedSeq && seq <= state.persistSeq, "storage confirmed a write out of order");
    state.persistedSeq = seq;
    state.timeouts.onWritten(state.now - state.diskHeardAt, state.now);
    state.diskHeardAt = state.now;
    const { stableIndex } = state.log;
    state.log.persisted(seq);
    tellStored(state, stableIndex);
    if (state.role.kind === "leader") maybeCommit(state, state.role);
    else if (state.role.kind === "candidate" && state.hardStateDurable) onVoteDurable(state, state.role);
  }

  /** The state machine has applied everything up to `index`. */
  applied(index: Index): void {
    this.state.log.applied(index);
  }

  /** The state machine was restored from the snapshot that storage had recorded: to be called before any other input. */
  snapshotRestored(snapshot: SnapshotInfo): void {
    restoreSnapshot(this.state, snapshot);
  }

  /** The driver has made a snapshot of what is applied, and it is durable: the log is compacted up to `compactTo` (rule S1). */
  snapshotTaken(snapshot: SnapshotInfo, compactTo: Index): void {
    takeSnapshot(this.state, snapshot, compactTo);
  }

  /** A snapshot was found damaged when it was read out to be sent; none of it is, and the driver takes another if that was the newest. */
  snapshotDamaged(snapshot: EntryId): void {
    onSnapshotDamaged(this.state, snapshot);
  }

  /** Whether the snapshot that has just arrived as a whole is still of use: to be asked before the state machine takes it over. */
  canInstall(snapshot: EntryId): boolean {
    return canInstall(this.state, snapshot);
  }

  /** The state machine took the snapshot over, which is durable; the log follows, in the next write (rule S3). */
  install(snapshot: SnapshotInfo): void {
    install(this.state, snapshot);
  }

  /** The snapshot that has just arrived as a whole is damaged. */
  refuseInstall(snapshot: EntryId): void {
    refuseInstall(this.state, snapshot);
  }

  /** What must now happen, or null. Each thing is handed out once. Without `takesCommitted` nothing is handed out to be applied. */
  ready({ takesCommitted }: { readonly takesCommitted: boolean } = { takesCommitted: true }): Ready | null {
    const { state } = this;
    if (state.role.kind === "leader") flushLeader(state, state.role);
    else if (state.role.kind === "follower") askReads(state, state.role);
    const persist = this.takePersist();
    const { messages, reads, chunkOrders, chunks } = state;
    const { entries: committed, isCopy: committedIsCopy } = state.log.takeCommitted(
      takesCommitted ? state.options.applyBytesMax : 0,
    );
    const softState = this.takeSoftState();
    if (messages.length > 0) state.messages = [];
    if (reads.length > 0) state.reads = [];
    if (chunkOrders.length > 0) state.chunkOrders = [];
    if (chunks.length > 0) state.chunks = [];
    const events = this.takeEvents();
    const count =
      messages.length + reads.length + committed.length + chunkOrders.length + chunks.length + events.length;
    if (persist === null && count === 0 && softState === null) return null;
    return { messages, persist, committed, committedIsCopy, chunkOrders, chunks, reads, softState, events };
  }

  /** What happened since the last call, for a driver that wants to tell it before messages leave that {@link persisted} has freed. */
  takeEvents(): readonly EventContent[] {
    const { events } = this.state;
    if (events.length > 0) this.state.events = [];
    return events;
  }

  /** Whether the next call of {@link ready} has something to say without any further input. */
  get hasMore(): boolean {
    return this.state.log.handedOutIndex < this.state.log.commitIndex || this.state.compactionDue;
  }

  /** How far the log may be compacted without cutting off a follower that answers; Infinity on all but the leader. */
  get neededIndex(): Index {
    return neededIndex(this.state);
  }

  private takePersist(): Persist | null {
    const { state } = this;
    const dirty = state.hardStateSeq === null;
    const mustWait = state.promises.length > 0 && state.persistedSeq < state.persistSeq;
    if (!dirty && !state.log.hasUnwritten && !state.compactionDue && !mustWait) {
      if (state.promises.length > 0) {
        state.messages.push(...state.promises); // everything they rest on is on disk already
        state.promises = [];
      }
      return null;
    }
    if (state.persistedSeq === state.persistSeq) state.diskHeardAt = state.now;
    const seq = ++state.persistSeq;
    const { truncateFrom, entries } = state.log.takeUnwritten(seq);
    if (dirty) state.hardStateSeq = seq;
    const thenSend = state.promises;
    state.promises = [];
    const hardState = dirty ? { term: state.term, vote: state.vote } : null;
    const compaction = this.takeCompaction();
    const { committed } = state.log;
    return { group: state.options.group, seq, hardState, truncateFrom, compaction, entries, committed, thenSend };
  }

  private takeCompaction(): Compaction | null {
    const { state } = this;
    const { snapshot } = state;
    if (!state.compactionDue || snapshot === null) return null;
    state.compactionDue = false;
    const { index, term } = snapshot;
    const { compacted, memberships } = state.log;
    return { compacted, membership: memberships.at(compacted.index), snapshot: { index, term } };
  }

  private takeSoftState(): SoftState | null {
    const { role, term, leader } = this.state;
    const { softState } = this;
    if (softState.role === role.kind && softState.term === term && softState.leader === leader) return null;
    this.softState = { role: role.kind, term, leader };
    return this.softState;
  }

  /** What can be seen from outside, for status, tests and invariants; not to be changed. */
  get view(): Readonly<RaftState> {
    return this.state;
  }

  /** Whether this node leads and knows what is committed, so that reads need no further entry. */
  get leadsAndKnows(): boolean {
    return this.state.role.kind === "leader" && committedInTerm(this.state);
  }

  /** Whether this node must stop: its directory is not the one that the cluster knows it by (rule P13). */
  get isRefused(): boolean {
    return isRefused(this.state);
  }

  private advance(now: Millis): void {
    assert(now >= this.state.now, "the clock went back");
    this.state.now = now;
  }
}

/** Tells which entries came to disk, where that was the case up to `before`. What a snapshot stands for is no entry. */
function tellStored(state: RaftState, before: Index): void {
  const first = Math.max(before + 1, state.log.firstIndex);
  const last = state.log.stableIndex;
  if (last >= first) state.tell({ kind: "entries-stored", facts: { first, last, entryTerm: state.log.termAt(last) } });
}

/** Whether only the leader of its term sends such a message. */
function isFromLeader({ kind }: Message): boolean {
  return kind === "AppendEntries" || kind === "InstallSnapshot" || kind === "Heartbeat";
}
