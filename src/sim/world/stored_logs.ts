/** Reads the logs of a simulated disk while its node is down, as a start or a repair reads `raft.db`. */
import { type GroupId, type Membership, MembershipHistory, type NodeId, partnerOf } from "../../raft/mod.ts";
import {
  type AcknowledgementStore,
  checkLog,
  type MemoryContents,
  missingLogs,
  type NotedGroup,
  notesAfterLosses,
  storeNotes,
  withNotes,
} from "../../storage/mod.ts";
import { membershipCodec } from "../../wire/mod.ts";

export interface StoredLog extends NotedGroup {
  /** The newest configuration in the log. */
  readonly members: Membership;
}

export function storedLogsOf(
  { groups, commitNotes }: MemoryContents,
  notes: Pick<AcknowledgementStore, "read">,
): readonly StoredLog[] {
  const files = {
    read: (group: GroupId) => notes.read(group),
    readCommitted: (group: GroupId) => commitNotes.get(group)?.at(-1) ?? null,
  };
  return Array.from(groups, ([group, { state, entries }]) => {
    const { last, termRuns, memberships } = checkLog(state, entries);
    const members = new MembershipHistory({ ...state, memberships }, membershipCodec).current;
    return { ...withNotes(files, group, { ...state, last, termRuns }), members };
  });
}

/** Stores the floors that follow from the evidence on the disk of node `id`. */
export function noteLosses(contents: MemoryContents, notes: AcknowledgementStore, id: NodeId): void {
  const logs = storedLogsOf(contents, notes);
  const partners = new Map(logs.map(({ group, members }) => [group, partnerOf(members, id)]));
  const all = [...logs, ...missingLogs(notes, contents.groups.keys())];
  storeNotes(notes, notesAfterLosses(all, { partnerInLog: (group) => partners.get(group) ?? null }));
}
