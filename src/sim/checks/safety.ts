/**
 * The safety invariants of a group (rules I1 to I8 and I11). Records every leader, entry, vote and commit of a run, and
 * checks all later events against them. Independent of how the run is driven, and shares no code with what it checks.
 */
import type {
  DirectoryNumber,
  Entry,
  EntryId,
  HardState,
  Index,
  Membership,
  Message,
  NodeId,
  Persist,
  RaftState,
  Term,
} from "../../raft/mod.ts";
import { AppliedEntries } from "./applied_entries.ts";
import { Configurations } from "./configurations.ts";
import type { DurableState } from "../world/disk.ts";
import { LeaderPromises } from "./leader_promises.ts";
import { isQuorum, halvesOf } from "./quorums.ts";
import { check } from "../run/violation.ts";

/** A committed entry's term, and the term of the leader that first committed it. */
interface CommittedEntry {
  readonly term: Term;
  readonly byTerm: Term;
}

/** The leader of one term. Its log at election stays a prefix of its log until the term ends. */
interface Leadership {
  readonly leader: NodeId;
  readonly terms: readonly Term[];
}

/** What is currently durable on the machines' disks. */
export interface Disks {
  /** The durable state of the disk that the machine is using. */
  readonly durableOf: (id: NodeId) => DurableState;
  /** Includes lost disks, because no other node can know of the loss until the machine sends again. */
  readonly everStored: (id: NodeId, entry: EntryId) => boolean;
}

export class Safety {
  readonly configurations: Configurations;
  private readonly leaderships = new Map<Term, Leadership>();
  /** Every entry ever submitted to a disk, by term and index. */
  private readonly entries = new Map<string, { readonly lastTerm: Term; readonly checksum: number }>();
  private readonly votes = new Map<string, NodeId>();
  private readonly promises = new LeaderPromises();
  readonly applied = new AppliedEntries(() => this.commitIndex);
  /** `committed[i]` is entry i + 1. */
  private readonly committed: CommittedEntry[] = [];

  /** `founders` is the initial configuration. */
  constructor(
    founders: Membership,
    private readonly disks: Disks,
  ) {
    this.configurations = new Configurations(founders, {
      termBefore: (id) => this.entries.get(keyOf(id))?.lastTerm ?? 0,
      isCommitted: ({ index, term }) => this.committed[index - 1]?.term === term,
    });
  }

  /** For a restored group, whose log begins after a snapshot. */
  beginAfter({ index, term }: EntryId, stateHash: string): void {
    while (this.committed.length < index) {
      this.committed.push({ term, byTerm: term });
      this.applied.onApplied({ index: this.committed.length, term, checksum: 0 }, stateHash);
    }
  }

  /** An operator has given up the commits after `index`, none of which is a configuration (rule P19). */
  giveUpAfter(index: Index): void {
    this.committed.splice(index);
    this.applied.giveUpAfter(index);
    this.promises.forgetRequests();
  }

  /** How many terms had a leader. */
  get elections(): number {
    return this.leaderships.size;
  }

  /** The last index that any node ever knew to be committed. */
  get commitIndex(): Index {
    return this.committed.length;
  }

  /** I1 and I4: no other node ever led this term, and the leader's log holds every entry committed before. */
  onLeader({ id, term, log }: Readonly<RaftState>): void {
    const leadership = this.leaderships.get(term);
    if (leadership !== undefined) {
      check(leadership.leader === id, "I1", () => `n${leadership.leader} and n${id} both led term ${term}`);
      return;
    }
    const terms: Term[] = [];
    for (let index = 1; index <= log.lastIndex; index++) {
      terms.push(index < log.firstIndex ? (this.committed[index - 1]?.term ?? 0) : log.termAt(index));
    }
    this.leaderships.set(term, { leader: id, terms });
    this.committed.forEach((entry, position) => {
      const holds = entry.byTerm >= term || terms[position] === entry.term;
      check(holds, "I4", () => `the leader of term ${term} lacks committed entry ${position + 1}@${entry.term}`);
    });
  }

  /**
   * I2 and I3: a leader only appends, and index and term identify an entry and its predecessor. `state` is the
   * writer's.
   */
  onWrite(state: Readonly<RaftState>, write: Persist, lastTerm: Term): void {
    const truncatesOwnLog = state.role.kind === "leader" && write.truncateFrom !== null;
    check(!truncatesOwnLog, "I2", () => `the leader of term ${state.term} cut its log from ${write.truncateFrom} on`);
    let previous = lastTerm;
    for (const entry of write.entries) {
      this.onEntry(entry, previous);
      previous = entry.term;
    }
  }

  /** V7: a repair writes the entry that a leader created at that index and term. */
  onRewritten(entry: Entry): void {
    const isSame = this.entries.get(keyOf(entry))?.checksum === entry.checksum;
    check(isSame, "V7", () => `a repair has replaced entry ${entry.index}@${entry.term} by another entry`);
  }

  private onEntry(entry: Entry, lastTerm: Term): void {
    const { index, term, kind, checksum, payload } = entry;
    const known = this.entries.get(keyOf(entry));
    if (known === undefined) {
      this.entries.set(keyOf(entry), { lastTerm, checksum });
      if (kind === "membership") this.configurations.onWritten(entry, payload, lastTerm);
      return;
    }
    check(known.checksum === checksum, "I3", () => `entry ${index}@${term} has two contents`);
    check(known.lastTerm === lastTerm, "I3", () => `entry ${index}@${term} follows two logs`);
  }

  /**
   * I4 and I7: a committed entry stays committed, and is durable on a quorum when the first node commits it. Rule L2: a
   * leader commits only through an entry of its own term. `seen` is the previous commit index.
   */
  onCommit(state: Readonly<RaftState>, seen: Index): void {
    const { id, role, term: ownTerm, log } = state;
    const byTerm = log.termAt(log.commitIndex);
    check(role.kind !== "leader" || byTerm === ownTerm, "L2", () => {
      return `n${id} leads term ${ownTerm} and committed ${log.commitIndex}@${byTerm} by counting`;
    });
    const isNewCommit = log.commitIndex > this.committed.length;
    for (let index = Math.max(seen + 1, log.firstIndex); index <= log.commitIndex; index++) {
      const known = this.committed[index - 1];
      const term = log.termAt(index);
      check(
        known === undefined || known.term === term,
        "I4",
        () => `entries ${index}@${known?.term} and ${index}@${term} are committed`,
      );
      if (known !== undefined) continue;
      this.committed.push({ term, byTerm });
      this.configurations.onCommitted({ index, term });
    }
    if (!isNewCommit) return;
    this.assertDurable({ index: log.commitIndex, term: byTerm });
    if (this.leaderships.get(byTerm)?.leader !== id) this.promises.onCommitByFollower(state);
  }

  /** An early check of I7: an entry that a leader counts as stored by a peer is on that disk (rules P2 and L11). */
  onLeading({ id, role, term, log }: Readonly<RaftState>): void {
    if (role.kind !== "leader") return;
    for (const [to, { matchIndex }] of role.progress) {
      const { hardState } = this.disks.durableOf(to);
      // A later leader may have truncated what this one counted, and compacted entries are committed anyway.
      if (hardState.term > term || matchIndex < log.firstIndex) continue;
      const counted = { index: matchIndex, term: log.termAt(matchIndex) };
      check(this.disks.everStored(to, counted), "I7", () => {
        return `n${id} counts ${matchIndex}@${counted.term} on n${to}, which does not have it`;
      });
    }
  }

  /** Requires a quorum of the configuration that governs this entry; both halves if it is joint (rules L15 and M4). */
  private assertDurable({ index, term }: EntryId): void {
    const holds = (id: NodeId): boolean => this.disks.everStored(id, { index, term });
    const membership = this.configurations.at(index);
    check(isQuorum(membership, holds), "I7", () => {
      const counts = halvesOf(membership).map((half) => `${half.filter(holds).length} of ${half.length} disks`);
      return `${index}@${term} is committed and on ${counts.join(" and ")}`;
    });
  }

  /** The term of an entry that is known to be committed. */
  committedTerm(index: Index): Term {
    const entry = this.committed[index - 1];
    check(entry !== undefined, "S1", () => `entry ${index} is in a snapshot and was not committed`);
    return entry.term;
  }

  /**
   * I4 on a single disk: a committed entry is never dropped unless a snapshot covers it. The exception is a node that
   * never reached the term of the leader that committed the entry. It was not counted, and may follow an earlier leader
   * with a different log until it learns of the later one.
   */
  onDropped(node: { readonly id: NodeId; readonly term: Term }, { index, term }: EntryId): void {
    const known = this.committed[index - 1];
    const isCommitted = known?.term === term && node.term >= known.byTerm;
    check(!isCommitted, "I4", () => `n${node.id} dropped the committed entry ${index}@${term}`);
  }

  /** I6: durable state never regresses, even across a restart. Rule P3: no entry is on disk before its term. */
  onDurable(
    { id, directory }: { readonly id: NodeId; readonly directory: DirectoryNumber },
    before: HardState,
    { hardState, terms }: DurableState,
  ): void {
    const { term, vote } = hardState;
    check(term >= before.term, "I6", () => `the durable term of n${id} fell from ${before.term} to ${term}`);
    check(
      (terms.at(-1) ?? 0) <= term,
      "P3",
      () => `n${id} has an entry of term ${terms.at(-1)} and is in term ${term}`,
    );
    if (vote === null) return;
    const name = `${id} on ${directory}@${term}`;
    const known = this.votes.get(name);
    check(
      known === undefined || known === vote,
      "I6",
      () => `n${id} voted for n${known} and for n${vote} in term ${term}`,
    );
    this.votes.set(name, vote);
  }

  /**
   * Relaxes I6 for a repaired node (rule P17). The repair stores a vote for the node itself in place of a forgotten vote,
   * and no candidate counts it. The node may also forget a later candidacy that it has not won, of which no voter knows.
   */
  onRepaired(
    { id, directory }: { readonly id: NodeId; readonly directory: DirectoryNumber },
    { term, vote }: HardState,
  ): void {
    const prefix = `${id} on ${directory}@`;
    if (vote !== null) this.votes.set(`${prefix}${term}`, vote);
    for (const [name, candidate] of this.votes) {
      if (!name.startsWith(prefix) || candidate !== id) continue;
      const campaigned = Number(name.slice(prefix.length));
      if (campaigned > term && this.leaderships.get(campaigned)?.leader !== id) this.votes.delete(name);
    }
  }

  /**
   * I6: a node starts with exactly what its disk holds (rules P1 and P4). A node that has forgotten may skip to a later
   * term (rule P18).
   */
  onBoot({ id, term, vote, log }: Readonly<RaftState>, { hasForgotten }: { readonly hasForgotten: boolean }): void {
    const { hardState, terms } = this.disks.durableOf(id);
    const same = term === hardState.term && vote === hardState.vote;
    check(
      same || (hasForgotten && term > hardState.term && vote === null),
      "I6",
      () => `n${id} starts with vote ${vote} in term ${term}, its disk has ${hardState.vote} in ${hardState.term}`,
    );
    const sameLog = log.lastIndex === terms.length && log.last.term === (terms.at(-1) ?? 0);
    check(sameLog, "I6", () => `n${id} starts with a log to ${log.lastIndex}@${log.last.term}, its disk has another`);
  }

  /** Rule M11: a node that knows it was removed requests no votes. `commitIndex` is the node's own. */
  private checkCandidate(id: NodeId, commitIndex: Index): void {
    const hasLeft = this.configurations.at(commitIndex).retired.includes(id);
    check(!hasLeft, "M11", () => `n${id} campaigns although it knows that it was removed`);
  }

  /** I8: the state that a message vouches for is durable when it is sent. `commitIndex` is the sender's. */
  onSend(message: Message, commitIndex: Index): void {
    const durable = this.disks.durableOf(message.from);
    const { term, vote } = durable.hardState;
    const checkDurable = (isDurable: boolean, what: string): void => {
      check(
        isDurable,
        "I8",
        () => `n${message.from} sent ${message.kind} in term ${message.term} before ${what} was durable`,
      );
    };
    this.promises.onSend(message, { highest: this.commitIndex, own: commitIndex });
    switch (message.kind) {
      case "LeaderStored":
        checkDurable(term > message.term || this.holds(durable, message.term, message.index), `${message.index}`);
        return;
      case "RequestPreVote":
        this.checkCandidate(message.from, commitIndex);
        return;
      case "RequestPreVoteResponse":
        checkDurable(message.granted || term >= message.term, "the term");
        return;
      case "RequestVoteResponse":
        checkDurable(term >= message.term, "the term");
        checkDurable(!message.granted || term > message.term || vote === message.to, "the vote");
        return;
      case "HeartbeatResponse":
        checkDurable(term >= message.term, "the term");
        return;
      case "AppendEntriesResponse":
        checkDurable(term >= message.term, "the term");
        if (message.outcome.kind !== "rejected")
          checkDurable(this.holds(durable, message.term, message.outcome.matchIndex), `${message.outcome.matchIndex}`);
        return;
      case "RequestVote":
      case "AppendEntries":
      case "Heartbeat":
      case "ReadIndexResponse":
      case "TimeoutNow":
        checkDurable(term > message.term || (term === message.term && vote === message.from), "its own vote");
        return;
      default: // other messages need no durable state
    }
  }

  /**
   * Whether entry `index` on this disk matches the log of the leader of `term`: its log at election, followed by its
   * own entries.
   */
  private holds({ terms }: DurableState, term: Term, index: Index): boolean {
    const leadership = this.leaderships.get(term);
    return index === 0 || (leadership !== undefined && terms[index - 1] === (leadership.terms[index - 1] ?? term));
  }
}

function keyOf({ index, term }: EntryId): string {
  return `${index}@${term}`;
}
