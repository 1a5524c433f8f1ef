/** Finds in the history who has changed the keys of a prefix since a plan was made. */
import { keyText } from "../../wire/mod.ts";
import type { CallOptions, RangeHistoryOptions, WatchSelection } from "../calls.ts";
import type { RangeHistoryPage } from "../keys/history.ts";
import { NotAppliedError } from "../outcomes.ts";
import { isManaged, type WantedKeys } from "./plan.ts";

/** A write that a plan has not seen. */
export interface Conflict<Key = string> {
  readonly key: Key;
  readonly kind: "put" | "delete";
  readonly revision: number;
  /** Null if the cluster has no users. */
  readonly author: string | null;
  /** The second of the write, in milliseconds since 1970; null if it is unknown. */
  readonly timeMs: number | null;
}

export interface HistoryReader {
  history(selection: WatchSelection, options?: RangeHistoryOptions): Promise<RangeHistoryPage>;
}

/** A longer list would not help, and could be as large as the history. */
export const conflictsMax = 100;

/**
 * The newest writes after the revision `after` and up to `until` that affect an apply of `wanted`. Locks and other keys with
 * a lease count only if they are wanted. Rejects with COMPACTED if the history cannot show that there is no such write.
 */
export async function conflictsIn(
  store: HistoryReader,
  { prefix, puts }: WantedKeys,
  { after, until, options }: { readonly after: number; readonly until: number; readonly options: CallOptions },
): Promise<readonly Conflict<Uint8Array>[]> {
  const conflicts: Conflict<Uint8Array>[] = [];
  const wanted = new Set(puts.map(({ key }) => keyText(key)));
  let next: RangeHistoryPage["next"] = { below: until + 1 };
  while (next !== null && after < until) {
    // Only the previous version shows whether a deleted key had a lease.
    const page = await store.history({ prefix }, { ...options, ...next, after, values: true });
    for (const { events, ...origin } of page.revisions) {
      for (const { key, kind, now, previous } of events) {
        const isUnknown = now === null && previous === null;
        if (isUnknown || wanted.has(keyText(key)) || [now, previous].some((item) => item !== null && isManaged(item)))
          conflicts.push({ key, kind, ...origin });
        if (conflicts.length === conflictsMax) return conflicts;
      }
    }
    if (page.next === null && conflicts.length === 0 && page.compactedRevision > after)
      throw compactedError(after, page.compactedRevision);
    ({ next } = page);
  }
  return conflicts;
}

function compactedError(after: number, revision: number): NotAppliedError {
  const problem = `the history is compacted up to revision ${revision}, so changes since revision ${after} are unknown`;
  return new NotAppliedError("COMPACTED", `Cannot apply: ${problem}`, {
    hint: "make a new plan; the setting history_age keeps the history longer",
    revision,
  });
}
