/**
 * The revisions that an epoch or a restore skipped, because a predecessor may have used them. They need no record: every
 * other revision has a change in the history.
 */
import type { RevisionGap } from "./history.ts";
import type { ReadableKeys } from "./readable_keys.ts";

/** The gap that contains `revision`; null if that revision is readable, compacted or in the future. */
export function gapAround(keys: ReadableKeys, revision: number): RevisionGap | null {
  const { history, versions } = keys;
  if (revision <= history.compactedRevision || revision >= keys.revision) return null;
  const next = history.firstFrom(revision);
  const after = next === history.length ? keys.revision : versions.rows.modRevision(history.at(next)) - 1;
  if (after <= revision) return null;
  return { before: next === 0 ? history.compactedRevision : versions.rows.modRevision(history.at(next - 1)), after };
}

/** The revision that lies `count` writes before `newest`. Only a gap that is shorter than `count` can count as writes. */
export function revisionBefore(keys: ReadableKeys, count: number, newest = keys.revision): number {
  let revision = newest - count;
  for (let gap = gapAround(keys, revision); gap !== null; gap = gapAround(keys, revision))
    revision -= gap.after - gap.before;
  return revision;
}
