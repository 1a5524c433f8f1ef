/** The receiver of AppendEntries: brings a follower's log in line with the leader's (§5.3). */
import { assertAgreesWithCommitted, commitUpTo } from "./commitment.ts";
import { emitMembershipChange } from "./membership_events.ts";
import type { AppendEntries, AppendOutcome } from "./message.ts";
import type { RaftState } from "./state.ts";

/** Brings the log in line with the leader's (§5.3, AppendEntries steps 2 to 5). */
export function appendEntries(state: RaftState, message: AppendEntries): AppendOutcome {
  const { log } = state;
  const { previous, entries } = message;
  // Committed entries match every later leader's log, so a stale message must not rewind anything (rule L6).
  if (previous.index < log.commitIndex) {
    for (const id of [previous, ...entries]) assertAgreesWithCommitted(log, id);
    return { kind: "accepted", matchIndex: log.commitIndex };
  }
  if (!log.matches(previous)) {
    const { lastIndex } = log;
    const { index: previousIndex, term: previousTerm } = previous;
    state.emit({ kind: "append-refused", facts: { leader: message.from, previousIndex, previousTerm, lastIndex } });
    return { kind: "rejected", previousIndex: previous.index, hint: log.conflictHint(previous) };
  }
  const { membership } = state;
  for (const entry of entries) {
    // Keep existing entries and their successors unless there is an actual conflict (rule L4).
    if (log.matches(entry)) continue;
    if (entry.index <= log.lastIndex) {
      const { index: last, term: entryTerm } = log.last;
      state.emit({ kind: "tail-cut", facts: { leader: message.from, first: entry.index, last, entryTerm } });
      log.truncate(entry.index);
    }
    log.append(entry);
    state.busyAt = state.now;
  }
  emitMembershipChange(state, membership);
  // The log is known to match the leader's only up to here; a stale tail may follow (rule L3).
  const matchIndex = previous.index + entries.length;
  commitUpTo(state, Math.min(message.commitIndex, matchIndex));
  if (message.unreadable !== undefined) {
    state.unreadable = { index: matchIndex + 1, reason: message.unreadable };
    return { kind: "unreadable", matchIndex };
  }
  // A different leader replaced the unreadable entry.
  if (state.unreadable !== null && state.unreadable.index <= matchIndex) state.unreadable = null;
  return { kind: "accepted", matchIndex };
}
