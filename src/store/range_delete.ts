/** Deletes a range: all its keys in one revision, however many slices that takes. */
import { isSingleKey } from "../lib/bytes/key_order.ts";
import type { KeyRange } from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import type { WorkBudget, SlicedWork } from "./work.ts";

/** Returns the number of deleted keys. `begin` supplies the revision, and is called only if there are keys. */
export function* deleteRange(
  keys: KeySpace,
  range: KeyRange,
  begin: () => number,
  budget: WorkBudget,
): SlicedWork<number> {
  for (let deleted = 0; ;) {
    const { stepLimit } = budget;
    const victims = keys.firstRows(range, stepLimit);
    const cost = victims.length === 0 ? 0 : keys.deleteAll(victims, { revision: begin(), detachedLease: 0 });
    deleted += victims.length;
    const isOver = budget.spendAndCheck(cost);
    if (victims.length < stepLimit) {
      // The nulls of a configuration have no keys, and must not outlast it. etcd deletes a single key as a range.
      if (deleted > 0 && !isSingleKey(range)) yield* keys.types.clear(range, keys.revision, budget);
      keys.past.onRangeDelete(range);
      return deleted;
    }
    if (isOver) yield;
  }
}
