/** Starts changes of the configuration, and tells the clients that asked for them how they ended. */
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
import { refuseAsNonLeader } from "./refusals.ts";

export interface MembershipWish {
  readonly request: MembershipRequest;
  /** Where the members listen now. */
  readonly servers: readonly Server[];
  /** Whether only to say what would be done. */
  readonly plan: boolean;
}

interface WaitingChange {
  /** The entry that began it. */
  readonly id: EntryId;
  readonly before: Membership;
  readonly done: (outcome: MembershipOutcome) => void;
}

export class MembershipChanges {
  private waiting: WaitingChange[] = [];
  /** When waiting clients are told that the outcome is unknown; Infinity while this node leads. */
  deadline: Millis = Infinity;

  constructor(private readonly raft: Raft) {}

  start(wish: MembershipWish, now: Millis, done: (outcome: MembershipOutcome) => void): void {
    const { raft } = this;
    const before = raft.view.membership;
    const target = targetOf(before, wish.request, wish.servers);
    if ("reason" in target) return done({ kind: "refused", ...target });
    const answer = wish.plan ? raft.planMembership(target, now) : raft.changeMembership(target, now);
    if (!answer.ok) {
      if (answer.reason === "notLeader") done(refuseAsNonLeader(raft.view));
      else done({ kind: "refused", reason: answer.reason, nodes: answer.nodes });
    } else if ("after" in answer) done({ kind: "planned", before, after: answer.after });
    else this.waiting.push({ id: answer.id, before, done });
  }

  /** `membership` is in force at `entry`, which was applied. */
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

  /** This node lost leadership. The next leader ends a change that has begun, so wait a little before giving up. */
  onLeadershipLost(deadline: Millis): void {
    if (this.waiting.length > 0) this.deadline = Math.min(this.deadline, deadline);
  }

  /** This node leads again: a change whose entry is gone from its log may live on elsewhere, but this node will not see its end. */
  onLeadershipWon(inLog: (id: EntryId) => boolean): void {
    this.deadline = Infinity;
    this.end(({ id }) => (inLog(id) ? null : { kind: "unknown", reason: "leadershipLost" }));
  }

  fail(reason: "leadershipLost" | "stopping"): void {
    this.deadline = Infinity;
    this.end(() => ({ kind: "unknown", reason }));
  }

  private end(outcomeOf: (change: WaitingChange) => MembershipOutcome | null): void {
    const { waiting } = this;
    this.waiting = [];
    for (const change of waiting) {
      const outcome = outcomeOf(change);
      if (outcome === null) this.waiting.push(change);
      else change.done(outcome);
    }
  }
}
