/**
 * One replicated group on this node: its core, its state machine and their pending requests. Routes requests and
 * processes the core's output, except for what all groups share: disk, network and time.
 */
import type { EventLog, Happened } from "../events/mod.ts";
import type { Logger } from "../lib/logger.ts";
import type { Random } from "../lib/random.ts";
import {
  type AppendEntries,
  type DirectoryNumber,
  type Entry,
  type EntryId,
  type GroupId,
  type LogReader,
  type Message,
  type Millis,
  Raft,
  type Ready,
  type Restored,
  type SoftState,
} from "../raft/mod.ts";
import type { SnapshotMeta, SnapshotStore } from "../storage/mod.ts";
import { membershipCodec } from "../wire/membership_codec.ts";
import { Applier } from "./applier.ts";
import { CatchUp } from "./catch_up.ts";
import { GroupMetrics } from "./group_metrics.ts";
import { quietHeartbeatMsOf, type ReplicaLimits } from "./limits.ts";
import type { Machine, MachineContext, PayloadFormat } from "./state_machine.ts";
import type { MembershipOutcome } from "./membership.ts";
import { MembershipChanges, type MembershipWish } from "./membership_changes.ts";
import type { Refusal, TransferOutcome, WriteOutcome } from "./outcomes.ts";
import type { ReadRequest } from "./read_queue.ts";
import { Reads } from "./reads.ts";
import { refuse, refuseAsNonLeader } from "./refusals.ts";
import type { Consistency, Propose, WriteRequest } from "./requests.ts";
import { Snapshotter } from "./snapshotter.ts";
import { Transfers } from "./transfers.ts";
import { Writes } from "./writes.ts";

export interface GroupOptions {
  readonly id: number;
  readonly group: GroupId;
  readonly directory: DirectoryNumber;
  readonly limits: ReplicaLimits;
}

export interface GroupPorts<M extends Machine> {
  readonly restored: Restored;
  readonly log: LogReader;
  readonly snapshots: SnapshotStore;
  readonly newMachine: (context: MachineContext) => M;
  readonly random: Random;
  /** The monotonic clock. */
  readonly now: () => Millis;
  readonly logger: Logger;
  readonly events: EventLog;
  /** Called after each change of role, term, leader or readiness. */
  readonly onChange: () => void;
  /** Schedules another loop iteration, for work that no incoming request would trigger. */
  readonly wake: () => void;
}

export class Group<M extends Machine = Machine> {
  private readonly id: GroupId;
  readonly raft: Raft;
  readonly machine: M;
  readonly snapshotter: Snapshotter;
  readonly catchUp: CatchUp;
  readonly metrics = new GroupMetrics();
  private readonly logger: Logger;
  private readonly events: EventLog;
  private readonly onChange: () => void;
  private readonly now: () => Millis;
  private readonly writes: Writes;
  private readonly reads: Reads;
  private readonly transfers: Transfers;
  private readonly changes: MembershipChanges;
  private readonly applier: Applier;
  /** The unreadable entry that was last logged. */
  private unreadableLogged = 0;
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
    const machine = ports.newMachine({ propose, now: ports.now });
    this.machine = machine;
    this.snapshotter = new Snapshotter(options.group, options.limits, {
      store: ports.snapshots,
      machine,
      random,
      logger,
      now: ports.now,
    });
    const snapshot = this.snapshotter.restore(restored.snapshot);
    const restAfterMs = options.group === 0 ? Infinity : options.limits.restAfterMs; // other groups depend on group 0
    const quietHeartbeatMs = quietHeartbeatMsOf(options.limits);
    const raftOptions = { ...options.limits, ...options, restAfterMs, quietHeartbeatMs, codec: membershipCodec };
    this.raft = new Raft(raftOptions, restored, ports.log, random, now);
    if (snapshot !== null) this.raft.snapshotRestored(snapshot);
    this.catchUp = new CatchUp(this.raft.view);
    this.catchUp.onApplied(machine.appliedIndex);
    const { index: lastIndex, term: lastTerm } = this.raft.view.log.last;
    this.tell({ kind: "started", facts: { isNew: restored.boot === 1, lastIndex, lastTerm } });
    this.writes = new Writes(options.limits, this.raft, {
      now: ports.now,
      metrics: this.metrics,
      format: machine.format,
    });
    this.reads = new Reads(options.limits, {
      raft: this.raft,
      machine,
      onAnswered: (count) => {
        this.metrics.reads += count;
      },
      wake,
    });
    this.transfers = new Transfers(this.raft);
    this.changes = new MembershipChanges(this.raft);
    this.applier = new Applier({
      machine,
      resultsFor: (entry) => this.writes.resultsFor(entry),
      onApplied: (entry) => {
        this.onApplied(entry);
      },
    });
  }

  /** Emits an event that does not come from the core. */
  tell(happened: Happened): void {
    this.events.add({ ...happened, term: this.raft.view.term });
  }

  /** Whether a leader is known and has committed in its term, so that requests need not wait for that. */
  get ready(): boolean {
    const { leader, log, term } = this.raft.view;
    return leader !== null && log.termAt(log.commitIndex) === term;
  }

  /** Client commands that are not yet applied. */
  get pendingWrites(): number {
    return this.writes.pending;
  }

  /** Queues commands to be proposed at the end of the loop iteration, or rejects them immediately. */
  write(request: WriteRequest, done: (outcome: WriteOutcome) => void): void {
    const refusal = this.refusal();
    if (refusal !== null) done(refusal);
    else this.writes.admit(request, done);
  }

  private refusal(): Refusal | null {
    const { view } = this.raft;
    if (this.stopping) return refuse(view, "stopping");
    return view.role.kind === "leader" ? null : refuseAsNonLeader(view);
  }

  read(request: ReadRequest, consistency: Consistency): void {
    if (this.stopping) request.done(refuse(this.raft.view, "stopping"));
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
    if (this.stopping) return done(refuse(this.raft.view, "stopping"));
    this.submitAll(now); // propose earlier requests before the transfer
    this.transfers.start(to, now, done);
  }

  changeMembership(wish: MembershipWish, now: Millis, done: (outcome: MembershipOutcome) => void): void {
    const refusal = this.refusal();
    if (refusal !== null) return done(refusal);
    this.submitAll(now); // propose earlier requests before the change
    this.changes.start(wish, now, done);
  }

  /** Handles a message from a peer. */
  step(message: Message, now: Millis): void {
    this.catchUp.onMessage(message);
    this.raft.step(message.kind === "AppendEntries" ? readable(message, this.machine.format) : message, now);
    const { unreadable } = this.raft.view;
    if (unreadable === null || unreadable.index === this.unreadableLogged) return;
    this.unreadableLogged = unreadable.index;
    this.logger.log("error", "entry refused", {
      ...unreadable,
      hint: "start this node with the same version of proa as the leader",
    });
  }

  /** When {@link tick} or {@link submit} must next be called. */
  get deadline(): Millis {
    const { raft, writes, transfers, changes, machine } = this;
    return Math.min(raft.deadline, writes.deadline, transfers.deadline, changes.deadline, machine.deadline ?? Infinity);
  }

  /** `groupCount` groups share the turn. */
  onTurnStart(groupCount: number): void {
    this.writes.onTurnStart(groupCount);
    this.machine.onTurnStart?.(groupCount);
  }

  /** `lateMs` is how late this node's last timer fired. */
  tick(now: Millis, lateMs: Millis): void {
    if (this.raft.view.rests) this.raft.passTime(now);
    if (lateMs > 0) this.raft.ranLate(lateMs, now);
    if (now >= this.raft.deadline) this.raft.tick(now);
    this.writes.tick(now);
    if (now >= this.changes.deadline) this.changes.fail("leadershipLost");
    this.transfers.onTime(now, this.raft.view.leader);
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
    if (this.raft.view.rests) this.raft.passTime(now);
    this.reads.requestIndex(now, { leasedOnly: false });
    this.writes.propose();
  }

  /** Takes the core's pending work. Takes no committed entries while an expensive entry is being applied. */
  takeReady(): Ready | null {
    return this.raft.ready({ takesCommitted: !this.applier.isBehind });
  }

  /** Whether an entry is partly applied, so that {@link goOnApplying} must be called in the next loop iteration. */
  get isApplying(): boolean {
    return this.applier.isBehind;
  }

  /** Whether writes wait for their check, which continues in the next loop iteration. */
  get isChecking(): boolean {
    return this.writes.isChecking;
  }

  goOnApplying(): void {
    this.apply();
    this.reads.onApplied();
    if (this.catchUp.onApplied(this.machine.appliedIndex)) this.onChange();
  }

  /** Continues the long reads. Call once per loop iteration. */
  goOnReading(): void {
    this.reads.goOn();
  }

  private apply(): void {
    const { appliedIndex } = this.machine;
    const startedAt = this.now();
    this.applier.run();
    this.metrics.applies.record(this.now() - startedAt);
    if (this.machine.appliedIndex === appliedIndex) return;
    this.raft.applied(this.machine.appliedIndex);
    const { appliedIndex: last, revision } = this.machine;
    this.tell({ kind: "applied", facts: { first: appliedIndex + 1, last, revision } });
    if (!this.stopping && this.raft.view.role.kind === "leader" && this.ready)
      this.machine.onAppliedAsLeader?.(this.now());
  }

  /** Processes the group-local part of `ready`, after its messages and its write were submitted. */
  carryOut(ready: Ready, now: Millis): void {
    if (ready.softState !== null) this.onSoftState(ready.softState, now);
    this.metrics.onCommitted(this.raft.view.log.commitIndex, this.now);
    if (this.raft.view.isRemoved && !this.wasRemoved) this.onRemoved();
    if (ready.committed.length > 0) {
      this.applier.add(ready.committed, { areCopies: ready.committedIsCopy });
      this.apply();
    }
    for (const chunk of ready.chunks) {
      if (!this.snapshotter.keep(this.raft, chunk)) continue;
      this.applier.clear();
      this.machine.onSnapshotInstalled?.();
      this.writes.onSkipped(this.machine.appliedIndex);
      this.changes.fail("leadershipLost");
    }
    for (const read of ready.reads) this.reads.onDecided(read);
    this.reads.onApplied();
    this.reads.refuseLeaderless();
    const hasCaughtUp = this.catchUp.onApplied(this.machine.appliedIndex);
    if (hasCaughtUp || ready.softState !== null || this.ready !== this.wasReady) {
      this.wasReady = this.ready;
      this.onChange();
    }
  }

  private onSoftState(soft: SoftState, now: Millis): void {
    this.logger.log("info", "role", { role: soft.role, term: soft.term, leader: soft.leader });
    this.metrics.onRole(soft);
    this.machine.onLeadershipChange?.(soft.role === "leader", now);
    if (soft.role === "leader") {
      const inLog = (id: EntryId): boolean => this.raft.view.log.matches(id);
      this.changes.onLeadershipWon(inLog);
      this.writes.onLeadershipWon(inLog);
    } else {
      this.writes.onLeadershipLost(now + this.raft.view.campaignMs);
      this.changes.onLeadershipLost(now + 2 * this.raft.view.campaignMs);
    }
    this.transfers.onChange(soft);
  }

  private onRemoved(): void {
    this.tell({ kind: "removed", facts: {} });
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
    this.changes.fail("stopping");
    this.transfers.refuseAll();
    this.snapshotter.close();
  }
}

/** Cuts the batch before the first entry that this build cannot apply, which must not enter its log (rule X4). */
function readable(message: AppendEntries, format: PayloadFormat): AppendEntries {
  for (const [position, { kind, payload }] of message.entries.entries()) {
    const problem = kind === "commands" ? format.check(payload) : null;
    if (problem !== null) return { ...message, entries: message.entries.slice(0, position), unreadable: problem };
  }
  return message;
}
