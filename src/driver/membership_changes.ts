/** Starts membership changes and reports their outcomes to the requesting clients. */
import {
  type Entry,
  type EntryId,
  isJoint,
  type Membership,
  type Millis,
  type NodeId,
  type Raft,
  type Server,
} from "../raft/mod.ts";
import { type MembershipOutcome, type MembershipRequest, targetOf } from "./membership.ts";
import { rejectAsNonLeader } from "./rejections.ts";

export interface MembershipChangeOptions {
  readonly request: MembershipRequest;
  /** The members' current addresses. */
  readonly servers: readonly Server[];
  /** Whether this is a dry run. */
  readonly plan: boolean;
}

interface PendingChange {
  /** The change's first entry. */
  readonly id: EntryId;
  readonly before: Membership;
  readonly done: (outcome: MembershipOutcome) => void;
}

export class MembershipChanges {
  private waiting: PendingChange[] = [];
  /** When waiting clients get an unknown outcome; Infinity while this node is leader. */
  deadline: Millis = Infinity;

  constructor(private readonly raft: Raft) {}

  start(options: MembershipChangeOptions, now: Millis, done: (outcome: MembershipOutcome) => void): void {
    const { raft } = this;
    const before = raft.view.membership;
    const target = targetOf(before, options.request, options.servers);
    if ("reason" in target) return done({ kind: "refused", ...target });
    const result = options.plan ? raft.planMembership(target, now) : raft.changeMembership(target, now);
    if (!result.ok) {
      if (result.reason === "notLeader") done(rejectAsNonLeader(raft.view));
      else done({ kind: "refused", reason: result.reason, nodes: result.nodes });
    } else if ("after" in result) done({ kind: "planned", before, after: result.after });
    else this.waiting.push({ id: result.id, before, done });
  }

  /** Called when `entry` is applied. `membership` returns the configuration in effect at that entry. */
  onApplied(entry: Entry, membership: () => Membership, leader: NodeId | null): void {
    if (this.waiting.length === 0) return;
    this.end(({ id, before }) => {
      // Another leader's entry is committed here, so ours never can be.
      if (entry.index === id.index && entry.term !== id.term)
        return { kind: "notApplied", reason: "notLeader", leader };
      if (entry.index < id.index || entry.kind !== "membership" || isJoint(membership())) return null;
      return { kind: "changed", before, after: membership() };
    });
  }

  /** This node lost leadership. The next leader completes a change in progress, so wait a little before giving up. */
  onLeadershipLost(deadline: Millis): void {
    if (this.waiting.length > 0) this.deadline = Math.min(this.deadline, deadline);
  }

  /**
   * This node is leader again. A change whose entry is no longer in its log may survive on another node, so its outcome
   * is unknown.
   */
  onLeadershipWon(inLog: (id: EntryId) => boolean): void {
    this.deadline = Infinity;
    this.end(({ id }) => (inLog(id) ? null : { kind: "unknown", reason: "leadershipLost" }));
  }

  fail(reason: "leadershipLost" | "stopping"): void {
    this.deadline = Infinity;
    this.end(() => ({ kind: "unknown", reason }));
  }

  private end(outcomeOf: (change: PendingChange) => MembershipOutcome | null): void {
    const { waiting } = this;
    this.waiting = [];
    for (const change of waiting) {
      const outcome = outcomeOf(change);
      if (outcome === null) this.waiting.push(change);
      else change.done(outcome);
    }
  }
}
