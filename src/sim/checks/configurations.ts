/**
 * Tracks every configuration of a run, from the entries that are written and committed: which one is in force at each
 * index, and which others may still take effect. Checks that the quorums of any two that can be active together
 * intersect (I11).
 */
import { assert } from "../../lib/assert.ts";
import {
  type EntryId,
  type Index,
  type Membership,
  membersOf,
  type NodeId,
  type RaftState,
  type Term,
} from "../../raft/mod.ts";
import { membershipCodec } from "../../wire/mod.ts";
import { quorumsIntersect } from "./quorums.ts";
import { check } from "../run/violation.ts";
import { entryName } from "../world/describe.ts";

/** A configuration and the entry that introduced it; index 0 for the initial configuration. */
export interface ConfigurationEntry extends EntryId {
  readonly membership: Membership;
}

/** The combined knowledge of all logs. */
export interface LogHistory {
  /** The term of the entry preceding `id`. `id` must have been submitted to a disk at some time. */
  readonly termBefore: (id: EntryId) => Term;
  readonly isCommitted: (id: EntryId) => boolean;
}

export class Configurations {
  /** Every configuration ever submitted to a disk that changed the members, by entry. */
  private readonly known = new Map<string, ConfigurationEntry>();
  /** Every configuration ever submitted to a disk, including those that only bind members to data directories. */
  private readonly written = new Map<string, Membership>();
  /** By member, the committed entry that binds it to its directory. */
  private readonly bindings = new Map<NodeId, EntryId>();
  /** Invariant: indexes increase, and only the last configuration is current. */
  private readonly committed: ConfigurationEntry[];
  /** Configurations that follow the committed one in some log. Each may still be committed. */
  private pending: ConfigurationEntry[] = [];

  constructor(
    founders: Membership,
    private readonly logs: LogHistory,
  ) {
    this.committed = [{ index: 0, term: 0, membership: founders }];
  }

  /** The latest committed configuration. */
  get current(): ConfigurationEntry {
    return this.committedAt(Infinity);
  }

  /** How many configuration changes were committed. */
  get changes(): number {
    return this.committed.length - 1;
  }

  /** Every configuration under which an entry may still be committed or a leader elected. */
  get inEffect(): readonly Membership[] {
    return [this.current, ...this.pending].map(({ membership }) => membership);
  }

  /** The configuration that governs entry `index`, which must be committed. */
  at(index: Index): Membership {
    return this.committedAt(index).membership;
  }

  /** Whether a configuration with exactly these members was ever committed. */
  wasCommitted(membership: Membership): boolean {
    const text = membersText(membership);
    return this.committed.some((one) => membersText(one.membership) === text);
  }

  /**
   * I11: a leader starts a change only after the previous one is committed, and the new quorums intersect those of
   * every configuration that may be in force. Rule P13: a removed node never returns. `lastTerm` is the term of the
   * preceding entry.
   */
  onWritten(id: EntryId, payload: Uint8Array, lastTerm: Term): void {
    const membership = membershipCodec.decode(payload);
    const entry = { index: id.index, term: id.term, membership };
    this.written.set(entryName(id), membership);
    const before = this.before({ index: id.index - 1, term: lastTerm });
    if (membersText(membership) === membersText(before.membership)) return; // only binds directories; no quorum changes
    check(this.committed.includes(before), "I11", () => {
      return `${entryName(id)} changes the members, and so does ${entryName(before)}, which is not committed`;
    });
    const readded = membersOf(membership).filter((member) => before.membership.retired.includes(member));
    check(readded.length === 0, "P13", () => `${entryName(id)} takes n${readded.join(", n")} back`);
    this.known.set(entryName(id), entry);
    if (before !== this.current) return; // written by a long-deposed leader, which no node will follow
    for (const other of [this.current, ...this.pending]) {
      check(quorumsIntersect(membership, other.membership), "I11", () => {
        return `${entryName(id)} and ${entryName(other)} can be active together, and their quorums do not intersect`;
      });
    }
    this.pending.push(entry);
  }

  /** The committed entry that binds `id` to its directory, if there is one (rule P13). */
  bindingOf(id: NodeId): EntryId | null {
    return this.bindings.get(id) ?? null;
  }

  onCommitted(id: EntryId): void {
    for (const bound of this.written.get(entryName(id))?.directories ?? [])
      if (!this.bindings.has(bound.id)) this.bindings.set(bound.id, id);
    const entry = this.known.get(entryName(id));
    if (entry === undefined) return;
    this.committed.push(entry);
    this.pending = [];
  }

  /** Rules M1 and M12: a node uses the newest configuration in its log, committed or not, or else its snapshot's. */
  checkActiveMembership({ id, membership, log, floor }: Readonly<RaftState>): void {
    const entry = this.before(log.last);
    // A joining node knows no members until its log has a configuration, because the initial one is in no entry.
    if (entry.index === 0 && membership.voters.length === 0) return;
    // The only voter has lost its whole log, and knows the voters from its note (rule P19).
    if (entry.index === 0 && floor?.epoch !== undefined && floor.partner === id) return;
    check(membersText(membership) === membersText(entry.membership), "M1", () => {
      return `n${id} uses other members than ${entryName(entry)}, the last configuration before ${entryName(log.last)} in its log`;
    });
  }

  /** The last configuration at or before `id`, in a log that contains `id`. */
  private before(id: EntryId): ConfigurationEntry {
    let at = id;
    while (at.index > 0 && !this.logs.isCommitted(at)) {
      const entry = this.known.get(entryName(at));
      if (entry !== undefined) return entry;
      at = { index: at.index - 1, term: this.logs.termBefore(at) };
    }
    return this.committedAt(at.index);
  }

  private committedAt(index: Index): ConfigurationEntry {
    const entry = this.committed.findLast((one) => one.index <= index);
    assert(entry !== undefined, "a cluster is founded with a configuration");
    return entry;
  }
}

/** Equal for configurations that differ only in their members' data directories. */
function membersText(membership: Membership): string {
  const { voters, outgoing, learners, learnersNext, retired, servers } = membership;
  return JSON.stringify([voters, outgoing, learners, learnersNext, retired, servers]);
}
