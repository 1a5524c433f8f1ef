/** Deletes a range: all its keys in one revision, however many slices that takes. */
import type { KeyRange } from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import type { Pace, Work } from "./work.ts";

/** Returns the number of deleted keys. `begin` supplies the revision, and is called only if there are keys. */
export function* deleteRange(keys: KeySpace, range: KeyRange, begin: () => number, pace: Pace): Work<number> {
  for (let deleted = 0; ;) {
    const { room } = pace;
    const doomed = keys.firstRows(range, room);
    const effort = doomed.length === 0 ? 0 : keys.deleteAll(doomed, { revision: begin(), leaving: 0 });
    deleted += doomed.length;
    const isOver = pace.isOver(effort);
    if (doomed.length < room) return deleted;
    if (isOver) yield;
  }
}
