/**
 * The configurations in the log. Each is in effect from its own entry on, committed or not (thesis §4.1, rule M1).
 * Appending a configuration activates it, and truncating it rolls it back.
 */
import { assert } from "../lib/assert.ts";
import { sameMembers, type MembershipCodec } from "./membership.ts";
import type { Entry, Index, Membership, Restored } from "./types.ts";

/** A configuration and the inclusive range of entries that it governs. */
export interface MembershipSpan {
  readonly membership: Membership;
  readonly from: Index;
  readonly to: Index;
}

interface MembershipRecord {
  readonly index: Index;
  readonly membership: Membership;
  /** The entry that last changed the members: this one, unless it only adds directory bindings. */
  readonly changedIndex: Index;
}

export class MembershipHistory {
  /** Invariant: indexes strictly increase. The first element predates the log; the last is active. */
  private readonly list: MembershipRecord[];

  constructor(
    restored: Pick<Restored, "membership" | "memberships" | "compacted">,
    private readonly codec: MembershipCodec,
  ) {
    const { index } = restored.compacted;
    this.list = [{ index, membership: restored.membership, changedIndex: index }];
    for (const entry of restored.memberships) this.append(entry);
  }

  /** The active configuration. */
  get current(): Membership {
    return this.newest.membership;
  }

  /** The index of the active configuration; the compacted index or 0 if it predates the log. */
  get currentIndex(): Index {
    return this.newest.index;
  }

  /** The newest entry that changed the members; the compacted one or 0 when that is older than the log. */
  get changedIndex(): Index {
    return this.newest.changedIndex;
  }

  /** The configuration in effect at `index`, which must not precede the compacted entry. */
  at(index: Index): Membership {
    for (let i = this.list.length - 1; i >= 0; i--) {
      const record = this.list[i];
      if (record !== undefined && record.index <= index) return record.membership;
    }
    assert(false, "the configuration of a compacted entry");
  }

  /** The configuration at `index` and all later ones. Any of them may turn out to be the committed one. */
  since(index: Index): readonly Membership[] {
    return [this.at(index), ...this.list.filter((later) => later.index > index).map((later) => later.membership)];
  }

  /** The configurations that govern the entries from `from` to `to`, newest first (rule L15). */
  *spans({ from, to }: { readonly from: Index; readonly to: Index }): Iterable<MembershipSpan> {
    let last = to;
    for (let i = this.list.length - 1; i >= 0 && last >= from; i--) {
      const record = this.list[i];
      assert(record !== undefined, "the history has a hole");
      const { membership, index } = record;
      yield { membership, from: Math.max(from, index), to: last };
      last = Math.min(last, index - 1);
    }
  }

  /** Records the configuration of a newly appended entry. */
  append({ index, payload }: Entry): void {
    assert(index > this.newest.index, "a configuration came out of order");
    const membership = this.codec.decode(payload);
    const changedIndex = sameMembers(membership, this.current) ? this.changedIndex : index;
    this.list.push({ index, membership, changedIndex });
  }

  /** Rolls back the configurations at `index` and later. */
  truncateFrom(index: Index): void {
    while (this.list.length > 1 && this.newest.index >= index) this.list.pop();
  }

  /** Drops configurations that were superseded by `index`, after which the log now starts. */
  compactTo(index: Index): void {
    const superseded = this.list.filter((record) => record.index <= index);
    const last = superseded.at(-1);
    assert(last !== undefined, "the configuration of a compacted entry");
    this.list.splice(0, superseded.length, { ...last, index });
  }

  /** Resets the history to a snapshot's configuration, which may be joint (rule M12). */
  reset({ index, membership }: Pick<MembershipRecord, "index" | "membership">): void {
    this.list.splice(0, this.list.length, { index, membership, changedIndex: index });
  }

  private get newest(): MembershipRecord {
    const newest = this.list.at(-1);
    assert(newest !== undefined, "the history is empty");
    return newest;
  }
}
