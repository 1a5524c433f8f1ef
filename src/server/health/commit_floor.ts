/**
 * What a node with a rolled-back log knows to be committed. Raft compares a candidate with the voter's own log, so such a
 * node would help to elect a leader that lacks acknowledged writes. It compares candidates with these indexes as well.
 */
import type { GroupId, Index, Message } from "../../raft/mod.ts";
import type { LogExtent } from "./report.ts";

export class CommitFloor {
  private readonly indexes = new Map<GroupId, Index>();

  /** Adds the logs of a peer that has reported the rollback. They stay known if that peer fails. */
  raise(logs: readonly LogExtent[]): void {
    for (const [group, , committed] of logs) this.indexes.set(group, Math.max(committed, this.of(group)));
  }

  of(group: GroupId): Index {
    return this.indexes.get(group) ?? 0;
  }

  /** Whether `message` asks for a vote for a log that is too short. Among intact nodes, that candidate would lose too. */
  excludes(message: Message): boolean {
    const isCampaign = message.kind === "RequestPreVote" || message.kind === "RequestVote";
    return isCampaign && message.lastLog.index < this.of(message.group);
  }
}
