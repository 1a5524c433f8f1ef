/** Which keys an apply must report as hotfixes: an independent model of src/client/last_write.ts (U27). */
import { lacksSeparator } from "../../../lib/key_text.ts";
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
  readonly newestDeployed: (key: string) => number;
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
    if (change.version === null && change.revision < newestDeployed(key)) return [null];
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

/**
 * For a key, the newest deployment that has accepted its older deletes, or 0. Only the keys that `span` has at `revision`
 * show a deployment, which is known to cover the innermost folder around its remaining keys.
 */
export function newestDeployment(
  store: ReferenceStore,
  span: KeySpan,
  revision = store.revision,
): (key: string) => number {
  const changes = store.changesAfter(0).filter((change) => isIn(change.key, span) && change.revision <= revision);
  const latest = [...new Map(changes.map((change) => [change.key, change])).values()];
  const deployed = latest.filter(
    ({ version, annotation }) => version?.lease === 0 && annotation?.isDeployment === true,
  );
  const deployments = [...Map.groupBy(deployed, (change) => change.revision)];
  return (key) => Math.max(0, ...deployments.flatMap(([at, written]) => (isInFolderOf(written, key) ? at : [])));
}

/** Whether `key` begins with each prefix that all `written` keys share and that ends with a separator. */
function isInFolderOf(written: readonly Change[], key: string): boolean {
  const textOf = (bytes: string): string => Buffer.from(bytes, "latin1").toString();
  const [first = "", ...others] = written.map((change) => textOf(change.key));
  return Array.from({ length: first.length }, (_, at) => first.slice(0, at + 1))
    .filter((prefix) => !lacksSeparator(prefix) && others.every((other) => other.startsWith(prefix)))
    .every((folder) => textOf(key).startsWith(folder));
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
