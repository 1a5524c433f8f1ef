/** Log replication on the leader: sends entries to followers and handles their responses (§5.3). */
import { unreachable } from "../lib/assert.ts";
import { maybeCommit } from "./commitment.ts";
import { isVoter } from "./membership.ts";
import type { AppendEntriesResponse, HeartbeatResponse, InstallSnapshotResponse } from "./message.ts";
import { Progress } from "./progress.ts";
import { confirmReads } from "./read_index.ts";
import { maybeQuiesce } from "./quiescence.ts";
import type { Leader } from "./roles.ts";
import { onChunkResponse, checkSnapshotStall, sendRepair, sendSnapshot } from "./send_snapshot.ts";
import type { RaftState } from "./state.ts";
import type { DirectoryNumber, Entry, NodeId } from "./types.ts";

type ReplicationResponse = AppendEntriesResponse | InstallSnapshotResponse | HeartbeatResponse;

/** A new leader knows nothing about its followers' logs and starts probing at the end of its own (§5.3). */
export function newProgress(
  state: RaftState,
  { session, directory }: { readonly session: number; readonly directory: DirectoryNumber },
): Progress {
  return new Progress({
    nextIndex: state.log.lastIndex + 1,
    session,
    directory,
    now: state.now,
    inflightMessagesMax: state.options.inflightMessagesMax,
    inflightBytesMax: state.options.inflightBytesMax,
  });
}

/** Sends a follower its missing entries, as far as the window allows, or a commit notification if one is due. */
export function replicateTo(
  state: RaftState,
  leader: Leader,
  { to, progress }: { to: NodeId; progress: Progress },
): void {
  if (progress.nextIndex < state.log.firstIndex || progress.state === "snapshot") {
    sendSnapshot(state, leader, { to, progress });
    return;
  }
  if (progress.needsRepair) sendRepair(state, { to, progress });
  while (!progress.paused && progress.nextIndex <= state.log.lastIndex) {
    const { nextIndex } = progress;
    const range = { from: nextIndex, to: state.log.lastIndex, bytesMax: state.options.appendBytesMax };
    const entries = state.log.entries(range, state.term);
    if (entries.length === 0) break; // it is loading or corrupt; a probe can still find that the follower has it
    sendAppend(state, { to, progress, entries });
  }
  if (progress.paused) return;
  // The follower has committed these entries itself (rule L16).
  if (Math.min(progress.announcedIndex, progress.matchIndex) >= state.log.commitIndex)
    progress.commitIndexSent = state.log.commitIndex;
  const isNotificationDue =
    progress.commitIndexSent < state.log.commitIndex && state.now >= leader.commitNotificationAt;
  if (progress.state === "probe" || isNotificationDue) {
    sendAppend(state, { to, progress, entries: [] });
  }
}

function sendAppend(
  state: RaftState,
  { to, progress, entries }: { to: NodeId; progress: Progress; entries: readonly Entry[] },
): void {
  const previousIndex = progress.nextIndex - 1;
  state.send({
    kind: "AppendEntries",
    ...state.envelope(to),
    previous: { index: previousIndex, term: state.log.termAt(previousIndex) },
    entries,
    commitIndex: state.log.commitIndex,
    session: progress.session,
  });
  const last = entries.at(-1);
  if (last !== undefined)
    state.emit({
      kind: "entries-sent",
      facts: { to, first: previousIndex + 1, last: last.index, entryTerm: last.term },
    });
  progress.commitIndexSent = state.log.commitIndex;
  const bytes = entries.reduce((sum, entry) => sum + entry.payload.length, 0);
  progress.onSent({ count: entries.length, lastIndex: previousIndex + entries.length, bytes });
}

/** Handles a follower's response, unless it belongs to another session or incarnation (rule L11). */
export function stepReplication(state: RaftState, leader: Leader, message: ReplicationResponse): void {
  const progress = leader.progress.get(message.from);
  if (progress === undefined || message.session !== progress.session) return;
  if (message.directory !== progress.directory && !acceptDirectory(state, leader, { progress, message })) return;
  if (message.boot < progress.boot) return;
  if (message.boot > progress.boot) {
    if (progress.boot !== 0) {
      const { firstIndex } = state.log;
      progress.onRestarted({ boot: message.boot, session: ++leader.sessions, firstIndex });
      return;
    }
    progress.boot = message.boot;
  }
  progress.isDirectoryRejected = false;
  if (progress.hasReverted) return;
  if (progress.isLost) {
    progress.isLost = false;
    state.emit({ kind: "peer-back", facts: { peer: message.from, silentMs: state.now - progress.contactAt } });
  }
  progress.contactAt = state.now;
  switch (message.kind) {
    case "AppendEntriesResponse":
      onAppendResponse(state, leader, { progress, message });
      return;
    case "InstallSnapshotResponse":
      onChunkResponse(state, leader, { progress, message });
      return;
    case "HeartbeatResponse":
      onHeartbeatResponse(state, leader, { progress, message });
      return;
    default:
      unreachable(message);
  }
}

/**
 * Handles a response from a directory that the leader has not seen for this follower. Returns whether to accept it,
 * which is the case if no other directory was recorded. A learner's acknowledgements never counted towards a quorum, so
 * a learner may move to another directory; its progress is then reset.
 */
function acceptDirectory(
  state: RaftState,
  leader: Leader,
  { progress, message: { from, directory } }: { readonly progress: Progress; readonly message: ReplicationResponse },
): boolean {
  if (progress.directory === 0) {
    progress.directory = directory;
    return true;
  }
  if (!isVoter(state.membership, from))
    leader.progress.set(from, newProgress(state, { session: ++leader.sessions, directory }));
  return false;
}

function onAppendResponse(
  state: RaftState,
  leader: Leader,
  { progress, message }: { progress: Progress; message: AppendEntriesResponse },
): void {
  const { outcome } = message;
  switch (outcome.kind) {
    case "accepted":
    case "unreadable":
      // A match index past the end of our log is invalid. Ignore the response.
      if (outcome.matchIndex > state.log.lastIndex) return;
      if (progress.onAccepted(outcome.matchIndex, state.log.firstIndex)) maybeCommit(state, leader);
      if (outcome.kind === "unreadable") progress.onUnreadable(outcome.matchIndex);
      return;
    case "rejected": {
      progress.onConflictHint(outcome.hint.index);
      if (progress.hasReverted) return;
      // The follower skipped its entries of later terms; skip ours that are later than its hint (rule L9).
      const agree = state.log.conflictHint(outcome.hint);
      if (progress.onRejected({ previousIndex: outcome.previousIndex, agreeIndex: agree.index }))
        state.emit({ kind: "follower-behind", facts: { peer: message.from, next: progress.nextIndex } });
      return;
    }
    default:
      unreachable(outcome);
  }
}

function onHeartbeatResponse(
  state: RaftState,
  leader: Leader,
  { progress, message }: { progress: Progress; message: HeartbeatResponse },
): void {
  if (message.round > leader.round) return; // that round was never sent
  if (message.round > progress.ackedRound) {
    progress.hasReportedHealth = true;
    if (message.needsRepair === true) progress.needsRepair = true;
    else if (progress.needsRepair) progress.endRepair();
  }
  progress.countedIndex = Math.max(progress.countedIndex, message.countedIndex ?? 0);
  progress.onRoundAcked(message.round, state.now);
  const windowLost = progress.onHeartbeatResponse({ now: state.now, heartbeatMs: state.options.heartbeatMs });
  if (windowLost) sendEmptyAppend(state, { to: message.from, progress });
  checkSnapshotStall(state, leader, progress);
  confirmReads(state, leader);
  if (message.quiescent !== true) return;
  progress.quiesceRound = message.round;
  maybeQuiesce(state, leader);
}

/**
 * Sends an empty append at the end of the window. If the window was lost, the follower rejects the append, which
 * restarts replication (rule L10).
 */
function sendEmptyAppend(state: RaftState, { to, progress }: { to: NodeId; progress: Progress }): void {
  if (progress.nextIndex < state.log.firstIndex) return; // the follower needs a snapshot, which is sent anyway
  const previousIndex = progress.nextIndex - 1;
  state.send({
    kind: "AppendEntries",
    ...state.envelope(to),
    previous: { index: previousIndex, term: state.log.termAt(previousIndex) },
    entries: [],
    commitIndex: state.log.commitIndex,
    session: progress.session,
  });
}
