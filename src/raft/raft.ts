/**
 * One node's part in one Raft group. Inputs change its state, and {@link Raft.ready} returns the resulting work. It has
 * no I/O, clock, promises or randomness of its own, so every run can be replayed.
 */
import type { EventContent } from "../events/mod.ts";
import { assert, unreachable } from "../lib/assert.ts";
import type { Random } from "../lib/random.ts";
import {
  awaitsConfirmation,
  onLeaderConfirmed,
  partnerOf,
  probeVoters,
  raiseFloor,
  updateFloor,
} from "./commit_floor.ts";
import { committedInTerm, maybeCommit } from "./commitment.ts";
import { isDirectoryRejected, recordRejection, rejectWrongDirectory } from "./directories.ts";
import { onVoteDurable, stepCandidate, stepPreCandidate, tickCandidate } from "./election.ts";
import { onLeaderDown, stepFollower, tickFollower } from "./follower.ts";
import { commitShared, mayCount, stepLeaderStored } from "./follower_commit.ts";
import { canInstall, install, rejectInstall } from "./install_snapshot.ts";
import { flushLeader, leaderDeadline, tickLeader } from "./leader.ts";
import { startTransfer, stepTimeoutNow } from "./leadership_transfer.ts";
import { neededIndex, restoreSnapshot, takeCompaction, takeSnapshot } from "./log_compaction.ts";
import {
  isComparing,
  onPeerHeard,
  stepLogEnd,
  stepRequestLogEnd,
  tickComparison,
  withOnlyVoter,
} from "./log_comparison.ts";
import { Log } from "./log.ts";
import { changeMembership, planMembership } from "./membership_change.ts";
import type { MembershipTarget } from "./membership.ts";
import { type Message, isFromLeader } from "./message.ts";
import type { RaftOptions } from "./options.ts";
import { propose } from "./proposals.ts";
import { forwardReads, read, resolvePendingReads, stepReadIndex, stepReadIndexResponse } from "./read_index.ts";
import type {
  MembershipPlan,
  MembershipProposal,
  Persist,
  Proposal,
  Ready,
  SoftState,
  TransferStart,
} from "./ready.ts";
import { requestRepair } from "./repair.ts";
import { stepReplication } from "./replication.ts";
import {
  handlePreVote,
  handleVote,
  handleDeferredPreVotes,
  hasLiveLeader,
  leaderReason,
  emitRejection,
} from "./request_vote.ts";
import { suspectLeader, wake, shouldWake } from "./quiescence.ts";
import { newFollower } from "./roles.ts";
import { onSnapshotCorrupted } from "./send_snapshot.ts";
import { RaftState, emitStored } from "./state.ts";
import { becomeFollower } from "./transitions.ts";
import type { CommitFloor, EntryId, Index, LogReader, Millis, NodeId, Restored, SnapshotInfo } from "./types.ts";

export class Raft {
  private readonly state: RaftState;
  private softState: SoftState;

  /** Starts as a follower without a leader, in the term that was restored, at time `now`. */
  constructor(options: RaftOptions, restored: Restored, log: LogReader, random: Random, now: Millis) {
    const { hardState, boot } = restored;
    assert(boot > 0, "the boot count is not positive");
    const role = newFollower();
    this.state = new RaftState(options, new Log(withOnlyVoter(restored, options.id), log, options), boot, random, {
      hardState,
      role,
      now,
    });
    assert(this.state.log.last.term <= hardState.term, "an entry was stored before its term"); // rule P3
    const { floor = null, termMin = 0 } = restored;
    if (hardState.term < termMin) this.state.enterTerm(termMin);
    this.state.floor = floor;
    this.state.comparison.requestAt = now;
    updateFloor(this.state);
    // Each write names the partner, but an idle group makes no write.
    if (restored.lacksPartner === true && partnerOf(this.state.membership, options.id) !== null)
      this.state.isFloorDue = true;
    this.state.startElectionTimer();
    this.softState = { role: role.kind, term: this.state.term, leader: null };
  }

  /** Handles a message from a peer. Stale, duplicate and reordered messages are harmless. */
  step(message: Message, now: Millis): void {
    this.advance(now);
    assert(message.to === this.state.id && message.group === this.state.options.group, "a message for another node");
    if (shouldWake(message)) wake(this.state);
    if (this.stepInAnyTerm(message)) return;
    if (this.state.floor !== null) {
      onPeerHeard(this.state, message);
      this.state.heardAt.set(message.from, now);
    }
    if (isFromLeader(message) && message.term >= this.state.term && awaitsConfirmation(this.state, message)) return;
    if (message.term > this.state.term && !this.enterTermOf(message)) return;
    if (message.kind === "RequestLogEnd") stepRequestLogEnd(this.state, message);
    else if (message.kind === "LogEnd") stepLogEnd(this.state, message);
    else if (message.term < this.state.term) this.respondToStaleTerm(message);
    else this.stepInTerm(message);
  }

  /** Handles removed nodes (rule M11) and wrong directories (rule P13) in any term. Returns true if handled. */
  private stepInAnyTerm(message: Message): boolean {
    const { state } = this;
    if (rejectWrongDirectory(state, message)) return true;
    switch (message.kind) {
      case "DirectoryRefused":
        recordRejection(state, message);
        return true;
      case "Removed":
        state.removalReported = true;
        // No pending response will arrive.
        becomeFollower(state, { term: state.term, leader: null }, { reason: "removed", from: message.from });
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

  /** The term rule (§5.1): follows a later term. Returns whether to process the message (our term or a pre-vote). */
  private enterTermOf(message: Message): boolean {
    const { state } = this;
    switch (message.kind) {
      case "RequestPreVote":
        return true; // no node is in that term yet (rule E3)
      case "RequestPreVoteResponse":
        if (message.granted) return true;
        break;
      case "RequestVote":
        if (!message.transfer && hasLiveLeader(state)) {
          emitRejection(state, "vote-refused", message, leaderReason(state));
          return false; // do not even adopt the term (rule E2)
        }
        break;
      default:
    }
    const fromLeader = isFromLeader(message);
    if (!fromLeader && state.hasLeft(message.from)) return false; // ignore a removed node's term (rule M11)
    const cause = { reason: fromLeader ? "leader-heard" : "later-term", from: message.from } as const;
    becomeFollower(state, { term: message.term, leader: fromLeader ? message.from : null }, cause);
    return true;
  }

  /** Responds to a message of an earlier term if the sender would otherwise never learn our term (rule E4). */
  private respondToStaleTerm(message: Message): void {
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
        handlePreVote(state, message);
        return;
      case "RequestVote":
        emitRejection(state, "vote-refused", message, "past-term");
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
        handlePreVote(state, message);
        return;
      case "RequestVote":
        handleVote(state, message);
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
        if (message.forFloor === true) onLeaderConfirmed(state, message);
        else if (role.kind === "follower") stepReadIndexResponse(state, role, message);
        return;
      case "LeaderStored":
        if (role.kind === "follower") stepLeaderStored(state, role, message);
        return;
      case "TimeoutNow":
        if (role.kind === "follower") stepTimeoutNow(state, role, message);
        return;
      case "Removed":
      case "DirectoryRefused":
      case "RequestLogEnd":
      case "LogEnd":
        return; // handled in any term
      case "Copy":
      case "Placement":
      case "Propose":
      case "HealthReport":
      case "Pulse":
        return; // handled by the driver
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

  /** Advances time. Call no later than {@link deadline}; early or repeated calls are harmless. */
  tick(now: Millis): void {
    this.advance(now);
    tickComparison(this.state);
    handleDeferredPreVotes(this.state);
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

  /** Reports that the driver's loop ran `lateMs` late. Call after handling all input and before {@link tick}. */
  reportLateness(lateMs: Millis, now: Millis): void {
    this.advance(now);
    this.state.onLateLoop(lateMs);
  }

  /** When {@link tick} must next be called. */
  get deadline(): Millis {
    const { role, options, preVotesWaiting } = this.state;
    if (role.kind === "leader") return leaderDeadline(this.state, role);
    const deadline = Math.min(
      this.state.electionDeadline,
      preVotesWaiting.size === 0 ? Infinity : this.state.voteAllowedAt,
      isComparing(this.state) ? this.state.comparison.requestAt : Infinity,
    );
    if (role.kind !== "follower") return deadline;
    return Math.min(deadline, role.readsInFlight.size === 0 ? Infinity : role.readsSentAt + options.heartbeatMs);
  }

  /** Appends a payload to the log if this node is leader. The bytes must not change afterwards. */
  propose(payload: Uint8Array): Proposal {
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader };
    wake(state);
    return propose(state, state.role, payload);
  }

  /**
   * A client of node `to` waits for the entry that was just proposed. If that node can commit the entry itself, it gets
   * `payload` ahead of the entry, and learns at once when this disk has the entry (rule L16).
   */
  place(to: NodeId, payload: Uint8Array): void {
    const { state } = this;
    const { role } = state;
    if (role.kind !== "leader") return;
    const progress = role.progress.get(to);
    if (progress === undefined || !mayCount(state, role, { to, progress })) return;
    progress.awaitedIndex = state.log.lastIndex;
    state.send({ kind: "Placement", ...state.envelope(to), payload });
  }

  /**
   * Requests an index at which a read is linearizable. The result is a {@link ReadState} with `token`. With `lease`,
   * the leader may respond immediately while it holds a lease.
   */
  requestRead(request: { readonly token: number; readonly lease: boolean }, now: Millis): void {
    this.advance(now); // a lease must be checked against the current time (rule R7)
    const { state } = this;
    wake(state);
    const { role, reads } = state;
    const { token, lease } = request;
    if (role.kind === "leader") read(state, role, { reader: { kind: "local", token }, lease });
    else if (role.kind === "follower" && role.leader !== null) role.readsWaiting.push(request);
    else reads.push({ token, index: null });
  }

  /** Lets a leader send its commit index with the next {@link ready}, instead of waiting for an entry to carry it. */
  notifyCommit(): void {
    const { role, now } = this.state;
    if (role.kind === "leader") role.commitNotificationAt = Math.min(role.commitNotificationAt, now);
  }

  /** Starts a leadership transfer to `target`, or to the most caught-up voter if it is null. */
  transferLeader(target: number | null, now: Millis): TransferStart {
    this.wake(now);
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader };
    return startTransfer(state, state.role, target);
  }

  /** Starts a change to `target` if this node is leader. It completes when a non-joint configuration commits. */
  changeMembership(target: MembershipTarget, now: Millis): MembershipProposal {
    this.wake(now);
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader, nodes: [] };
    return changeMembership(state, state.role, target);
  }

  /** A dry run of {@link changeMembership}. */
  planMembership(target: MembershipTarget, now: Millis): MembershipPlan {
    this.wake(now);
    const { state } = this;
    if (state.role.kind !== "leader") return { ok: false, reason: "notLeader", leader: state.leader, nodes: [] };
    return planMembership(state, state.role, target);
  }

  /** Sets the time before calls that take none. With a stale time, a quiescent node's disk and peers seem late. */
  advanceTime(now: Millis): void {
    this.advance(now);
  }

  /** Wakes this node if it is quiescent, because its group may have work. */
  wake(now: Millis): void {
    this.advance(now);
    wake(this.state);
  }

  /** Campaigns after `ms`, which lets the other founders create the new group. All agree that this node is first. */
  campaignFirst(ms: Millis): void {
    this.state.electionDeadline = Math.max(this.state.voteAllowedAt, this.state.now + ms);
  }

  /**
   * Staggers elections after a restart, possibly of all nodes. Each group's voters campaign in turn, the first as soon
   * as it can win. A node's elections then share messages and writes, and no vote is split.
   */
  staggerCampaign(): void {
    const { state } = this;
    const { voters } = state.membership;
    const position = voters.indexOf(state.id);
    if (position === -1) return;
    const turn = (position + state.options.group) % voters.length;
    if (turn === 0) this.campaignFirst(0);
    else state.electionDeadline += turn * state.options.electionTimeoutMs;
  }

  /** Reports that the leader's node is down or has restarted, which a quiescent follower cannot detect itself. */
  suspectLeader(now: Millis): void {
    this.advance(now);
    suspectLeader(this.state);
  }

  /** The transport reports that the leader's process has ended. Safety does not depend on the report being true. */
  leaderDown(now: Millis): void {
    this.advance(now);
    if (this.state.role.kind === "follower") onLeaderDown(this.state, this.state.role);
  }

  /** Storage confirms every write up to `seq`. `now` defaults to the time of the last input. */
  persisted(seq: number, now: Millis = this.state.now): void {
    this.advance(now);
    const { state } = this;
    assert(seq > state.persistedSeq && seq <= state.persistSeq, "storage confirmed a write out of order");
    state.persistedSeq = seq;
    state.timeouts.onWritten(state.now - state.diskProgressAt, state.now);
    state.diskProgressAt = state.now;
    const { stableIndex } = state.log;
    state.log.persisted(seq);
    emitStored(state, stableIndex);
    if (state.role.kind === "leader") maybeCommit(state, state.role);
    else if (state.role.kind === "follower") commitShared(state, state.role);
    else if (state.role.kind === "candidate" && state.hardStateDurable) onVoteDurable(state, state.role);
  }

  /** The state machine has applied everything up to `index`. */
  applied(index: Index): void {
    this.state.log.applied(index);
  }

  /** The state machine was restored from the snapshot recorded in storage. Call before any other input. */
  snapshotRestored(snapshot: SnapshotInfo): void {
    restoreSnapshot(this.state, snapshot);
  }

  /** The driver has taken a durable snapshot of applied state. Compacts the log up to `compactTo` (rule S1). */
  snapshotTaken(snapshot: SnapshotInfo, compactTo: Index): void {
    takeSnapshot(this.state, snapshot, compactTo);
  }

  /** A snapshot read for sending was corrupt. Stops sending it; the driver takes another if it was the newest. */
  snapshotCorrupted(snapshot: EntryId, cause = { isValueCorrupt: false }): void {
    onSnapshotCorrupted(this.state, snapshot, cause);
  }

  /** Storage has found a durable entry corrupt, or has repaired it. The log reads no corrupt entry. */
  setEntryCorrupt(index: Index, isCorrupt: boolean): void {
    this.state.log.setCorrupt(index, isCorrupt);
  }

  /** The state machine is corrupt. The replica obtains a snapshot from a leader; see src/raft/repair.ts. */
  requestRepair(now: Millis): void {
    this.advance(now);
    requestRepair(this.state);
  }

  /** This node may have forgotten entries that it has acknowledged; see src/raft/commit_floor.ts. */
  raiseFloor(floor: CommitFloor, now: Millis): void {
    this.wake(now);
    raiseFloor(this.state, floor);
  }

  /** Wakes a quiescent leader among `voters`, which this node's configuration may not name. */
  probe(voters: readonly NodeId[]): void {
    probeVoters(
      this.state,
      voters.filter((id) => id !== this.state.id),
    );
  }

  /** Whether a fully received snapshot is still needed. Call before the state machine installs it. */
  canInstall(snapshot: EntryId): boolean {
    return canInstall(this.state, snapshot);
  }

  /** The state machine installed the snapshot, which is durable. The next write resets the log (rule S3). */
  install(snapshot: SnapshotInfo): void {
    install(this.state, snapshot);
  }

  /** Reports that a fully received snapshot is corrupt. */
  rejectInstall(snapshot: EntryId): void {
    rejectInstall(this.state, snapshot);
  }

  /** The pending work, or null. Each item is returned once; committed entries only with `takesCommitted`. */
  ready({ takesCommitted }: { readonly takesCommitted: boolean } = { takesCommitted: true }): Ready | null {
    const { state } = this;
    if (state.role.kind === "leader") flushLeader(state, state.role);
    else if (state.role.kind === "follower") {
      forwardReads(state, state.role);
      resolvePendingReads(state, state.role);
    }
    const persist = this.takePersist();
    const { messages, reads, chunkRequests, chunks } = state;
    const { entries: committed, isCopy: committedIsCopy } = state.log.takeCommitted(
      takesCommitted && !state.awaitsRepair ? state.options.applyBytesMax : 0,
    );
    const softState = this.takeSoftState();
    if (messages.length > 0) state.messages = [];
    if (reads.length > 0) state.reads = [];
    if (chunkRequests.length > 0) state.chunkRequests = [];
    if (chunks.length > 0) state.chunks = [];
    const events = this.takeEvents();
    const count =
      messages.length + reads.length + committed.length + chunkRequests.length + chunks.length + events.length;
    if (persist === null && count === 0 && softState === null) return null;
    return { messages, persist, committed, committedIsCopy, chunkRequests, chunks, reads, softState, events };
  }

  /** Takes the new events, so that a driver can emit them before the messages that {@link persisted} released. */
  takeEvents(): readonly EventContent[] {
    const { events } = this.state;
    if (events.length > 0) this.state.events = [];
    return events;
  }

  /** Whether {@link ready} has more work even without further input. */
  get hasMore(): boolean {
    const { log, awaitsRepair, compactionDue } = this.state;
    return (log.handedOutIndex < log.commitIndex && !awaitsRepair && !log.isNextCorrupt) || compactionDue;
  }

  /** How far the log can be compacted without cutting off a responsive follower; Infinity unless leader. */
  get neededIndex(): Index {
    return neededIndex(this.state);
  }

  private takePersist(): Persist | null {
    const { state } = this;
    const dirty = state.hardStateSeq === null;
    const mustWait = state.heldMessages.length > 0 && state.persistedSeq < state.persistSeq;
    if (!dirty && !state.log.hasUnwritten && !state.compactionDue && !state.isFloorDue && !mustWait) {
      if (state.heldMessages.length > 0) {
        for (const held of state.heldMessages) state.messages.push(held); // the state they depend on is already durable
        state.heldMessages = [];
      }
      return null;
    }
    if (state.persistedSeq === state.persistSeq) state.diskProgressAt = state.now;
    const seq = ++state.persistSeq;
    const { truncateFrom, entries } = state.log.takeUnwritten(seq);
    if (dirty) state.hardStateSeq = seq;
    const sendWhenDurable = state.heldMessages;
    state.heldMessages = [];
    const hardState = dirty ? { term: state.term, vote: state.vote } : null;
    const compaction = takeCompaction(state);
    const { committed } = state.log;
    const { floor, isFloorDue } = state;
    state.isFloorDue = false;
    // Until the log is refilled, its configuration may be older than the one that the node has forgotten.
    const partner = floor === null ? partnerOf(state.membership, state.id) : floor.partner;
    return {
      group: state.options.group,
      seq,
      hardState,
      truncateFrom,
      compaction,
      entries,
      committed,
      sendWhenDurable,
      ...(isFloorDue && { floor }),
      ...(partner !== null && { partner }),
    };
  }

  private takeSoftState(): SoftState | null {
    const { role, term, leader } = this.state;
    const { softState } = this;
    if (softState.role === role.kind && softState.term === term && softState.leader === leader) return null;
    this.softState = { role: role.kind, term, leader };
    return this.softState;
  }

  /** A read-only view of the state, for status, tests and invariants. */
  get view(): Readonly<RaftState> {
    return this.state;
  }

  /** Whether this node is leader and has committed in its term, so that reads need no further entry. */
  get hasCommittedAsLeader(): boolean {
    return this.state.role.kind === "leader" && committedInTerm(this.state);
  }

  /** Whether this node must stop because the cluster has bound it to another directory (rule P13). */
  get isDirectoryRejected(): boolean {
    return isDirectoryRejected(this.state);
  }

  private advance(now: Millis): void {
    assert(now >= this.state.now, "the clock went back");
    this.state.now = now;
  }
}
