/** Early checks of I7 and I9: what a leader lets a follower commit, and the read indexes that it gives to followers. */
import { mark } from "../../lib/simulation.ts";
import type { Index, Message, RaftState } from "../../raft/mod.ts";
import { check } from "../run/violation.ts";

export class LeaderPromises {
  /** The last entry announced as stored, by incarnation of the follower and term. */
  private readonly announced = new Map<string, Index>();
  /** What any node knew to be committed when a request for a read index was first sent. */
  private readonly requested = new Map<string, Index>();

  /**
   * Rule R10: a read index covers every commit before its request. `commits` are the highest of any node, and that of the
   * sender. A follower's state has its own commits before any client sees them, unless it may have forgotten them.
   */
  onSend(message: Message, commits: { readonly highest: Index; readonly own: Index }): void {
    const { from, to, term } = message;
    if (message.kind === "LeaderStored") {
      const name = `${to} ${message.boot} ${term}`;
      this.announced.set(name, Math.max(message.index, this.announced.get(name) ?? 0));
    }
    if (message.kind === "ReadIndex") {
      const isAhead = commits.own === commits.highest && message.forFloor !== true;
      this.requested.getOrInsert(`${from} ${message.boot} ${message.request}`, isAhead ? 0 : commits.highest);
    }
    if (message.kind !== "ReadIndexResponse" || message.lease) return;
    if (message.isPending === true) mark("read: index is announced but not committed");
    const needed = this.requested.get(`${to} ${message.boot} ${message.request}`) ?? 0;
    check(
      message.index >= needed,
      "I9",
      () => `n${to} gets the read index ${message.index} after a commit of ${needed}`,
    );
  }

  /** Rule L16: only the incarnation that the leader counts may be the first to commit, and only in the entry's term. */
  onCommitByFollower({ id, boot, log }: Readonly<RaftState>): void {
    const { index, term } = log.committed;
    mark("commit: a follower is first");
    check(index <= (this.announced.get(`${id} ${boot} ${term}`) ?? 0), "L16", () => {
      return `n${id} commits ${index}@${term}, which the leader of that term has not announced to boot ${boot}`;
    });
  }

  /** An operator has given up commits. */
  forgetRequests(): void {
    this.requested.clear();
  }
}
