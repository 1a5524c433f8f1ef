/**
 * The sender of InstallSnapshot, for followers that need compacted entries (§7, thesis §5.1) or a repair. The driver owns
 * the snapshot data; the core only decides which bytes to send to whom.
 */
import { assert } from "../lib/assert.ts";
import { ChunkWindow } from "./chunk_window.ts";
import type { InstallSnapshotResponse } from "./message.ts";
import type { Progress } from "./progress.ts";
import { wake } from "./quiescence.ts";
import type { Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { EntryId, NodeId } from "./types.ts";

/** Sends chunks of the newest snapshot to a follower whose next entry is compacted, as far as its window allows. */
export function sendSnapshot(
  state: RaftState,
  leader: Leader,
  { to, progress }: { readonly to: NodeId; readonly progress: Progress },
): void {
  const { sending } = progress;
  // The log has been compacted past this snapshot, so restart with the newest one.
  if (sending !== null && sending.snapshot.index + 1 < state.log.firstIndex) progress.abortSnapshot(++leader.sessions);
  if (progress.sending === null) {
    if (state.snapshotIsCorrupt) return; // the driver is making another
    if (state.now < progress.snapshotRetryAt) return;
    if (!takeSlot(state, { to, progress })) return;
    const window = newChunkWindow(state, progress);
    progress.becomeSnapshot(window);
    state.emit({ kind: "snapshot-sent", facts: { to, index: window.snapshot.index, bytes: window.snapshot.bytes } });
  }
  sendChunks(state, { to, progress });
}

/**
 * Sends a snapshot to a corrupt follower, which keeps receiving entries. The snapshot covers the leader's whole log as of
 * the report, and thus every entry that the follower has applied or may be unable to read (rule S9).
 */
export function sendRepair(
  state: RaftState,
  { to, progress }: { readonly to: NodeId; readonly progress: Progress },
): void {
  if (progress.sending === null) {
    if (state.now < progress.snapshotRetryAt) return;
    if (progress.repairIndex === 0) progress.repairIndex = state.log.lastIndex;
    if (state.snapshotIsCorrupt || (state.snapshot?.index ?? 0) < progress.repairIndex) return; // see isSnapshotWanted
    if (!takeSlot(state, { to, progress })) return;
    progress.sending = newChunkWindow(state, progress);
  }
  sendChunks(state, { to, progress });
}

/** Whether a transfer may begin now. */
function takeSlot(state: RaftState, { to, progress }: { readonly to: NodeId; readonly progress: Progress }): boolean {
  const { takeTransferSlot } = state.options;
  if (takeTransferSlot === undefined) return true;
  if (progress.isLost || !takeTransferSlot(to, state.snapshot?.bytes ?? 0)) return false;
  wake(state); // a quiescent leader would not notice a stall
  return true;
}

function sendChunks(state: RaftState, { to, progress }: { readonly to: NodeId; readonly progress: Progress }): void {
  const { sending, session } = progress;
  assert(sending !== null, "no snapshot is being sent");
  const { index, term, membership, bytes } = sending.snapshot;
  for (let chunk = sending.take(); chunk !== null; chunk = sending.take()) {
    state.chunkRequests.push({
      message: {
        kind: "InstallSnapshot",
        ...state.envelope(to),
        session,
        snapshot: { index, term },
        membership,
        bytes,
        offset: chunk.offset,
      },
      length: chunk.length,
    });
  }
}

function newChunkWindow(state: RaftState, progress: Progress): ChunkWindow {
  const { snapshot, options, now } = state;
  assert(snapshot !== null, "the log is compacted and there is no snapshot");
  return new ChunkWindow(snapshot, {
    chunkBytesMax: options.chunkBytesMax,
    inflightMax: options.inflightChunksMax,
    resendChecks: progress.resendChecks,
    now,
  });
}

/** Records a transfer's progress, or restarts the transfer. */
export function onChunkResponse(
  state: RaftState,
  leader: Leader,
  { progress, message }: { readonly progress: Progress; readonly message: InstallSnapshotResponse },
): void {
  const { sending } = progress;
  if (sending === null || sending.snapshot.index !== message.index) return;
  // If nothing was acknowledged yet, nothing was lost: null then only means that chunks arrived out of order.
  if (message.received === null) {
    if (sending.received > 0)
      progress.onSnapshotRejected({
        session: ++leader.sessions,
        now: state.now,
        waitMs: state.options.electionTimeoutMs,
      });
  } else if (message.received <= sending.snapshot.bytes) sending.onReceived(message.received, state.now);
}

/**
 * Aborts a transfer that makes no progress although the follower responds, or that holds a slot for a lost follower:
 * after one election timeout (rule S6), the next time after two, and so on.
 */
export function checkSnapshotStall(state: RaftState, leader: Leader, progress: Progress): void {
  const { sending } = progress;
  if (sending === null || sending.stalledMs(state.now) < progress.stallMs(state.options.electionTimeoutMs)) return;
  progress.onSnapshotStalled(++leader.sessions);
}

/** A snapshot was found to be corrupt. Followers that were receiving it wait for a new one (rule P12). */
export function onSnapshotCorrupted(
  state: RaftState,
  { index }: EntryId,
  cause: { readonly isValueCorrupt: boolean },
): void {
  if (state.snapshot?.index === index) state.snapshotIsCorrupt = true;
  const { role } = state;
  if (role.kind !== "leader") return;
  for (const progress of role.progress.values()) {
    if (progress.sending?.snapshot.index !== index) continue;
    const session = ++role.sessions;
    // The next snapshot of a corrupt state machine is likely to fail too.
    if (state.needsRepair || cause.isValueCorrupt)
      progress.onSnapshotRejected({ session, now: state.now, waitMs: state.options.electionTimeoutMs });
    else progress.abortSnapshot(session);
  }
}
