/** Moves the leader's log to its followers: what is sent to each, and what their answers say (§5.3). */
import { unreachable } from "../lib/assert.ts";
import { maybeCommit } from "./commitment.ts";
import { isVoter } from "./membership.ts";
import type { AppendEntriesResponse, HeartbeatResponse, InstallSnapshotResponse } from "./message.ts";
import { Progress } from "./progress.ts";
import { confirmReads } from "./read_index.ts";
import { maybeRest } from "./quiescence.ts";
import type { Leader } from "./roles.ts";
import { onChunkAnswered, onSnapshotLook, sendSnapshot } from "./send_snapshot.ts";
import type { RaftState } from "./state.ts";
import type { DirectoryNumber, Entry, NodeId } from "./types.ts";

type Answer = AppendEntriesResponse | InstallSnapshotResponse | HeartbeatResponse;

/** A new leader knows nothing of the others' logs and begins at its own end (§5.3). */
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

/** Sends a follower all that it lacks, as far as its window allows, or the news of what is committed if that has waited long enough. */
export function replicateTo(
  state: RaftState,
  leader: Leader,
  { to, progress }: { to: NodeId; progress: Progress },
): void {
  if (progress.nextIndex < state.log.firstIndex || progress.state === "snapshot") {
    sendSnapshot(state, leader, { to, progress });
    return;
  }
  while (!progress.paused && progress.nextIndex <= state.log.lastIndex) {
    const { nextIndex } = progress;
    const range = { from: nextIndex, to: state.log.lastIndex, bytesMax: state.options.appendBytesMax };
    sendAppend(state, { to, progress, entries: state.log.entries(range) });
  }
  if (progress.paused) return;
  const isNews = progress.commitIndexSent < state.log.commitIndex && state.now >= leader.newsFrom;
  if (progress.state === "probe" || isNews) {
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
    state.tell({
      kind: "entries-sent",
      facts: { to, first: previousIndex + 1, last: last.index, entryTerm: last.term },
    });
  progress.commitIndexSent = state.log.commitIndex;
  const bytes = entries.reduce((sum, entry) => sum + entry.payload.length, 0);
  progress.onSent({ count: entries.length, lastIndex: previousIndex + entries.length, bytes });
}

/** Learns from a follower's answer, unless it belongs to another session or incarnation (rule L11). */
export function stepReplication(state: RaftState, leader: Leader, message: Answer): void {
  const progress = leader.progress.get(message.from);
  if (progress === undefined || message.session !== progress.session) return;
  if (message.directory !== progress.directory && !takeDirectory(state, leader, { progress, message })) return;
  if (message.boot < progress.boot) return;
  if (message.boot > progress.boot) {
    if (progress.boot !== 0) {
      const { firstIndex } = state.log;
      progress.onRestarted({ boot: message.boot, session: ++leader.sessions, firstIndex });
      return;
    }
    progress.boot = message.boot;
  }
  progress.isRefused = false;
  if (progress.hasReverted) return;
  if (progress.isLost) {
    progress.isLost = false;
    state.tell({ kind: "peer-back", facts: { peer: message.from, silentMs: state.now - progress.contactAt } });
  }
  progress.contactAt = state.now;
  switch (message.kind) {
    case "AppendEntriesResponse":
      onAppendAnswered(state, leader, { progress, message });
      return;
    case "InstallSnapshotResponse":
      onChunkAnswered(state, leader, { progress, message });
      return;
    case "HeartbeatResponse":
      onHeartbeatAnswered(state, leader, { progress, message });
      return;
    default:
      unreachable(message);
  }
}

/**
 * A follower answers from a directory that the leader has not heard it from. Returns whether it is to be counted on it from
 * now on: a voter is, if it has not been counted on another one. A learner has promised nothing that counted,
 * so it may begin anew on another directory, with nothing said before that still counts.
 */
function takeDirectory(
  state: RaftState,
  leader: Leader,
  { progress, message: { from, directory } }: { readonly progress: Progress; readonly message: Answer },
): boolean {
  if (progress.directory === 0) {
    progress.directory = directory;
    return true;
  }
  if (!isVoter(state.membership, from))
    leader.progress.set(from, newProgress(state, { session: ++leader.sessions, directory }));
  return false;
}

function onAppendAnswered(
  state: RaftState,
  leader: Leader,
  { progress, message }: { progress: Progress; message: AppendEntriesResponse },
): void {
  const { outcome } = message;
  switch (outcome.kind) {
    case "accepted":
    case "unreadable":
      // More than we ever had cannot agree with us: such an answer is broken and says nothing.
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
        state.tell({ kind: "follower-behind", facts: { peer: message.from, next: progress.nextIndex } });
      return;
    }
    default:
      unreachable(outcome);
  }
}

function onHeartbeatAnswered(
  state: RaftState,
  leader: Leader,
  { progress, message }: { progress: Progress; message: HeartbeatResponse },
): void {
  if (message.round > leader.round) return; // that round was never sent
  progress.onRoundAnswered(message.round, state.now);
  const windowLost = progress.onHeartbeatAnswered({ now: state.now, heartbeatMs: state.options.heartbeatMs });
  if (windowLost) nudge(state, { to: message.from, progress });
  onSnapshotLook(state, leader, progress);
  confirmReads(state, leader);
  if (message.rests !== true) return;
  progress.restRound = message.round;
  maybeRest(state, leader);
}

/** Shows the follower where the window ends: if what was in it is lost, it will refuse and so restart the stream (rule L10). */
function nudge(state: RaftState, { to, progress }: { to: NodeId; progress: Progress }): void {
  if (progress.nextIndex < state.log.firstIndex) return; // only a snapshot helps, and that leaves anyway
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
