/** Which keys an apply must report as hotfixes: an independent model of src/client/last_write.ts (U27). */
import { matches } from "../../checks/matches.ts";
import type { RecordedTimes } from "../../checks/recorded_times.ts";
import type { Change } from "../../model/reference_history.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { isIn, type KeySpan } from "../../workload/operations.ts";
import { compareValues } from "../../workload/versions.ts";
import { messageOf } from "./expectations.ts";

/** The states between which a call has read the last write of a key. */
export interface ReadInterval {
  readonly first: ReferenceStore;
  readonly last: ReferenceStore;
  /** The revision of the read. Default: the current revision. */
  readonly until?: number;
  /** See {@link newestDeployment}. */
  readonly newestDeployed: number;
}

/** What a read of `key` may find: each hotfix, and null for a write that is no hotfix, or for no write. */
export function possibleHotfixes(
  key: string,
  { first, last, until = Infinity, newestDeployed }: ReadInterval,
): readonly (Change | null)[] {
  const changes = last.changesAfter(0).filter((change) => change.key === key && change.revision <= until);
  const initial = changes.findLast(({ revision }) => revision <= first.revision);
  const later = changes.filter(({ revision }) => revision > first.revision);
  return [initial, ...later].flatMap((change) => {
    if (change === undefined || change.annotation?.isDeployment === true) return [null];
    if ((change.version ?? change.previous)?.lease !== 0) return [null];
    if (change.version === null && change.revision < newestDeployed) return [null];
    // A compaction erases a delete.
    if (change.version === null && change.revision <= first.compactedRevision) return [null];
    const history = changes.filter(({ revision }) => revision <= change.revision);
    const deployedAt = history.findLastIndex(({ annotation }) => annotation?.isDeployment === true);
    const since = history.slice(deployedAt + 1);
    const isUndone = haveSameValue(history[deployedAt]?.version ?? null, change.version);
    if (since.length <= undoneWritesMax && since.every(({ revision }) => revision > last.compactedRevision))
      return [isUndone ? null : change];
    // The history may end before the deployment, or at an erased delete.
    return isUndone || change.version === null ? [change, null] : [change];
  });
}

/** The newest deployment among the keys that `span` has at `revision`, or 0. It has accepted every older delete. */
export function newestDeployment(store: ReferenceStore, span: KeySpan, revision = store.revision): number {
  const changes = store.changesAfter(0).filter((change) => isIn(change.key, span) && change.revision <= revision);
  const latest = [...new Map(changes.map((change) => [change.key, change])).values()];
  const deployed = latest.filter(
    ({ version, annotation }) => version?.lease === 0 && annotation?.isDeployment === true,
  );
  return Math.max(0, ...deployed.map((change) => change.revision));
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
