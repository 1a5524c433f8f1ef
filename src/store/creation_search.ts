/**
 * Finds the oldest or newest keys of a range in steps, between which entries may be applied. Uses the order of the range
 * if the node has room for it. Otherwise scans the range.
 */
import { successor } from "../lib/bytes/key_order.ts";
import type { CreatedQuery, KeyRange } from "../wire/mod.ts";
import type { Creation, CreationBounds } from "./creation_order.ts";
import { FirstCreations } from "./first_creations.ts";
import { noRow } from "./memory/mod.ts";
import type { OrderCache } from "./order_cache.ts";
import type { ReadableKeys } from "./readable_keys.ts";
import type { WorkBudget } from "./work.ts";

/** With a limit of 0, the keys are only counted. */
export type CreationSelection = KeyRange & CreationBounds & Pick<CreatedQuery, "order" | "limit">;

export interface FoundCreations {
  /** The number of keys in the range, and of those within the bounds. */
  readonly count: number;
  readonly matches: number;
  readonly first: readonly Creation[];
}

/** One slice of one query. Without a cache, the range is scanned. */
export interface SearchSlice {
  readonly budget: WorkBudget;
  readonly cache: OrderCache | undefined;
}

export class CreationSearch {
  private hasBegun = false;
  /** The first key that the scan has not visited; null unless the range is being scanned. */
  private next: Uint8Array | null = null;
  private scanned: FirstCreations | undefined;

  /**
   * `keys` must show the same state in each step, and `revision` must be readable in that state. Null if the search exceeds
   * what a node does for one query.
   */
  step(
    keys: ReadableKeys,
    revision: number,
    selection: CreationSelection,
    { budget, cache }: SearchSlice,
  ): FoundCreations | "unfinished" | null {
    if (this.next !== null) return this.scan(keys, revision, selection, budget);
    // An order that was dropped between two steps might be dropped again, and the search would never end.
    const request = { revision, newestRevision: keys.revision, mayBuild: !this.hasBegun, budget, cache };
    this.hasBegun = true;
    const order = keys.creationOrders.at(selection, request);
    if (order === "unfinished") return order;
    if (order === "tooLong") return null;
    if (order === null) return this.scan(keys, revision, selection, budget);
    return {
      count: order.count({ createdMin: 0, createdMax: revision }),
      matches: order.count(selection),
      first: selection.limit === 0 ? [] : order[selection.order](selection, selection.limit),
    };
  }

  private scan(
    keys: ReadableKeys,
    revision: number,
    selection: CreationSelection,
    budget: WorkBudget,
  ): FoundCreations | "unfinished" {
    const { versions, table } = keys;
    const start = (this.next ??= selection.start);
    const scanned = (this.scanned ??= new FirstCreations(selection));
    if (budget.isSpent) return "unfinished";
    keys.scanAt(revision, { start, end: selection.end }, (key, row) => {
      if (row !== noRow) scanned.add(key, versions.rows.createRevision(row));
      if (!budget.spendAndCheck(1 + versions.takeSkipped())) return true;
      this.next = successor(table.bytes(key));
      return false;
    });
    return this.next === start ? scanned : "unfinished";
  }
}
