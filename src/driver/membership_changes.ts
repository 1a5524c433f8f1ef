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
  sameIds,
} from "../raft/mod.ts";
import { type MembershipOutcome, type MembershipRequest, targetOf } from "./membership.ts";
import { rejectAsNonLeader, reject } from "./rejections.ts";
import { VoterCheck } from "./voter_check.ts";

export interface MembershipChangeOptions {
  readonly request: MembershipRequest;
  /** The members' current addresses. */
  readonly servers: readonly Server[];
  /** Whether this is a dry run. */
  readonly plan: boolean;
  /** Set if a dry run has just checked the voters. The change then starts before the call returns. */
  readonly isChecked?: boolean;
}

interface PendingChange {
  /** The change's first entry. */
  readonly id: EntryId;
  readonly before: Membership;
  readonly done: (outcome: MembershipOutcome) => void;
}

/** A change that waits for its voters to respond. */
interface CheckedChange {
  readonly options: MembershipChangeOptions;
  readonly check: VoterCheck;
  readonly done: (outcome: MembershipOutcome) => void;
}

export class MembershipChanges {
  private readonly checking: CheckedChange[] = [];
  private waiting: PendingChange[] = [];
  /** When waiting clients get an unknown outcome; Infinity while this node is leader. */
  private givesUpAt: Millis = Infinity;

  constructor(
    private readonly raft: Raft,
    /** Proposes the requests that arrived before the change. */
    private readonly submitAll: (now: Millis) => void,
  ) {}

  get deadline(): Millis {
    return this.checking.reduce((first, { check }) => Math.min(first, check.deadline), this.givesUpAt);
  }

  start(options: MembershipChangeOptions, now: Millis, done: CheckedChange["done"], check?: VoterCheck): void {
    const { raft } = this;
    this.submitAll(now);
    const before = raft.view.membership;
    const target = targetOf(before, options.request, options.servers);
    if ("reason" in target) return done({ kind: "refused", ...target });
    const plan = raft.planMembership(target, now);
    const { voters } = plan.ok ? plan.after : before;
    if (options.isChecked !== true && !sameIds(voters, before.voters) && check?.confirms(voters) !== true) {
      this.checking.push({ options, check: new VoterCheck(raft, voters, now), done });
      return;
    }
    const result = options.plan ? plan : raft.changeMembership(target, now);
    if (!result.ok) {
      if (result.reason === "notLeader") done(rejectAsNonLeader(raft.view));
      else if (result.reason === "unchanged" && isRepeatedPromotion(raft, options.request))
        done({ kind: "planned", before, after: before });
      else done({ kind: "refused", reason: result.reason, nodes: result.nodes });
    } else if ("after" in result) done({ kind: "planned", before, after: result.after });
    else this.waiting.push({ id: result.id, before, done });
  }

  /** Call in each turn, after the messages. */
  tick(now: Millis): void {
    if (now >= this.givesUpAt) this.fail("leadershipLost");
    if (this.checking.length === 0) return;
    for (const change of this.checking.splice(0)) {
      const { options, check, done } = change;
      if (check.hasMajority || !check.isValid) this.start(options, now, done, check);
      else if (now >= check.deadline) done({ kind: "refused", reason: "quorumLost", nodes: check.silent });
      else this.checking.push(change);
    }
  }

  stop(): void {
    for (const { done } of this.checking.splice(0)) done(reject(this.raft.view, "stopping"));
    this.fail("stopping");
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
    if (this.waiting.length > 0) this.givesUpAt = Math.min(this.givesUpAt, deadline);
  }

  /**
   * This node is leader again. A change whose entry is no longer in its log may survive on another node, so its outcome
   * is unknown.
   */
  onLeadershipWon(inLog: (id: EntryId) => boolean): void {
    this.givesUpAt = Infinity;
    this.end(({ id }) => (inLog(id) ? null : { kind: "unknown", reason: "leadershipLost" }));
  }

  fail(reason: "leadershipLost" | "stopping"): void {
    this.givesUpAt = Infinity;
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

/** A client repeats a promotion whose outcome it missed. Promoting a node that the log knows only as a voter is a mistake. */
function isRepeatedPromotion({ view: { log } }: Raft, request: MembershipRequest): boolean {
  if (request.kind !== "promote") return false;
  return log.memberships.since(log.compacted.index).some(({ learners }) => learners.includes(request.id));
}
