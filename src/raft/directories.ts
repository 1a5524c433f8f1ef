/**
 * Binds members to their data directories (rule P13). A node that restarts on an empty, swapped or foreign directory
 * has lost its votes and the entries it acknowledged. If it were counted again, it could join a second majority that
 * contradicts the first. The configuration therefore binds voters to directories, and messages from any other directory
 * are ignored.
 *
 * Votes and acknowledgements are checked against the active configuration, committed or not: this can only be too
 * strict, and a restarted node knows no other. A leader's messages are checked against the committed configuration
 * only, because that leader's log may overwrite an uncommitted binding that contradicts it. Only a committed, and
 * therefore permanent, binding is reported to the affected node.
 *
 * Each directory has a random number, and every message carries the number of its sender. The leader proposes the
 * bindings: for itself and its electors in the second entry of its term, and for other nodes when they respond.
 * Bindings neither change quorums nor delay membership changes. A learner is bound when it is promoted, and may restart
 * with an empty directory until then.
 *
 * A voter counts on any directory until its binding is known. A loss therefore goes unnoticed if it precedes the
 * entry's arrival on a second voter, or if a voter that never saw the entry holds an election with the affected node.
 * With three nodes, this takes one lost disk, one node down, and one node that has heard no leader since the first
 * joined.
 */
import { directoryOf, votersOf } from "./membership.ts";
import type { DirectoryRefused, Message } from "./message.ts";
import { tally } from "./quorum.ts";
import type { RaftState } from "./state.ts";

/**
 * Whether to drop a message because its sender is bound to another directory. Notifies the sender if the binding is
 * committed.
 */
export function rejectWrongDirectory(state: RaftState, message: Message): boolean {
  const { from, directory } = message;
  if (message.kind === "DirectoryRefused" || state.directoryOf(from) === directory) return false;
  const committed = directoryOf(state.committedMembership, from);
  const isPermanent = committed !== 0 && committed !== directory;
  if (!isPermanent && (isLeaderMessage(message) || state.directoryOf(from) === 0)) return false;
  if (isPermanent) state.send({ kind: "DirectoryRefused", ...state.envelope(from), refused: directory });
  const progress = state.role.kind === "leader" ? state.role.progress.get(from) : undefined;
  if (progress !== undefined) progress.isDirectoryRejected = true;
  return true;
}

/** Whether this is a leader's message, as opposed to a request, vote or acknowledgement. */
function isLeaderMessage({ kind }: Message): boolean {
  switch (kind) {
    case "AppendEntries":
    case "InstallSnapshot":
    case "Heartbeat":
    case "ReadIndexResponse":
    case "LeaderStored":
    case "Placement":
    case "TimeoutNow":
    case "Removed":
      return true;
    default:
      return false;
  }
}

/**
 * Records a peer's report that this node is bound to another directory. Ignores a stale report about an earlier
 * directory.
 */
export function recordRejection(state: RaftState, { from, refused }: DirectoryRefused): void {
  if (refused === state.options.directory) state.refusedBy.set(from, true);
}

/**
 * Whether this node's directory is permanently rejected, either by its own log or by a peer that the log does not
 * contradict. If the log binds this node to its current directory, the peer may be wrong, for example because it runs
 * on an earlier cluster's directory. A majority must then agree.
 */
export function isDirectoryRejected(state: RaftState): boolean {
  const { id, options, membership, refusedBy } = state;
  const committed = directoryOf(state.committedMembership, id);
  if (committed !== 0 && committed !== options.directory) return true;
  if (refusedBy.size === 0) return false;
  const isBoundLocally = options.directory !== 0 && state.directoryOf(id) === options.directory;
  return !isBoundLocally || (votersOf(membership).length > 0 && tally(membership, refusedBy) === "won");
}
