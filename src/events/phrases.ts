/** Parts of sentences that several kinds of events share. */

/** `node 2`, `nodes 1 and 3`, `nodes 1, 2 and 3`. */
export function nodesText(ids: readonly number[]): string {
  return ids.length === 1 ? `node ${listText(ids)}` : `nodes ${listText(ids)}`;
}

/** `1`, `1 and 3`, `1, 2 and 3`; `none` for an empty list. */
export function listText(ids: readonly number[]): string {
  if (ids.length === 0) return "none";
  return ids.length === 1 ? String(ids[0]) : `${ids.slice(0, -1).join(", ")} and ${String(ids.at(-1))}`;
}

/** `entry 7` or `entries 7–9`. */
export function entriesText({ first, last }: { readonly first: number; readonly last: number }): string {
  return first === last ? `entry ${first}` : `entries ${first}–${last}`;
}

/** Where a log ends, as elections compare it. */
export function logEndText({ lastIndex, lastTerm }: { readonly lastIndex: number; readonly lastTerm: number }): string {
  return lastIndex === 0 ? "its log is empty" : `its log ends at ${lastIndex}, term ${lastTerm}`;
}
