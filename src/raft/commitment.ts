/** Commitment: the leader counts replicas, and followers learn the result (§5.3, §5.4.2). */
import { assert } from "../lib/assert.ts";
import { ProaError } from "../lib/errors.ts";
import type { Log } from "./log.ts";
import { votersOf } from "./membership.ts";
import { quorumValue } from "./quorum.ts";
import type { Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { EntryId, Index, NodeId } from "./types.ts";

/** Moves the commit index to what a quorum has on disk, if that entry is of our term (§5.4.2, rule L2). */
export function maybeCommit(state: RaftState, leader: Leader): void {
  const { log } = state;
  const index = quorumIndex(state, leader);
  assert(index <= log.lastIndex, "a quorum stores entries beyond the leader's log");
  if (index <= log.commitIndex) return;
  if (log.termAt(index) !== state.term) return; // an older term commits only through ours
  if (followersKnowCommit(state, leader)) leader.commitNotificationAt = state.now + state.options.commitNotificationMs;
  const first = log.commitIndex + 1;
  log.commitTo(index);
  emitCommitted(state, first, storedBy(state, leader, index));
  for (
    let first = leader.proposed.peek();
    first !== undefined && first.index <= index;
    first = leader.proposed.peek()
  ) {
    leader.proposedBytes -= first.bytes;
    leader.proposed.shift();
  }
}

/** Emits an event for the newly committed entries, from `first` to the commit index. */
function emitCommitted(state: RaftState, first: Index, storedBy: readonly NodeId[]): void {
  const { index: last, term: entryTerm } = state.log.committed;
  state.emit({
    kind: "committed",
    facts: { first, last, entryTerm, storedBy, voters: votersOf(state.membership).length },
  });
}

/** The voters that have entry `index` on disk, as far as the leader knows. */
function storedBy(state: RaftState, leader: Leader, index: Index): readonly NodeId[] {
  return votersOf(state.membership).filter(
    (id) => (id === state.id ? state.log.stableIndex : matchIndexOf(leader, id)) >= index,
  );
}

/** Whether every unpaused follower was sent the current commit index, or will get it with pending entries. */
function followersKnowCommit({ log }: RaftState, leader: Leader): boolean {
  for (const { paused, nextIndex, commitIndexSent } of leader.progress.values())
    if (!paused && nextIndex > log.lastIndex && commitIndexSent < log.commitIndex) return false;
  return true;
}

/**
 * The last entry that a quorum has on disk. The configuration in effect at an entry defines its quorum (rule L15).
 * Considers only entries that can be committed now: a node that joined has no configuration for earlier entries.
 */
function quorumIndex(state: RaftState, leader: Leader): Index {
  const { log } = state;
  // Our own copy counts only once our own disk has it (rule P2).
  const stored = (id: NodeId): Index => (id === state.id ? log.stableIndex : matchIndexOf(leader, id));
  if (log.memberships.currentIndex <= log.commitIndex) return quorumValue(state.membership, stored);
  const range = { from: Math.max(log.commitIndex + 1, leader.firstIndex), to: log.lastIndex };
  for (const { membership, from, to } of log.memberships.spans(range)) {
    const index = Math.min(quorumValue(membership, stored), to);
    if (index >= from) return index;
  }
  return log.commitIndex;
}

/** The last entry that `id` is known to store; 0 if it does not receive the log. */
export function matchIndexOf(leader: Leader, id: NodeId): Index {
  return leader.progress.get(id)?.matchIndex ?? 0;
}

/** Whether this node and `other` are a quorum of the active configuration. */
export function isQuorumWith(state: Readonly<RaftState>, other: NodeId): boolean {
  return quorumValue(state.membership, (id) => (id === state.id || id === other ? 1 : 0)) === 1;
}

/** A leader does not know the true commit index until an entry of its own term is committed (rule R1). */
export function committedInTerm(state: RaftState): boolean {
  return state.log.termAt(state.log.commitIndex) === state.term;
}

/**
 * Raises the commit index of a follower. `storedBy` are the copies that it has counted, if any. A snapshot that the log has
 * caught up with is dropped, except in a repair.
 */
export function commitUpTo(state: RaftState, index: number, storedBy: readonly NodeId[] = []): void {
  const { log, role } = state;
  if (index > log.commitIndex) {
    const first = log.commitIndex + 1;
    log.commitTo(index);
    emitCommitted(state, first, storedBy);
  }
  if (state.needsRepair) return;
  if (role.kind === "follower" && role.receiving !== null && role.receiving.snapshot.index <= log.commitIndex)
    role.receiving = null;
}

/**
 * An append that contradicts a committed entry means a broken invariant. Stop rather than apply or ignore it (rule L5).
 */
export function assertAgreesWithCommitted(log: Log, id: EntryId): void {
  if (id.index < log.firstIndex || id.index > log.commitIndex) return;
  if (log.matches(id)) return;
  throw new ProaError("DATA_CORRUPT", `The leader's log contradicts a committed entry at index ${id.index}`, {
    reason: "log_conflict",
    hint:
      "another node was probably started from an old copy of its disk, and this node holds writes that the cluster lost. " +
      "Save them in a backup, then repair this node",
  });
}
