/** Log reading shared by all stores: validation, corruption errors and size limits. Does no I/O. */
import { CorruptError } from "../lib/errors.ts";
import { release } from "../lib/release.ts";
import type { Entry, EntryId, GroupId, HardState } from "../raft/mod.ts";

/** The stored state that the entries are validated against. */
export interface LogContext {
  readonly group: GroupId;
  readonly compacted: EntryId;
  readonly hardState: HardState;
}

/**
 * Reads `entries` once, in order, and retains only the configurations. The entries must follow the compacted entry
 * without a gap, and their terms must never decrease or exceed the stored term (rule P3). Returns the last entry, the
 * runs of terms, and the configurations. Throws {@link CorruptError} with the first index that breaks a rule.
 */
export function checkLog(
  context: LogContext,
  entries: Iterable<Entry>,
): { readonly last: EntryId; readonly termRuns: readonly EntryId[]; readonly memberships: readonly Entry[] } {
  const termRuns: EntryId[] = [];
  const memberships: Entry[] = [];
  let last = context.compacted;
  for (const entry of entries) {
    const { index, term } = entry;
    if (index !== last.index + 1) throw corruptEntryError(context.group, last.index + 1, "missing");
    if (term < last.term) throw corruptEntryError(context.group, index, `term ${term} follows term ${last.term}`);
    if (term > context.hardState.term) {
      throw corruptEntryError(context.group, index, `term ${term} is above the stored term ${context.hardState.term}`);
    }
    if (entry.kind === "membership") memberships.push(entry);
    if (termRuns.at(-1)?.term !== term) termRuns.push({ index, term });
    last = { index, term };
  }
  return { last, termRuns, memberships };
}

/** Frees each entry's payload when the next entry is requested, so that checking a long log reuses the same memory. */
export function* releasePayloads(copies: Iterable<Entry>): Iterable<Entry> {
  for (const entry of copies) {
    yield entry;
    if (entry.kind === "commands") release(entry.payload);
  }
}

/** The longest prefix of `entries` with at most `bytesMax` bytes of payload, but at least one entry. */
export function takeEntries(entries: Iterable<Entry>, bytesMax: number): readonly Entry[] {
  const taken: Entry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    bytes += entry.payload.length;
    if (taken.length > 0 && bytes > bytesMax) break;
    taken.push(entry);
  }
  return taken;
}

/** The error for a corrupt entry. */
export function corruptEntryError(group: GroupId, index: number, reason: string, cause?: unknown): CorruptError {
  return new CorruptError(`entry ${index} of group ${group}: ${reason}`, cause === undefined ? undefined : { cause });
}
