/**
 * Invariants of one node, checked after each step and across steps. Enabled in tests and the simulator; too slow for
 * production.
 */
import { assert, AssertionError } from "../lib/assert.ts";
import { sameMembers } from "./membership.ts";
import type { RaftState } from "./state.ts";
import type { Index, NodeId, Role, Term } from "./types.ts";

/** The state that {@link checkStep} compares across a step. */
export interface StateSummary {
  readonly term: Term;
  readonly vote: NodeId | null;
  readonly role: Role;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  readonly lastIndex: Index;
  readonly commitTerm: Term;
  readonly compactedIndex: Index;
}

/** Captures a node's state for comparison after the next step. */
export function summarizeState(state: Readonly<RaftState>): StateSummary {
  const { log } = state;
  return {
    term: state.term,
    vote: state.vote,
    role: state.role.kind,
    commitIndex: log.commitIndex,
    appliedIndex: log.appliedIndex,
    lastIndex: log.lastIndex,
    commitTerm: log.termAt(log.commitIndex),
    compactedIndex: log.compacted.index,
  };
}

/** Asserts the invariants that hold at all times. */
export function checkState(state: Readonly<RaftState>): void {
  const { log, role } = state;
  assert(log.firstIndex <= log.appliedIndex + 1, "applied lies before the log");
  assert(log.appliedIndex <= log.handedOutIndex, "applied more than was handed out");
  assert(log.handedOutIndex <= log.commitIndex, "handed out more than is committed");
  assert(log.commitIndex <= log.lastIndex, "committed more than the log holds");
  assert(log.stableIndex <= log.writtenIndex, "durable before it was written");
  assert(log.writtenIndex <= log.lastIndex, "written more than the log holds");
  assert(log.last.term <= state.term, "an entry of a future term");
  const snapshotIndex = state.snapshot?.index ?? 0;
  assertRule(log.firstIndex <= snapshotIndex + 1, "S1", "a compacted entry is in no snapshot");
  assertRule(snapshotIndex <= log.appliedIndex, "S1", "a snapshot of what is not applied");
  assertRule(
    state.reachesFloor(log.last) || role.kind === "follower",
    "P18",
    "a node below its floor campaigns or leads",
  );
  if (role.kind === "candidate") assert(state.vote === state.id, "a candidate has not voted for itself");
  if (role.kind !== "leader") return;
  assert(state.vote === state.id, "a leader has not voted for itself");
  assert(log.last.term === state.term, "a leader's log ends in an earlier term");
  const hasCommittedInTerm = log.commitIndex > 0 && log.termAt(log.commitIndex) === state.term;
  const memberships = log.memberships.since(log.commitIndex);
  const changes = memberships.filter((members, at) => !sameMembers(members, memberships[at - 1] ?? members));
  if (hasCommittedInTerm) assertRule(changes.length <= 1, "I11", "two changes at once");
  for (const progress of role.progress.values()) {
    assert(progress.matchIndex < progress.nextIndex, "matchIndex reached nextIndex");
    assert(progress.matchIndex <= log.lastIndex, "a follower matches beyond the leader's log");
    assert(progress.nextIndex <= log.lastIndex + 1, "nextIndex lies beyond the log");
    assert(progress.commitIndexSent <= log.commitIndex, "sent a commit index that is not reached");
    assert(
      progress.state === "snapshot" ? progress.sending !== null : progress.sending === null || progress.needsRepair,
      "the snapshot state and the snapshot being sent disagree",
    );
  }
}

/** Asserts the invariants that relate two states of the same incarnation of a node. */
export function checkStep(before: StateSummary, state: Readonly<RaftState>): void {
  const { log } = state;
  assertRule(state.term >= before.term, "I6", "the term fell");
  if (state.term === before.term && before.vote !== null)
    assertRule(state.vote === before.vote, "I6", "the vote changed within a term");
  assert(log.commitIndex >= before.commitIndex, "the commit index fell");
  assert(log.appliedIndex >= before.appliedIndex, "the applied index fell");
  assert(log.compacted.index >= before.compactedIndex, "the log grew back at its beginning");
  if (before.commitIndex >= log.compacted.index)
    assertRule(log.termAt(before.commitIndex) === before.commitTerm, "I4", "a committed entry changed");
  if (before.role === "leader" && state.role.kind === "leader" && before.term === state.term) {
    assertRule(log.lastIndex >= before.lastIndex, "I2", "a leader shortened its log");
  }
}

function assertRule(condition: boolean, rule: string, message: string): void {
  if (!condition) throw Object.assign(new AssertionError(`${message} (${rule})`), { rule });
}
