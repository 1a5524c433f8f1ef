/** Parts of sentences that several kinds of events share. */

/** `entry 7` or `entries 7–9`. */
export function entriesText({ first, last }: { readonly first: number; readonly last: number }): string {
  return first === last ? `entry ${first}` : `entries ${first}–${last}`;
}

/** Where a log ends, as elections compare it. */
export function logEndText({ lastIndex, lastTerm }: { readonly lastIndex: number; readonly lastTerm: number }): string {
  return lastIndex === 0 ? "its log is empty" : `its log ends at ${lastIndex}, term ${lastTerm}`;
}
