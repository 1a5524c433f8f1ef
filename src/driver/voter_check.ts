/**
 * Confirms that a majority of the future voters is up at this moment. The core rejects a configuration in which no
 * majority responds (rule M8), but it notices a failure only after an election timeout. A change that a script requests
 * right after a crash would pass that test and stop the group.
 */
import { type Millis, type NodeId, type Raft, sameIds, majority } from "../raft/mod.ts";

export class VoterCheck {
  /** When the voters that have not responded count as down. */
  readonly deadline: Millis;
  private readonly term: number;
  /** Only responses to later heartbeat rounds count. */
  private readonly round: number;

  /** The caller must schedule a turn, because a quiescent leader is woken. */
  constructor(
    private readonly raft: Raft,
    private readonly voters: readonly NodeId[],
    now: Millis,
  ) {
    raft.wake(now);
    const { role, term, silenceMs, options } = raft.view;
    this.term = term;
    this.round = role.kind === "leader" ? role.round : Infinity;
    this.deadline = now + 2 * options.heartbeatMs + silenceMs;
  }

  /** Whether this node still leads in the term in which the check began. */
  get isValid(): boolean {
    return this.raft.view.role.kind === "leader" && this.raft.view.term === this.term;
  }

  /** The voters that have not responded since the check began. */
  get silent(): readonly NodeId[] {
    const { id: self, role } = this.raft.view;
    const hasResponded = (id: NodeId): boolean =>
      role.kind === "leader" && (id === self || (role.progress.get(id)?.ackedRound ?? 0) > this.round);
    return this.voters.filter((id) => !hasResponded(id));
  }

  get hasMajority(): boolean {
    return this.isValid && this.voters.length - this.silent.length >= majority(this.voters.length);
  }

  confirms(voters: readonly NodeId[]): boolean {
    return this.hasMajority && sameIds(this.voters, voters);
  }
}
