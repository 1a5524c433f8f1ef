/** Short descriptions of messages and writes, for traces: `n1@2 → n2 AppendEntries 4@1 + 5..6@2, commit 4`. */
import { unreachable } from "../../lib/assert.ts";
import type { EntryId, Index, Message, Persist, Term } from "../../raft/mod.ts";

/** The sender and its term, the receiver, and the contents of the message. */
export function describeMessage(message: Message): string {
  return `n${message.from}@${message.term} → n${message.to} ${message.kind}${detail(message)}`;
}

/** What a write changes on the disk. */
export function describeWrite({ hardState, truncateFrom, compaction, entries }: Persist): string {
  const parts: string[] = [];
  if (hardState !== null)
    parts.push(`term ${hardState.term} vote ${hardState.vote === null ? "-" : `n${hardState.vote}`}`);
  if (truncateFrom !== null) parts.push(`cut ${truncateFrom}`);
  if (compaction !== null)
    parts.push(`compact ${entryName(compaction.compacted)} snapshot ${entryName(compaction.snapshot)}`);
  if (entries.length > 0) parts.push(describeEntries(entries));
  return parts.length === 0 ? "barrier" : parts.join(", ");
}

function detail(message: Message): string {
  switch (message.kind) {
    case "RequestPreVote":
      return ` last ${entryName(message.lastLog)}`;
    case "RequestPreVoteResponse":
      return message.granted ? " granted" : ` refused for ${message.campaignTerm}`;
    case "RequestVote":
      return ` last ${entryName(message.lastLog)}${message.transfer ? " transfer" : ""}`;
    case "RequestVoteResponse":
      return message.granted ? " granted" : " refused";
    case "AppendEntries":
      return ` ${entryName(message.previous)} + ${describeEntries(message.entries)}, commit ${message.commitIndex}`;
    case "AppendEntriesResponse":
      return message.outcome.kind === "rejected"
        ? ` rejected ${message.outcome.previousIndex}, hint ${entryName(message.outcome.hint)}`
        : ` ${message.outcome.kind} ${message.outcome.matchIndex}`;
    case "InstallSnapshot": {
      const { snapshot, offset, chunk, bytes } = message;
      return ` ${entryName(snapshot)} ${offset}..${offset + chunk.length} of ${bytes}`;
    }
    case "InstallSnapshotResponse":
      return message.received === null
        ? ` ${message.index} from the beginning`
        : ` ${message.index} to ${message.received}`;
    case "Heartbeat":
      return ` round ${message.round}, commit ${message.commitIndex}`;
    case "HeartbeatResponse":
      return ` round ${message.round}${message.needsRepair === true ? ", needs repair" : ""}${message.countedIndex === undefined ? "" : `, counted ${message.countedIndex}`}`;
    case "ReadIndex":
      return ` #${message.request}${message.lease ? " with a lease" : ""}`;
    case "ReadIndexResponse":
      return ` #${message.request} at ${message.index}${message.lease ? " by lease" : ""}${message.isPending === true ? ", pending" : ""}`;
    case "LeaderStored":
      return ` ${message.index} for boot ${message.boot}`;
    case "TimeoutNow":
    case "Removed":
      return "";
    case "DirectoryRefused":
      return ` ${message.refused}`;
    case "RequestLogEnd":
      return message.invites ? " with an invitation" : "";
    case "LogEnd":
      return ` ${entryName(message.lastLog)}`;
    case "Copy":
    case "Placement":
    case "Propose":
    case "HealthReport":
      return "";
    case "Pulse":
      return ` of boot ${message.boot}`;
    default:
      return unreachable(message);
  }
}

/** Groups consecutive entries of one term, as in `5..7@2`; `-` if there are none. */
export function describeEntries(entries: readonly EntryId[]): string {
  const runs: { first: Index; last: Index; readonly term: Term }[] = [];
  for (const { index, term } of entries) {
    const run = runs.at(-1);
    if (run?.term === term) run.last = index;
    else runs.push({ first: index, last: index, term });
  }
  const texts = runs.map(({ first, last, term }) => `${first === last ? first : `${first}..${last}`}@${term}`);
  return texts.length === 0 ? "-" : texts.join(" ");
}

export function entryName({ index, term }: EntryId): string {
  return `${index}@${term}`;
}
