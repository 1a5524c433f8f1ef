/** Which keys an apply must report as hotfixes: an independent model of src/client/last_write.ts (U27). */
import { matches } from "../../checks/matches.ts";
import type { RecordedTimes } from "../../checks/recorded_times.ts";
import { type Change, isUnleased, lastWriteOf, oldestOf } from "../../model/reference_history.ts";
import { around, numbered } from "../../model/reference_past.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { spanOf } from "../../workload/operations.ts";
import { compareValues } from "../../workload/versions.ts";
import { messageOf } from "./expectations.ts";

/** The states between which a call has read the last write of a key. */
export interface ReadInterval {
  readonly first: ReferenceStore;
  readonly last: ReferenceStore;
  /** The revision of the read. Default: the current revision. */
  readonly until?: number;
  /** All states of the call. It may have read the deployments in any of them. */
  readonly states: readonly ReferenceStore[];
}

/** What a read of `key` may find: each hotfix, and null for a write that is no hotfix, or for no write. */
export function possibleHotfixes(
  key: string,
  { first, last, until = Infinity, states }: ReadInterval,
): readonly (Change | null)[] {
  const changes = last.changesAfter(0).filter((change) => change.key === key && change.revision <= until);
  const initial = changes.findLast(({ revision }) => revision <= first.revision);
  const later = changes.filter(({ revision }) => revision > first.revision);
  // Once the writes with a lease are compacted, a deployed prefix shows the delete before them.
  const deletes = [initial, ...later].flatMap((change) => {
    if (change === undefined || isUnleased(change) || change.revision > last.compactedRevision) return [];
    const kept = changes.findLast((one) => one.revision < change.revision && isUnleased(one));
    return kept?.version === null ? kept : [];
  });
  const isKept = (change: Change): boolean => lastWriteOf(first, key, change.revision).modRevision === change.revision;
  const outcomesOf = (change: Change | undefined): readonly (Change | null)[] => {
    if (change === undefined || change.annotation?.isDeployment === true) return [null];
    if ((change.version ?? change.previous)?.lease !== 0) return [null];
    const acceptances = change.version === null ? states.filter((state) => isAccepted(state, change, until)) : [];
    if (acceptances.length === states.length) return [null];
    // A compaction erases a delete.
    if (change.version === null && change.revision <= first.compactedRevision && !isKept(change)) return [null];
    const history = changes.filter(({ revision }) => revision <= change.revision);
    const deployedAt = history.findLastIndex(({ annotation }) => annotation?.isDeployment === true);
    const since = history.slice(deployedAt + 1);
    const isUndone = haveSameValue(history[deployedAt]?.version ?? null, change.version);
    const hasLeases = since.some(({ version, previous }) => (version?.lease ?? 0) + (previous?.lease ?? 0) > 0);
    const oldest = hasLeases
      ? last.compactedRevision
      : Math.max(...states.map((state) => oldestOf(state, spanOf({ key }))));
    if (acceptances.length === 0 && since.length <= undoneWritesMax && since.every(({ revision }) => revision > oldest))
      return [isUndone ? null : change];
    // The history may end before the deployment, or at an erased delete.
    return isUndone || change.version === null ? [change, null] : [change];
  };
  return [initial, ...later, ...deletes].flatMap(outcomesOf);
}

/** Whether the deployment that is in effect at `until` is newer than the delete, and so has accepted it. */
function isAccepted({ pasts }: ReferenceStore, { key, revision }: Change, until: number): boolean {
  return around(pasts, spanOf({ key })).some((past) => {
    const inEffect = past.deployments.find((one) => one.revision <= until)?.number;
    return numbered(past).some((one) => one.number === inEffect && one.revision > revision);
  });
}

/** The apply looks this far back for the last deployment. */
const undoneWritesMax = 64;

function haveSameValue(one: Change["version"], other: Change["version"]): boolean {
  return one === null || other === null ? one === other : compareValues(one, other) === 0;
}

/** How an apply reports a hotfix or a conflict. The time of a compacted revision may be unknown. */
export function writeOf(change: Change, name: string, times: RecordedTimes): object {
  const { revision, version, author } = change;
  return {
    key: name,
    kind: version === null ? "delete" : "put",
    revision,
    author: author || null,
    ...messageOf(change),
    timeMs: (timeMs: number | null) =>
      timeMs === null || !times.isChecked || timeMs / 1000 === times.secondOf(revision),
  };
}

/** Whether `reported` has one of the alternatives of each key, in order. The alternative null stands for no item. */
export function listsOneOfEach(keys: readonly (readonly unknown[])[], reported: readonly unknown[]): boolean {
  let next = 0;
  for (const alternatives of keys) {
    if (alternatives.some((one) => one !== null && matches(one, reported[next]))) next++;
    else if (!alternatives.includes(null)) return false;
  }
  return next === reported.length;
}
