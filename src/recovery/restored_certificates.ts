/** Prepares the list of client certificates for a restored or recovered cluster. */
import { restoreMark } from "../service/access/lost_renewals.ts";
import type { Store } from "../store/mod.ts";

/**
 * Notes that clients may have later certificates than `store` knows.
 * During a rotation, this includes certificates of the new CA. Returns whether it did.
 */
export function markLostRenewals(store: Store): boolean {
  const mark = restoreMark(store.records, (store.times.newestSecond ?? 0) * 1000);
  if (mark === null || typeof store.records.after([mark]) === "string") return false;
  store.amend({ records: [mark] });
  return true;
}
