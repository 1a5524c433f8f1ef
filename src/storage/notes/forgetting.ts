/**
 * Compares the logs of a node with its notes, and decides which groups get a floor (rule P18). A start, `proa log verify`,
 * a repair and the simulator share these rules. Does no I/O.
 */
import type { CommitFloor, EntryId, GroupId, HardState, NodeId } from "../../raft/mod.ts";
import type { Acknowledgement, AcknowledgementStore, StoredNotes } from "./acknowledgements.ts";

/** What a log says of itself. */
export interface LogEnd {
  readonly hardState: HardState;
  readonly compacted: EntryId;
  readonly last: EntryId;
  readonly termRuns: readonly EntryId[];
}

/** A log and its notes. */
export interface NotedGroup extends LogEnd {
  readonly group: GroupId;
  readonly note: Acknowledgement | null;
  readonly committed: EntryId | null;
}

export interface NoteAfterLoss extends Acknowledgement {
  /** Whether the loss was found in this group. */
  readonly replacesEvidence: boolean;
}

/** Adds the notes of a group to its log. */
export function withNotes(
  notes: Pick<StoredNotes, "read" | "readCommitted">,
  group: GroupId,
  { hardState, compacted, last, termRuns }: LogEnd,
): NotedGroup {
  return {
    group,
    hardState,
    compacted,
    last,
    termRuns,
    note: notes.read(group),
    committed: notes.readCommitted(group),
  };
}

const noEntry: EntryId = { index: 0, term: 0 };
const emptyLog: LogEnd = { hardState: { term: 0, vote: null }, compacted: noEntry, last: noEntry, termRuns: [] };

/** The groups that the node has noted and has not discarded, but that are not among the `stored` groups, as empty logs. */
export function missingLogs(notes: StoredNotes, stored: Iterable<GroupId>): readonly NotedGroup[] {
  const present = new Set(stored);
  const missing = notes.groups().filter((group) => !present.has(group));
  return missing.map((group) => withNotes(notes, group, emptyLog)).filter(({ note }) => note?.mayLackLog !== true);
}

/** `log` with only its notes. */
export function withoutEntries(log: NotedGroup): NotedGroup {
  return { ...log, ...emptyLog, hardState: log.hardState };
}

/** Call it, and sync the notes, before the logs of `groups` are discarded. A group that returns still gets a floor. */
export function noteDiscarded(notes: AcknowledgementStore, groups: readonly GroupId[]): void {
  for (const group of groups) {
    const note = notes.read(group);
    if (note !== null) notes.write(group, { ...note, mayLackLog: true });
  }
}

/** The evidence that the log has lost something that no floor covers yet, as a clause; null if there is none. */
export function lossOf(log: NotedGroup): string | null {
  const { group, hardState, last, note, committed } = log;
  const end = `the log of group ${group} ends at entry ${last.index}`;
  if (committed !== null && committed.index > Math.max(last.index, note?.floor?.index ?? 0))
    return `${end}, but entry ${committed.index} was committed`;
  // Format (0.6.0): a directory has no notes. A note of an earlier term is outdated: a later leader has confirmed the log.
  if (note === null || last.term > note.hardState.term) return null;
  if (!hasEntry(log, note.last)) return `${end}, but entry ${note.last.index} was acknowledged`;
  const { term, vote } = note.hardState;
  const hasLostVote = term > hardState.term || (term === hardState.term && vote !== null && hardState.vote === null);
  return hasLostVote ? `the log of group ${group} has lost its vote in term ${term}` : null;
}

function hasEntry({ compacted, last, termRuns }: LogEnd, { index, term }: EntryId): boolean {
  if (index <= compacted.index) return true;
  return index <= last.index && (term === 0 || termRuns.findLast((run) => run.index <= index)?.term === term);
}

/**
 * The notes that a start must store, by group. All groups share one write-ahead log, and a note may be too old to show a
 * loss, so evidence in one group gives a floor to every group. That includes a group whose only voter is this node, although
 * only an operator can end its wait.
 */
export function notesAfterLosses(
  logs: readonly NotedGroup[],
  {
    partnerInLog,
    hasOtherEvidence = false,
  }: { readonly partnerInLog: (group: GroupId) => NodeId | null; readonly hasOtherEvidence?: boolean },
): ReadonlyMap<GroupId, NoteAfterLoss> {
  if (!hasOtherEvidence && logs.every((log) => lossOf(log) === null)) return new Map();
  const notes = logs.map((log) => {
    // Format (0.6.0): a directory has no notes, so the voters in the log determine the partner.
    const partner = log.note === null ? partnerInLog(log.group) : log.note.partner;
    return [log.group, noteAfterLoss(log, partner)] as const;
  });
  return new Map(notes);
}

/**
 * The note does not bound the lost entries, but it has the last term in which the node has voted or acknowledged anything.
 * The leader of any later term was elected without this node, and so has every entry that was committed with it.
 */
export function noteAfterLoss(log: NotedGroup, partner: NodeId | null): NoteAfterLoss {
  const { hardState, last, note, committed } = log;
  const termMin = 1 + lastTermOf(log);
  const floor = {
    index: Math.max(committed?.index ?? 0, note?.floor?.index ?? 0),
    term: Math.max(termMin, note?.floor?.term ?? 0),
    partner,
    lostIndex: lastIndexOf(log),
  };
  return { hardState, last, partner, floor, termMin, replacesEvidence: lossOf(log) !== null };
}

/**
 * Stores the result of {@link notesAfterLosses} durably. The notes that replace evidence go last, so that a start after a
 * crash finds that evidence again.
 */
export function storeNotes(store: AcknowledgementStore, notes: ReadonlyMap<GroupId, NoteAfterLoss>): void {
  for (const replacesEvidence of notes.size === 0 ? [] : [false, true]) {
    for (const [group, note] of notes) if (note.replacesEvidence === replacesEvidence) store.write(group, note);
    store.syncNow();
  }
}

/** The note of a log to which a repair has given a floor. The node skips a term, so that a new leader can refill it. */
export function noteOfRepair(
  { hardState, lastIndex }: { readonly hardState: HardState; readonly lastIndex: number },
  floor: CommitFloor,
): Acknowledgement {
  return { hardState, last: { index: lastIndex, term: 0 }, partner: floor.partner, floor, termMin: hardState.term + 1 };
}

/** The same for a group without a log. The note shows no loss, so the floor stays as it is when the group is opened again. */
export function noteOfMissing(term: number, floor: CommitFloor): Acknowledgement {
  return { ...noteOfRepair({ hardState: emptyLog.hardState, lastIndex: 0 }, floor), termMin: term + 1 };
}

/** The last term that the node is known to have entered. */
export function lastTermOf({ hardState, note, committed }: NotedGroup): number {
  return Math.max(hardState.term, note?.hardState.term ?? 0, note?.termMin ?? 0, committed?.term ?? 0);
}

/** The last entry that the node is known to have stored. */
export function lastIndexOf({ last, note, committed }: NotedGroup): number {
  return Math.max(last.index, note?.last.index ?? 0, note?.floor?.lostIndex ?? 0, committed?.index ?? 0);
}
