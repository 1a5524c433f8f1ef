/**
 * One replicated group on this node: its core, its state machine and their pending requests. Routes requests and
 * processes the core's output, except for what all groups share: disk, network and time.
 */
import type { EventLog, EventData } from "../events/mod.ts";
import type { Logger } from "../lib/logger.ts";
import type { Random } from "../lib/random.ts";
import {
  type AppendEntries,
  type CommitFloor,
  type DirectoryNumber,
  type Entry,
  type EntryId,
  epochAt,
  type GroupId,
  type LogReader,
  type Message,
  type Millis,
  Raft,
  type Ready,
  type Restored,
  type SoftState,
  type Index,
} from "../raft/mod.ts";
import type { SnapshotMeta, SnapshotStore } from "../storage/mod.ts";
import { membershipCodec } from "../wire/membership_codec.ts";
import { Applier } from "./applier.ts";
import { CatchUp } from "./catch_up.ts";
import type { ForwardedWrites } from "./forwarded_writes.ts";
import { GroupMetrics } from "./group_metrics.ts";
import { idleHeartbeatMsOf, type ReplicaLimits } from "./limits.ts";
import type { ReplicatedMachine, MachineContext, PayloadFormat } from "./state_machine.ts";
import type { MembershipOutcome } from "./membership.ts";
import { MembershipChanges, type MembershipChangeOptions } from "./membership_changes.ts";
import type { Rejection, TransferOutcome, WriteOutcome } from "./outcomes.ts";
import type { ReadRequest } from "./read_queue.ts";
import { Reads } from "./reads.ts";
import { reject, rejectAsNonLeader } from "./rejections.ts";
import type { Consistency, Propose, WriteRequest } from "./requests.ts";
import { Repair } from "./repair.ts";
import { SlotClaims, type SnapshotSlots } from "./snapshot_slots.ts";
import { Snapshotter } from "./snapshotter.ts";
import { Transfers } from "./transfers.ts";
import { Writes } from "./writes.ts";

export interface GroupOptions {
  readonly id: number;
  readonly group: GroupId;
  readonly directory: DirectoryNumber;
  readonly limits: ReplicaLimits;
  /** The members of the cluster, of which the group may have only some; null while this node cannot know them. */
  readonly clusterNodes?: () => readonly number[] | null;
  /** Whether all members can commit without the leader's count (rule L16). Default: false. */
  readonly followersCommit?: () => boolean;
}

export interface GroupPorts<M extends ReplicatedMachine> {
  readonly restored: Restored;
  readonly log: LogReader;
  readonly snapshots: SnapshotStore;
  /** Shared with the other groups of the node. Without it, the snapshots of this group never wait. */
  readonly snapshotSlots?: SnapshotSlots | undefined;
  readonly newMachine: (context: MachineContext) => M;
  readonly random: Random;
  /** The monotonic clock. */
  readonly now: () => Millis;
  /** Milliseconds since 1970. Only the first election of an epoch reads it. */
  readonly wallTime?: () => number;
  readonly logger: Logger;
  readonly events: EventLog;
  /** Called after each change of role, term, leader or readiness. */
  readonly onChange: () => void;
  /** Schedules another loop iteration, for work that no incoming request would trigger. */
  readonly wake: () => void;
}

export class Group<M extends ReplicatedMachine = ReplicatedMachine> {
  private readonly id: GroupId;
  readonly raft: Raft;
  readonly machine: M;
  readonly snapshotter: Snapshotter;
  readonly catchUp: CatchUp;
  readonly repair: Repair;
  readonly metrics = new GroupMetrics();
  private readonly logger: Logger;
  private readonly events: EventLog;
  private readonly onChange: () => void;
  private readonly now: () => Millis;
  private readonly slots: SlotClaims;
  private readonly writes: Writes;
  private readonly reads: Reads;
  private readonly transfers: Transfers;
  private readonly changes: MembershipChanges;
  private readonly applier: Applier;
  /** The unreadable entry that was last logged. */
  private loggedUnreadableIndex = 0;
  private wasReady = false;
  private wasRemoved = false;
  private stopping = false;

  constructor(options: GroupOptions, ports: GroupPorts<M>, now: Millis) {
    this.id = options.group;
    this.logger = ports.logger;
    this.events = ports.events;
    this.onChange = ports.onChange;
    this.now = ports.now;
    const { random, logger, restored, wake } = ports;
    const propose: Propose = (request, done) => {
      this.writes.add(request, done);
      wake();
    };
    const machine = ports.newMachine({ propose, now: ports.now, wake });
    this.machine = machine;
    const slots = new SlotClaims(ports.snapshotSlots, wake);
    this.slots = slots;
    this.snapshotter = new Snapshotter(options.group, options.limits, {
      store: ports.snapshots,
      slots,
      machine,
      random,
      logger,
      now: ports.now,
      wake,
    });
    const snapshot = this.snapshotter.restore(restored);
    const quiesceAfterMs = options.group === 0 ? Infinity : options.limits.quiesceAfterMs; // other groups depend on group 0
    const idleHeartbeatMs = idleHeartbeatMsOf(options.limits);
    const raftOptions = { ...options.limits, ...options, quiesceAfterMs, idleHeartbeatMs, codec: membershipCodec };
    const queueing = ports.snapshotSlots && { takeTransferSlot: slots.take.bind(slots) };
    const currentEpoch = (): number => epochAt(ports.wallTime?.() ?? 0);
    this.raft = new Raft({ ...raftOptions, ...queueing, currentEpoch }, restored, ports.log, random, now);
    if (snapshot !== null) this.raft.snapshotRestored(snapshot);
    this.catchUp = new CatchUp(this.raft.view);
    this.catchUp.onApplied(machine.appliedIndex);
    const { index: lastIndex, term: lastTerm } = this.raft.view.log.last;
    this.emit({ kind: "started", facts: { isNew: restored.boot === 1, lastIndex, lastTerm } });
    this.writes = new Writes(options.limits, this.raft, {
      now: ports.now,
      metrics: this.metrics,
      format: machine.format,
      random,
      beforeWrite: (request) => machine.beforeWrite?.(request),
      hasAppliedEarlierTerms: () => this.hasAppliedEarlierTerms,
    });
    this.reads = new Reads(options.limits, {
      raft: this.raft,
      machine,
      onResponded: (count) => {
        this.metrics.reads += count;
      },
      wake,
    });
    this.repair = new Repair({
      raft: this.raft,
      machine,
      logger,
      emit: (event) => this.emit(event),
      isRecorded: () => this.snapshotter.isRecorded,
      compactLog: () => void this.snapshotter.compactLog(this.raft),
      onChange: () => {
        wake();
        this.onChange();
      },
    });
    this.transfers = new Transfers(this.raft);
    this.changes = new MembershipChanges(this.raft, (time) => this.submitAll(time));
    this.applier = new Applier({
      machine,
      resultsFor: (entry) => this.writes.resultsFor(entry),
      onApplied: (entry) => this.onApplied(entry),
    });
  }

  /** Emits an event that does not come from the core. */
  emit(event: EventData): void {
    this.events.add({ ...event, term: this.raft.view.term });
  }

  /** Whether a leader is known and has committed in its term, and this build can read its entries. */
  get ready(): boolean {
    const { leader, log, term, unreadable } = this.raft.view;
    return leader !== null && unreadable === null && log.termAt(log.commitIndex) === term;
  }

  /** Client commands that are not yet applied. */
  get pendingWrites(): number {
    return this.writes.pending;
  }

  /** Queues commands to be proposed at the end of the loop iteration, or rejects them immediately. */
  write(request: WriteRequest, done: (outcome: WriteOutcome) => void): void {
    const rejection = this.rejection();
    if (rejection !== null) done(rejection);
    else this.writes.admit(request, done);
  }

  /** The writes that this node has forwarded to the leader. */
  get forwarded(): ForwardedWrites {
    return this.writes.forwarded;
  }

  private rejection(): Rejection | null {
    const { view } = this.raft;
    if (this.stopping) return reject(view, "stopping");
    if (view.role.kind !== "leader") return rejectAsNonLeader(view);
    return this.snapshotter.isLoading ? reject(view, "overloaded") : null; // writes are checked against the state
  }

  read(request: ReadRequest, consistency: Consistency): void {
    if (this.stopping) request.done(reject(this.raft.view, "stopping"));
    else this.reads.add(request, consistency);
  }

  /** Describes a snapshot of the current state; null if none can be taken now. */
  snapshotMeta(): SnapshotMeta | null {
    const { machine } = this;
    const { log } = this.raft.view;
    if (machine.isApplying) return null;
    const index = machine.appliedIndex;
    const membership = log.memberships.at(index);
    // The node is new, is joining and has no configuration yet, or is still replaying its log.
    if (index === 0 || membership.voters.length === 0 || !this.reads.hasReplayed) return null;
    return { group: this.id, index, term: log.termAt(index), membership };
  }

  transferLeader(to: number | null, now: Millis, done: (outcome: TransferOutcome) => void): void {
    if (this.stopping) return done(reject(this.raft.view, "stopping"));
    this.submitAll(now); // propose earlier requests before the transfer
    this.transfers.start(to, now, done);
  }

  changeMembership(change: MembershipChangeOptions, now: Millis, done: (outcome: MembershipOutcome) => void): void {
    const rejection = this.rejection();
    if (rejection !== null) return done(rejection);

    this.changes.start(change, now, done);
  }

  /** Handles a message from a peer. */
  step(message: Message, now: Millis): void {
    if (message.kind === "Placement") return this.forwarded.onPlacement(message, this.raft.view.log.handedOutIndex);
    this.catchUp.onMessage(message);
    this.raft.step(message.kind === "AppendEntries" ? truncateUnreadable(message, this.machine.format) : message, now);
    const { unreadable } = this.raft.view;
    if (unreadable === null || unreadable.index === this.loggedUnreadableIndex) return;
    this.loggedUnreadableIndex = unreadable.index;
    this.logger.log("error", "entry refused", {
      ...unreadable,
      hint: "start this node with the same version of proa as the leader",
    });
  }

  /** Peers have evidence that this replica has forgotten entries. It serves nothing until a leader has refilled it. */
  raiseFloor(floor: CommitFloor, now: Millis): void {
    this.raft.raiseFloor(floor, now);
    if (this.raft.view.floor === null) return;
    this.catchUp.restart();
    this.onChange();
  }

  /** When {@link tick} or {@link submit} must next be called. */
  get deadline(): Millis {
    const { raft, writes, transfers, changes, machine } = this;
    return Math.min(raft.deadline, writes.deadline, transfers.deadline, changes.deadline, machine.deadline ?? Infinity);
  }

  /** `groupCount` groups share the turn. */
  onTurnStart(groupCount: number): void {
    this.slots.onTurnStart();
    this.writes.onTurnStart(groupCount);
    this.machine.onTurnStart?.(groupCount);
  }

  /** `lateMs` is how late this node's last timer fired. */
  tick(now: Millis, lateMs: Millis): void {
    if (this.raft.view.quiescent) this.raft.advanceTime(now);
    if (lateMs > 0) this.raft.reportLateness(lateMs, now);
    if (now >= this.raft.deadline) this.raft.tick(now);
    this.writes.tick(now);
    this.changes.tick(now);
    this.transfers.failExpired(now, this.raft.view.leader);
    this.machine.tick?.(now);
  }

  /**
   * Submits this loop iteration's requests to the core, except those held for batching. `now` must not precede their
   * arrival.
   */
  submit(now: Millis): void {
    this.reads.submit(now);
    this.writes.submit();
  }

  private submitAll(now: Millis): void {
    if (this.raft.view.quiescent) this.raft.advanceTime(now);
    this.reads.requestIndex(now, { leasedOnly: false });
    this.writes.propose();
  }

  /** Takes the core's pending work. Takes no committed entries while an expensive entry is being applied. */
  takeReady(): Ready | null {
    return this.raft.ready({ takesCommitted: !this.isApplying });
  }

  /** Whether an entry is partly applied or a snapshot partly loaded, so that {@link resumeApply} must be called next. */
  get isApplying(): boolean {
    return this.applier.isBehind || this.snapshotter.isLoading;
  }

  /** Whether {@link resumeApply} can make progress in the next loop iteration. */
  get canApply(): boolean {
    return this.isApplying && this.machine.isWaiting !== true;
  }

  /** False on a new leader until it has applied the entries that precede its term. */
  get hasAppliedEarlierTerms(): boolean {
    const { role } = this.raft.view;
    return role.kind !== "leader" || this.machine.appliedIndex >= role.firstIndex - 1;
  }

  /** Whether writes wait for their check, which continues in the next loop iteration. */
  get isChecking(): boolean {
    return this.writes.isChecking;
  }

  resumeApply(): void {
    if (!this.snapshotter.isLoading) this.apply();
    else if (this.snapshotter.loadSlice()) this.machine.onSnapshotInstalled?.();
    this.reads.onApplied();
    if (this.catchUp.onApplied(this.machine.appliedIndex)) this.onChange();
  }

  /** Continues the long reads, and reports the corruption that this turn has found. Call once per loop iteration. */
  resumeReads(): void {
    this.reads.resume();
    this.repair.update(this.now());
    this.reads.redirect();
  }

  private apply(): void {
    const { appliedIndex, urgentChanges } = this.machine;
    const startedAt = this.now();
    this.applier.run();
    this.metrics.applies.record(this.now() - startedAt);
    if (this.machine.urgentChanges !== urgentChanges) this.raft.notifyCommit();
    if (this.machine.appliedIndex === appliedIndex) return;
    this.raft.applied(this.machine.appliedIndex);
    const { appliedIndex: last, revision } = this.machine;
    this.emit({ kind: "applied", facts: { first: appliedIndex + 1, last, revision } });
    this.maintain();
  }

  /** Lets the state machine of a leader propose its own commands. */
  maintain(): void {
    if (!this.stopping && this.raft.view.role.kind === "leader" && this.ready)
      this.machine.onAppliedAsLeader?.(this.now());
  }

  /** Whether a snapshot is being received or loaded. */
  get isInstalling(): boolean {
    const { role } = this.raft.view;
    return this.snapshotter.isLoading || (role.kind === "follower" && role.receiving !== null);
  }

  /** Processes the group-local part of `ready`, after its messages and its write were submitted. */
  processReady(ready: Ready, now: Millis): void {
    if (ready.softState !== null) this.onSoftState(ready.softState, now);
    this.metrics.onCommitted(this.raft.view.log.commitIndex, this.now);
    if (this.raft.view.isRemoved && !this.wasRemoved) this.onRemoved();
    if (ready.committed.length > 0) {
      this.applier.add(ready.committed, { areCopies: ready.committedIsCopy });
      this.apply();
    }
    for (const chunk of ready.chunks) {
      this.writes.onSkipped(chunk.snapshot.index); // the transfer may take minutes, and reveals no outcome
      if (this.snapshotter.storeChunk(this.raft, chunk)) this.onSnapshotInstalled(chunk.snapshot.index);
    }
    for (const read of ready.reads) this.reads.onDecided(read);
    this.reads.onApplied();
    this.reads.rejectLeaderless();
    const hasCaughtUp = this.catchUp.onApplied(this.machine.appliedIndex);
    if (hasCaughtUp || ready.softState !== null || this.ready !== this.wasReady) {
      this.wasReady = this.ready;
      this.onChange();
    }
  }

  private onSnapshotInstalled(index: Index): void {
    this.applier.clear();
    this.repair.onInstalled();
    if (this.snapshotter.isLoading) this.catchUp.waitFor(index);
    else this.machine.onSnapshotInstalled?.();
    this.changes.fail("leadershipLost");
    this.onChange();
  }

  private onSoftState(softState: SoftState, now: Millis): void {
    this.logger.log("info", "role", { role: softState.role, term: softState.term, leader: softState.leader });
    this.metrics.onRole(softState);
    this.machine.onLeadershipChange?.(softState.role === "leader", now);
    if (softState.role === "leader") {
      const inLog = (id: EntryId): boolean => this.raft.view.log.matches(id);
      this.changes.onLeadershipWon(inLog);
      this.writes.onLeadershipWon(inLog);
    } else {
      this.writes.onLeadershipLost(now + this.raft.view.campaignMs);
      this.changes.onLeadershipLost(now + 2 * this.raft.view.campaignMs);
    }
    this.transfers.onChange(softState);
  }

  private onRemoved(): void {
    this.emit({ kind: "removed", facts: {} });
    this.wasRemoved = true;
    this.logger.log("warn", "this node has left the cluster permanently", {
      advice: "stop it and delete its directory",
    });
  }

  private onApplied(entry: Entry): void {
    const { log, leader } = this.raft.view;
    this.snapshotter.onApplied(entry);
    this.writes.onApplied(entry);
    this.changes.onApplied(entry, () => log.memberships.at(entry.index), leader);
  }

  /** Fails all pending requests and rejects new ones. */
  stop(): void {
    this.stopping = true;
    this.writes.stop();
    this.reads.stop();
    this.changes.stop();
    this.transfers.rejectAll();
    this.snapshotter.close();
    this.machine.onStop?.();
  }
}

/** Cuts the batch before the first entry that this build cannot apply, which must not enter its log (rule X4). */
function truncateUnreadable(message: AppendEntries, format: PayloadFormat): AppendEntries {
  for (const [position, { kind, payload }] of message.entries.entries()) {
    const error = kind === "commands" ? format.check(payload) : null;
    if (error !== null) return { ...message, entries: message.entries.slice(0, position), unreadable: error };
  }
  return message;
}
