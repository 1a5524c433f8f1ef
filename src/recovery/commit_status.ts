/** Reports which part of a survivor's store is known to be committed, as JSON fields and as text. */
import type { Survivor } from "./survivor.ts";

export function commitStatusFields({
  certain,
  last,
  leftOut,
  missingEntries,
  alarm,
}: Survivor): Readonly<Record<string, unknown>> {
  return {
    committed_index: certain.index,
    committed_revision: certain.revision,
    uncertain_entries: last.index - certain.index,
    left_out: leftOut,
    ...(missingEntries > 0 && { missing_entries: missingEntries }),
    ...(alarm !== null && { alarm }),
  };
}

export function commitStatusText(survivor: Survivor): string {
  const { last, missingEntries, storedIndex } = survivor;
  const text = certaintyText(survivor);
  const committed = last.index + missingEntries;
  if (committed <= storedIndex) return text;
  return `${text}\nmissing: the log was committed up to index ${committed}, but this directory ends at index ${storedIndex}`;
}

function certaintyText({ certain, last, replica, revision, leftOut, missingEntries, alarm }: Survivor): string {
  const unit = replica === null ? "revision" : "command";
  if (alarm !== null) return `not certain: this data was quarantined by alarm ${alarm.kind}: ${alarm.message}`;
  const committed = `certain: everything up to ${unit} ${certain.revision} (index ${certain.index}) was committed`;
  const count = last.index - certain.index;
  if (count === 0)
    return leftOut.length === 0 && missingEntries === 0 ? `${committed}, and nothing follows it` : committed;
  return (
    `${committed}\nnot certain: ${count === 1 ? "one more log entry is" : `${count} more log entries are`} ` +
    `in it, up to ${unit} ${revision} (index ${last.index}): this node does not know ` +
    "whether a majority stored that"
  );
}
