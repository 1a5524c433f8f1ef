/** Log compaction: drops entries that a snapshot covers (§7, thesis §5.1). */
import { assert } from "../lib/assert.ts";
import type { Compaction } from "./ready.ts";
import type { RaftState } from "./state.ts";
import type { Index, SnapshotInfo } from "./types.ts";

/** Records the snapshot that this node started from. */
export function restoreSnapshot(state: RaftState, snapshot: SnapshotInfo): void {
  assert(state.snapshot === null && snapshot.index === state.log.appliedIndex, "not the snapshot that was recorded");
  state.snapshot = snapshot;
}

/** Records a durable snapshot, which may replace one of the same index, and compacts the log up to `compactTo`. */
export function takeSnapshot(state: RaftState, snapshot: SnapshotInfo, compactTo: Index): void {
  const { log } = state;
  assert(snapshot.index <= log.appliedIndex && log.matches(snapshot), "a snapshot holds unapplied entries (rule S1)");
  assert(snapshot.index >= (state.snapshot?.index ?? 0), "a snapshot is older than the last");
  assert(compactTo <= snapshot.index, "compacted beyond the snapshot (rule S1)");
  assert(snapshot.bytes > 0, "a snapshot is empty");
  state.snapshot = snapshot;
  state.snapshotIsCorrupt = false;
  // A corrupt entry cannot be sent, so a follower that lacks it needs the snapshot.
  log.compactTo(Math.max(compactTo, log.compacted.index, ...log.corrupt.filter((index) => index <= snapshot.index)));
  state.compactionDue = true;
  state.emit({
    kind: "snapshot-taken",
    facts: { index: snapshot.index, bytes: snapshot.bytes, firstIndex: log.firstIndex },
  });
  if (state.role.kind !== "leader") return;
  for (const progress of state.role.progress.values()) progress.onCompacted(log.firstIndex);
}

/** The change of the log's start and of the snapshot that the next write must record; null if there is none. */
export function takeCompaction(state: RaftState): Compaction | null {
  const { snapshot } = state;
  if (!state.compactionDue || snapshot === null) return null;
  state.compactionDue = false;
  const { index, term } = snapshot;
  const { compacted, memberships } = state.log;
  return { compacted, membership: memberships.at(compacted.index), snapshot: { index, term } };
}

/** Restarting a snapshot transfer is expensive, so it outlasts a silence of this many election timeouts. */
const transferSilenceTimeouts = 10;

/** The lowest index from which a responsive follower needs to continue. Later entries must stay in the log. */
export function neededIndex({ role, now, options }: RaftState): Index {
  if (role.kind !== "leader") return Infinity;
  let needed = Infinity;
  for (const { contactAt, matchIndex, sending } of role.progress.values()) {
    const silenceMs = options.electionTimeoutMs * (sending === null ? 1 : transferSilenceTimeouts);
    if (now - contactAt < silenceMs) needed = Math.min(needed, Math.max(sending?.snapshot.index ?? 0, matchIndex));
  }
  return needed;
}
