/** Which keys an apply must report as hotfixes: an independent model of src/client/last_write.ts (U27). */
import { matches } from "../../checks/matches.ts";
import type { RecordedTimes } from "../../checks/recorded_times.ts";
import { type Change, isUnleased, lastWriteOf, oldestOf } from "../../model/reference_history.ts";
import { around, inEffectAt, type Past } from "../../model/reference_past.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import type { Deployment } from "../../workload/queries.ts";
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
    const records = states.map((state) => rollbackOf(state, change));
    const undoneTo = records.find((one) => one !== undefined)?.undoneTo ?? 0;
    if (undoneTo === 0) return outcomesByHand(change);
    // An undo stands for the write that it has restored, as long as that can be read.
    const restored = changes.findLast(({ revision }) => revision <= undoneTo);
    const isCertain =
      undoneTo > first.compactedRevision && undoneTo > last.compactedRevision && !records.includes(undefined);
    return [...outcomesOf(restored), ...(isCertain ? [] : [change, null])];
  };
  const outcomesByHand = (change: Change): readonly (Change | null)[] => {
    const acceptances = change.version === null ? states.filter((state) => isAccepted(state, change, until)) : [];
    if (acceptances.length === states.length) return [null];
    // A compaction erases a delete.
    if (change.version === null && change.revision <= first.compactedRevision && !isKept(change)) return [null];
    const endings = states.filter((state) => endsDeployment(state, change));
    if (endings.length === states.length && acceptances.length === 0) return [change];
    const history = changes.filter(({ revision }) => revision <= change.revision);
    const deployedAt = history.findLastIndex(({ annotation }) => annotation?.isDeployment === true);
    const since = history.slice(deployedAt + 1);
    // The walk to the last deployment may skip one that was undone.
    const skipsUndone = states.some((state) => since.some((one) => (rollbackOf(state, one)?.undoneTo ?? 0) > 0));
    if (endings.length > 0 || skipsUndone) return [change, null];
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

/** Like {@link possibleHotfixes}, for a change of the type alone. It takes back only a rollback that was no part of a deployment. */
export function possibleRollbacks(
  key: string,
  states: readonly ReferenceStore[],
  last: ReferenceStore,
): readonly (Change | null)[] {
  const outcomesAt = (state: ReferenceStore, until: number): readonly (Change | null)[] => {
    const change = state.changesAfter(0).findLast((one) => one.key === key && one.revision <= until);
    const record = change && rollbackOf(state, change);
    if (change === undefined || record === undefined || change.annotation?.isDeployment === true) return [null];
    if (record.undoneTo === 0) return [change];
    return [...outcomesAt(state, record.undoneTo), ...(record.undoneTo < last.compactedRevision ? [null] : [])];
  };
  return states.flatMap((state) => outcomesAt(state, Infinity));
}

function rollbackOf({ pasts }: ReferenceStore, { key, revision }: Change): Deployment | undefined {
  const records = around(pasts, spanOf({ key })).flatMap(({ deployments }) => deployments);
  return records.find((one) => one.isRollback && one.revision === revision);
}

/** Whether the change is part of a rollback that has put another deployment into effect. */
function endsDeployment(state: ReferenceStore, change: Change): boolean {
  const differs = ({ deployments }: Past): boolean => {
    const numberAt = (revision: number): number => deployments.find((one) => one.revision <= revision)?.number ?? 0;
    return numberAt(change.revision) !== numberAt(change.revision - 1);
  };
  return rollbackOf(state, change) !== undefined && around(state.pasts, spanOf(change)).some(differs);
}

/** Whether the deployment that is in effect at `until` is newer than the delete, and so has accepted it. */
function isAccepted({ pasts }: ReferenceStore, { key, revision }: Change, until: number): boolean {
  return around(pasts, spanOf({ key })).some((past) => (inEffectAt(past, until)?.revision ?? 0) > revision);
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
