/**
 * A read that spans several calls. A listing at an old revision must skip every key created or deleted since, possibly
 * millions, and entries may be applied between calls. The last call still serves all queries of the request from a
 * single state.
 */
import type { RangeQuery } from "../wire/mod.ts";
import { RangePage } from "./range_page.ts";
import type { ReadableKeys } from "./readable_keys.ts";
import { Pace } from "./work.ts";

export class LongRead {
  private readonly pace = new Pace();
  /** The pages of listings at old revisions, by the offset of their query in the request. */
  private readonly pages = new Map<number, RangePage>();
  /** The page that is still incomplete. */
  private open: { readonly page: RangePage; readonly revision: number } | null = null;

  /** Starts the first call, which may skip about `keysMax` keys. The pages are valid only for this `table`. */
  constructor(
    readonly table: ReadableKeys["table"],
    keysMax: number,
  ) {
    this.pace.begin(keysMax);
  }

  /** Starts another call. Returns whether the queries can now be served, starting again from the first. */
  resume(keys: ReadableKeys, keysMax: number): boolean {
    const { open, pace } = this;
    pace.begin(keysMax);
    // A revision that was compacted meanwhile gets the "compacted" response.
    if (open !== null && open.revision >= keys.history.compactedRevision && !open.page.find(keys, pace)) return false;
    this.open = null;
    return true;
  }

  /** The page for the query at offset `place`, or null if it needs another call. */
  page(place: number, query: RangeQuery, keys: ReadableKeys): RangePage | null {
    const page = this.pages.get(place) ?? new RangePage(query);
    const isComplete = page.find(keys, this.pace);
    if (query.revision !== null) {
      this.pages.set(place, page);
      if (!isComplete) this.open = { page, revision: query.revision };
    }
    return isComplete ? page : null;
  }
}
